//! What is measured: a load in every detail, from a named scenario, a file, and flags over both.
//!
//! Owns names, defaults and bounds of all fields. Each is a key of a scenario file and a flag of
//! the command line at once, so that neither can do what the other cannot. Knows no broker. A field
//! that contradicts another is one line of error before anything is sent.
//!
//! The parts form a stack, and each uses only earlier ones. `tests/tidy` has the exact order.
//!
//! | Layer | Parts |
//! |---|---|
//! | The syntax of single values | `choices`, `activity`, `fault`, `delay` |
//! | Places in a record | `json_field`, `place`, `expectation` |
//! | The struct | `fields`, `kinds` |
//! | What follows from it | `sizes`, `rate_steps`, `settle`, `file`, `imitation`, `clients` |
//! | Its rules | `encoding`, `application`, `events`, `records`, `shaped`, `transactions` |
//! | Limits, and all rules together | `limit`, `check` |
//! | Several loads in one | `named_loads`, `sweep`, `backlog`, `present`, `tuning` |
//! | Text for people | `describe`, `conflicts` |
//! | Reading | `overrides`, `yaml`, `driver_file`, `openmessaging`, `library`, `inputs` |

mod activity;
mod application;
mod backlog;
mod check;
mod choices;
mod clients;
mod conflicts;
mod delay;
mod describe;
mod driver_file;
mod encoding;
mod events;
mod expectation;
mod fault;
mod fields;
mod file;
mod imitation;
mod inputs;
mod json_field;
mod kinds;
mod library;
mod limit;
mod named_loads;
mod openmessaging;
mod overrides;
mod place;
mod present;
mod rate_steps;
mod records;
mod settle;
mod shaped;
mod sizes;
mod sweep;
mod transactions;
mod tuning;
mod yaml;

pub(crate) use application::{LAG_PART_MIN_S, PART_MIN_S};
pub use choices::{Assignment, BatchAs, Content, Design, Driver, Durability, Format, Mode, Pacer};
pub(crate) use describe::effective_settings;
pub(crate) use expectation::{Expectation, Rule};
pub use fault::Fault;
pub(crate) use fault::{Action, NodeChoice};
pub use fields::Scenario;
pub(crate) use fields::{is_guarantee_setting, setting_name};
pub use inputs::{Inputs, Tuning};
pub(crate) use json_field::{Lookup, Wrappers};
pub use library::names;
pub(crate) use limit::{Latencies, Limit};
pub use overrides::Overrides;
pub(crate) use place::{Path, Place};
pub(crate) use rate_steps::Timetable;
pub(crate) use records::SKEWED_KEYS_MAX;
#[cfg(test)]
pub(crate) use sizes::JSON_BYTES_MIN;
pub(crate) use sizes::Sizes;
pub(crate) use tuning::Axis;
pub use tuning::Effort;

#[cfg(test)]
mod tests;
