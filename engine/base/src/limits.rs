//! The limits of this crate and of the client. `millrace_engine::limits` adds those of the broker.

mod io;
mod records;
mod scheduler;
mod settings;

pub use self::{io::*, records::*, scheduler::*, settings::*};
