//! The two formats of a log line. In both, a message is exactly one line whatever it contains, so
//! a name that a client chose cannot forge a line or send commands to a terminal.

use std::time::{SystemTime, UNIX_EPOCH};

use log_facade::Level;
use millrace_engine::text::{escape_controls, utc};

use crate::json::Json;

/// The value of `millrace.logging.format`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// `2026-01-31T09:30:00.123Z WARN  message`
    Text,
    /// `{"timestamp":"2026-01-31T09:30:00.123Z","level":"WARN","message":"message"}`
    Json,
}

impl Format {
    /// One line, including its line feed.
    pub(super) fn line(self, time: SystemTime, level: Level, message: &str) -> String {
        let time = utc(time.duration_since(UNIX_EPOCH).unwrap_or_default());
        match self {
            Self::Text => format!("{time:.3} {level:<5} {}\n", escape_controls(message)),
            Self::Json => {
                let message = Json::from(message);
                format!(
                    "{{\"timestamp\":\"{time:.3}\",\"level\":\"{level}\",\"message\":{message}}}\n"
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_line_has_a_timestamp_and_a_level() {
        let time = UNIX_EPOCH + Duration::from_millis(1_769_851_800_123);
        let line = |format: Format| format.line(time, Level::Warn, "größe \"1\"");
        assert_eq!(line(Format::Text), "2026-01-31T09:30:00.123Z WARN  größe \"1\"\n");
        let json =
            r#"{"timestamp":"2026-01-31T09:30:00.123Z","level":"WARN","message":"größe \"1\""}"#;
        assert_eq!(line(Format::Json), format!("{json}\n"));
    }

    #[test]
    fn a_clock_before_1970_shows_as_1970() {
        let line = Format::Text.line(UNIX_EPOCH - Duration::from_secs(1), Level::Error, "a");
        assert_eq!(line, "1970-01-01T00:00:00.000Z ERROR a\n");
    }
}
