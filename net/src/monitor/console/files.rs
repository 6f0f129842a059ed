//! The static files of the page, which are part of the binary.

use crate::admin::Response;

macro_rules! files {
    ($($name:literal),* $(,)?) => { &[$(($name, include_str!(concat!("web/", $name)))),*] };
}

/// Names and contents.
const FILES: &[(&str, &str)] = files![
    "index.html",
    "console.css",
    "icon.svg",
    "access.js",
    "activity.js",
    "address.js",
    "api.js",
    "change.css",
    "change.js",
    "charts.js",
    "console.js",
    "contents.js",
    "details.js",
    "dom.js",
    "health.js",
    "lists.js",
    "overview.js",
    "parts.js",
    "reader.js",
    "record-table.js",
    "records.js",
    "reset.js",
    "schemas.js",
    "send.js",
    "session.js",
    "shards.js",
    "topic-changes.js",
    "units.js",
];

pub(super) fn find(path: &str) -> Option<Response> {
    let wanted = if path == "/" { "index.html" } else { path.strip_prefix('/')? };
    let (name, text) = FILES.iter().find(|(name, _)| *name == wanted)?;
    let content_type = match name.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some(Response::ok(content_type, *text))
}
