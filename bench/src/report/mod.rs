//! What a run found, for people to read: a page, a table for spreadsheets, a line.
//!
//! Owns how a figure looks. Knows nothing of how it was measured, and draws no conclusion: all it
//! sees is [`crate::result`] and [`crate::conclusion`]. Pure functions, so the same result gives
//! the same bytes. A page needs neither network nor script, and a figure that is missing is a dash
//! or a gap in it, never a zero.

mod advice;
mod answer;
mod application;
mod axis;
mod backlog;
mod capacity;
mod chart;
mod csv;
mod effects;
mod events;
mod export;
mod faults;
mod figures;
mod floor;
mod grid;
mod heat;
mod host;
mod hosts;
mod junit;
mod key;
mod manifest;
mod markdown;
mod markup;
mod page;
mod percentiles;
mod points;
mod preheat;
mod price;
mod repetitions;
mod settings_page;
mod stages;
mod summary;
mod sweep;
mod target_view;
mod time_axis;
mod timeline;
mod versus;

pub use csv::render_csv;
pub(crate) use floor::NAME as FLOOR_NAME;
pub use junit::render_junit;
pub use markdown::render_markdown;
pub use page::{render_charts, render_html};
pub use summary::render_summary;
pub(crate) use target_view::TargetView;

use crate::conclusion::shown;

#[cfg(test)]
mod tests;
