//! `millrace mirror`: copies topics from another cluster with their offsets, and moves over to them.

#![allow(dead_code, reason = "the commands are being added")]

mod planted;
mod selection;
mod sides;

use clap::Subcommand;

use crate::failure::Outcome;

/// The subcommands of `millrace mirror`.
#[derive(Debug, Subcommand)]
pub enum Mirror {}

impl Mirror {
    /// Runs the subcommand.
    pub fn run(self) -> Outcome {
        match self {}
    }
}
