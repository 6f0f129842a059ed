//! The command line, the files that it reads, and the commands in the manual.

mod daemon;
mod documented_commands;
mod group_tools;
mod habits;
mod log_copies;
mod log_tools;
mod lost_responses;
mod many_topics;
mod partial_results;
mod profiles;
pub(crate) mod queue_tools;
mod shims;
mod text_files;
mod tools;
mod transaction_tools;
mod tune;
mod waiting_scripts;
