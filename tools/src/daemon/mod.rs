//! Brokers in the background: `kafka-server-start.sh -daemon` and `kafka-server-stop.sh`.
//!
//! As in Kafka, there is no PID file that could go stale. `stop` finds brokers by their command
//! lines.

mod process;
mod start;
mod stop;

pub(crate) use process::terminate;
pub(crate) use start::{Role, check_settings_file, detach};
pub(crate) use stop::Stop;
