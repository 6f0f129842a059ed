//! A chart as an SVG file of its own, with its title and its key.
//!
//! The file has plain colours on white, because editors and slides do not know CSS variables. The
//! page needs no script for it: the link holds the file.

use std::fmt::Write;

use super::{
    key::Key,
    markup::{Element, LINE_PX, element, label},
    target_view::wrapped,
};

/// One rule on each line. A file gets those whose class it uses.
const STYLE: &str = include_str!("export.css");

const MARGIN_PX: f64 = 16.0;

/// A name for the file of the chart `title`.
pub(crate) fn file_name(title: &str) -> String {
    let words = title.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty());
    let name: String = words.collect::<Vec<_>>().join("-").chars().take(100).collect();
    name.to_ascii_lowercase() + ".svg"
}

/// The link that saves `drawing`.
pub(crate) fn link(drawing: &Element, key: &Key) -> Element {
    let title = drawing.attribute("aria-label").unwrap_or_default();
    let file = file(&title, drawing, key);
    let mut address = String::from("data:image/svg+xml,");
    for byte in file.bytes() {
        if byte.is_ascii_alphanumeric() || b" -.,:;=/(){}".contains(&byte) {
            address.push(byte.into());
        } else {
            write!(address, "%{byte:02X}").expect("a string takes all");
        }
    }
    let link = element("a").with("class", "save").with("download", file_name(&title));
    link.with("href", address).text("Save as SVG").with_chart(title, file)
}

fn file(title: &str, drawing: &Element, key: &Key) -> String {
    let view = drawing.attribute("viewBox").unwrap_or_default();
    let size = |at: usize| view.split(' ').nth(at).and_then(|it| it.parse().ok()).unwrap_or(0.0);
    let (width, height): (f64, f64) = (size(2), size(3));
    let letters = if width > 600.0 {
        110
    } else if width > 350.0 {
        50
    } else {
        36
    };
    let mut lines: Vec<_> =
        wrapped(title, letters).into_iter().map(|it| ("strong".to_owned(), it)).collect();
    for (tint, name, figure) in key.entries() {
        let entry = wrapped(&format!("{name} {figure}"), letters);
        lines.extend(entry.into_iter().map(|it| (format!("name {tint}"), it)));
    }
    let top = MARGIN_PX + (lines.len() as f64 + 0.5) * LINE_PX;
    let line = |(row, (class, text)): (usize, (String, String))| {
        label(MARGIN_PX, MARGIN_PX + 10.0 + row as f64 * LINE_PX, "start", text)
            .with("class", class)
    };
    let placed =
        drawing.clone().at("x", MARGIN_PX).at("y", top).at("width", width).at("height", height);
    let body = element("g")
        .child(element("rect").with("width", "100%").with("height", "100%").with("fill", "#fff"))
        .children(lines.into_iter().enumerate().map(line))
        .child(placed.with("overflow", "visible"));
    let text = body.to_string();
    let classes: Vec<&str> = text
        .split("class=\"")
        .skip(1)
        .flat_map(|it| it.split('"').next().unwrap_or_default().split(' '))
        .collect();
    let is_used = |rule: &&str| {
        let class = rule.strip_prefix('.').and_then(|it| it.split(' ').next());
        class.is_none_or(|it| classes.contains(&it))
    };
    element("svg")
        .with("xmlns", "http://www.w3.org/2000/svg")
        .at("width", width + 2.0 * MARGIN_PX)
        .at("height", top + height + MARGIN_PX)
        .child(element("style").text(STYLE.lines().filter(is_used).collect::<String>()))
        .child(body)
        .to_string()
}
