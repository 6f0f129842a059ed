//! What all drawings share: their room, a grid with numbers, lines, and the key above them.
//!
//! Each is drawn once for a wide page and once for a phone, as text that shrinks with its drawing
//! cannot be read; the style sheet shows the one that fits.

use std::fmt::Write;

use super::{
    axis::{Axis, moment},
    export,
    key::Key,
    markup::{Element, Pixels, element, label},
};

/// A drawing's room in pixels: its size, and the margins for the numbers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Frame {
    /// From edge to edge.
    pub(crate) width: f64,
    /// From edge to edge.
    pub(crate) height: f64,
    /// Left of the grid.
    pub(crate) left: f64,
    /// Right of it.
    pub(crate) right: f64,
    /// Above it.
    pub(crate) top: f64,
    /// Below it.
    pub(crate) bottom: f64,
}

/// Which of the two drawings it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Size {
    /// Across a page.
    Wide,
    /// Across a phone, or half a page.
    Narrow,
}

impl Size {
    /// Pixels from edge to edge.
    pub(crate) fn width(self) -> f64 {
        match self {
            Self::Wide => 880.0,
            Self::Narrow => 390.0,
        }
    }
}

impl Frame {
    /// Pixels of the grid's left and right edge.
    pub(crate) fn across(&self) -> (f64, f64) {
        (self.left, self.width - self.right)
    }

    /// Pixels of the grid's lower and upper edge.
    pub(crate) fn upwards(&self) -> (f64, f64) {
        (self.height - self.bottom, self.top)
    }

    /// The drawing itself, still empty; `described` is for who cannot see it.
    pub(crate) fn drawing(&self, described: &str) -> Element {
        element("svg")
            .with("viewBox", format!("0 0 {} {}", self.width, self.height))
            .with("role", "img")
            .with("aria-label", described)
    }

    /// A line across the grid for each mark of a vertical axis, with its number on the left.
    pub(crate) fn rows(&self, axis: &Axis, format: impl Fn(f64) -> String) -> Element {
        let (from, to) = self.across();
        let row = |tick: &f64| {
            let y = axis.place(*tick);
            let number = label(from - 8.0, y + 4.0, "end", format(*tick));
            [line("grid", (from, y), (to, y)), number]
        };
        element("g").children(axis.ticks.iter().flat_map(row))
    }

    /// A mark below the grid for each of a horizontal axis of time, with its number.
    pub(crate) fn moments(&self, axis: &Axis) -> Element {
        let (bottom, _) = self.upwards();
        let mark = |tick: &f64| {
            let x = axis.place(*tick);
            let number = label(x, bottom + 20.0, "middle", moment(axis, *tick));
            [line("grid", (x, bottom), (x, bottom + 4.0)), number]
        };
        element("g").children(axis.ticks.iter().flat_map(mark))
    }
}

/// A straight line.
pub(crate) fn line(class: &'static str, from: (f64, f64), to: (f64, f64)) -> Element {
    let line = element("line").with("class", class).at("x1", from.0).at("y1", from.1);
    line.at("x2", to.0).at("y2", to.1)
}

/// A filled rectangle.
pub(crate) fn bar(class: &'static str, corner: (f64, f64), width: f64, height: f64) -> Element {
    let bar = element("rect").with("class", class).at("x", corner.0).at("y", corner.1);
    bar.at("width", width).at("height", height)
}

/// A line through points; where one is missing it is broken.
pub(crate) fn trace(
    class: &'static str,
    points: impl IntoIterator<Item = Option<(f64, f64)>>,
) -> Element {
    let (mut path, mut is_drawing) = (String::new(), false);
    for point in points {
        if let Some((x, y)) = point {
            let step = if is_drawing { 'L' } else { 'M' };
            write!(path, "{step}{} {}", Pixels(x), Pixels(y)).expect("a string takes all");
        }
        is_drawing = point.is_some();
    }
    element("path").with("class", class).with("d", path)
}

/// A drawing across the page, and another one in its place on a phone.
pub(crate) fn figure(key: Option<Key>, draw: impl Fn(Size) -> Element) -> Element {
    let wide = draw(Size::Wide);
    let link =
        export::link(&wide, key.as_ref().filter(|it| !it.is_narrow).unwrap_or(&Key::default()));
    element("figure")
        .children(key.map(|it| element("figcaption").child(it.html())))
        .child(element("div").with("class", "wide").child(wide))
        .child(element("div").with("class", "narrow").child(draw(Size::Narrow)))
        .child(link)
}

/// A drawing that takes a part of the page's width, under its title and a line on how to read it.
pub(crate) fn half(title: &str, note: &str, key: Key, drawing: Element) -> Element {
    let title = (!title.is_empty()).then(|| element("h3").text(title));
    let note = (!note.is_empty()).then(|| element("p").text(note));
    let caption = element("figcaption").children(title).children(note).child(key.html());
    let link = export::link(&drawing, &key);
    element("figure").child(caption).child(drawing).child(link)
}

/// A part of the page under its title, with a note unless that is empty.
pub(crate) fn section(title: &str, note: &str) -> Element {
    let section = element("section").child(element("h2").text(title));
    if note.is_empty() { section } else { section.child(element("p").text(note)) }
}

/// A table that scrolls on a phone. The first row has the titles, and each row starts with its
/// name.
pub(crate) fn table(rows: &[Vec<String>]) -> Element {
    let Some((titles, rows)) = rows.split_first() else { return element("div") };
    let head =
        element("tr").children(titles.iter().map(|it| element("th").with("scope", "col").text(it)));
    let row = |cells: &Vec<String>| {
        let name = cells.first().map(|it| element("th").with("scope", "row").text(it));
        element("tr").children(name).children(cells.iter().skip(1).map(|it| element("td").text(it)))
    };
    let table = element("table").with("class", "plain").child(element("thead").child(head));
    element("div")
        .with("class", "scroll")
        .child(table.child(element("tbody").children(rows.iter().map(row))))
}
