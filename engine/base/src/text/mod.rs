//! Text that users supply: reading their files, and showing their words safely.
//!
//! Every text file that a user names is read by [`read`], so all of them accept the same encodings
//! and line ends. Knows no syntax: parsers get UTF-8 with LF line ends and no byte order mark.

mod display;
mod encoding;
mod error;
mod file;
mod secret;
mod units;

pub use display::{csv_cell, csv_cell_text, escape_controls, is_control};
pub use encoding::decode;
pub use error::TextError;
pub use file::{FileKind, has_extension, read};
pub use secret::{HIDDEN, hide_if_secret, hide_login, is_secret, shown_value, split_setting};
pub use units::{parse_bytes, parse_count, parse_iso_duration_ms, parse_time, utc};
