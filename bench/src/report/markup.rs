//! HTML and SVG, well formed by construction.
//!
//! Names of elements and attributes are literals of this crate; everything else comes in through an
//! escape. So no name of a broker, no setting and no error text can ever become markup.

use std::fmt::{self, Display, Write};

use millrace_base::text::is_control;

/// Height of a line of text in a drawing.
pub(crate) const LINE_PX: f64 = 16.0;

/// An element with what is in it.
#[derive(Clone, Debug)]
pub(crate) struct Element {
    name: &'static str,
    attributes: String,
    inside: String,
    /// The title and the SVG file of each chart in it.
    charts: Vec<(String, String)>,
}

/// An element of this name, still empty.
pub(crate) fn element(name: &'static str) -> Element {
    Element { name, attributes: String::new(), inside: String::new(), charts: Vec::new() }
}

impl Element {
    /// Gives it an attribute.
    pub(crate) fn with(mut self, name: &'static str, value: impl Display) -> Self {
        self.attributes.push(' ');
        self.attributes.push_str(name);
        self.attributes.push_str("=\"");
        append(&mut self.attributes, value);
        self.attributes.push('"');
        self
    }

    /// Gives it an attribute with a number of pixels.
    pub(crate) fn at(self, name: &'static str, pixels: f64) -> Self {
        self.with(name, Pixels(pixels))
    }

    /// Appends text.
    pub(crate) fn text(mut self, text: impl Display) -> Self {
        append(&mut self.inside, text);
        self
    }

    /// Appends an element.
    pub(crate) fn child(mut self, child: Self) -> Self {
        child.append_to(&mut self.inside);
        self.charts.extend(child.charts);
        self
    }

    /// Appends elements.
    pub(crate) fn children(self, children: impl IntoIterator<Item = Self>) -> Self {
        children.into_iter().fold(self, Self::child)
    }

    /// The value of an attribute, with its escapes undone.
    pub(crate) fn attribute(&self, name: &str) -> Option<String> {
        let (value, _) = self.attributes.split_once(&format!(" {name}=\""))?.1.split_once('"')?;
        let escapes =
            [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&#39;", "'"), ("&amp;", "&")];
        Some(escapes.iter().fold(value.to_owned(), |text, it| text.replace(it.0, it.1)))
    }

    /// Notes that it shows the chart `title`, which has the SVG file `file`.
    pub(crate) fn with_chart(mut self, title: String, file: String) -> Self {
        self.charts.push((title, file));
        self
    }

    /// The title and the SVG file of each chart in it.
    pub(crate) fn into_charts(self) -> Vec<(String, String)> {
        self.charts
    }

    /// Puts a style sheet of this crate inside, whose quotation marks must stay as they are.
    pub(crate) fn style_sheet(mut self, sheet: &'static str) -> Self {
        self.inside.push_str(sheet);
        self
    }

    fn append_to(&self, out: &mut String) {
        let Self { name, attributes, inside, .. } = self;
        for part in ["<", name, attributes, ">", inside] {
            out.push_str(part);
        }
        // These have no end in HTML, and no other element of ours is one that may go without.
        if !matches!(*name, "meta" | "br") {
            for part in ["</", name, ">"] {
                out.push_str(part);
            }
        }
    }
}

impl Display for Element {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = String::with_capacity(self.inside.len() + self.attributes.len() + 32);
        self.append_to(&mut text);
        out.write_str(&text)
    }
}

/// A length or place in a drawing, to a tenth: more cannot be seen, and costs bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pixels(pub f64);

impl Display for Pixels {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tenths = (self.0 * 10.0).round() / 10.0;
        // Adding 0 turns the "-0" of a rounded small number into "0".
        write!(out, "{}", tenths + 0.0)
    }
}

fn append(out: &mut String, value: impl Display) {
    write!(Escaping(out), "{value}").expect("a string takes what it is given");
}

/// Lets text through, and what could end it as a name for the same letter.
struct Escaping<'s>(&'s mut String);

impl Write for Escaping<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for letter in text.chars() {
            match letter {
                '&' => self.0.push_str("&amp;"),
                '<' => self.0.push_str("&lt;"),
                '>' => self.0.push_str("&gt;"),
                '"' => self.0.push_str("&quot;"),
                '\'' => self.0.push_str("&#39;"),
                '\n' | '\t' => self.0.push(letter),
                letter if is_control(letter) || matches!(letter, '\u{fffe}' | '\u{ffff}') => {
                    self.0.push(char::REPLACEMENT_CHARACTER)
                }
                letter => self.0.push(letter),
            }
        }
        Ok(())
    }
}

/// Text in a drawing, at its baseline; `anchor` is `start`, `middle` or `end`.
pub(crate) fn label(x: f64, y: f64, anchor: &'static str, text: impl Display) -> Element {
    let label = element("text").at("x", x).at("y", y);
    let label = if anchor == "start" { label } else { label.with("text-anchor", anchor) };
    label.text(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_never_becomes_markup() {
        let hostile = "</td><script>alert('1')</script>\0\" onload=\"x&amp;";
        let cell = element("td").with("title", hostile).text(hostile).to_string();
        let inside = "&lt;/td&gt;&lt;script&gt;alert(&#39;1&#39;)&lt;/script&gt;\u{fffd}&quot; \
                      onload=&quot;x&amp;amp;";
        assert_eq!(cell, format!("<td title=\"{inside}\">{inside}</td>"));
    }

    #[test]
    fn places_are_short() {
        for (pixels, text) in [(1.0, "1"), (-0.01, "0"), (12.345, "12.3"), (0.05, "0.1")] {
            assert_eq!(Pixels(pixels).to_string(), text);
        }
    }
}
