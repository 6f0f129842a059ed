//! `millrace transactions`: what `kafka-transactions.sh` does, with the same tables.

mod abort;
mod coordinators;
mod hanging;
mod producers;
mod rows;

use clap::Subcommand;

use crate::failure::Outcome;

/// The actions on transactions.
#[derive(Debug, Subcommand)]
pub(crate) enum Transactions {
    List(coordinators::List),
    Describe(coordinators::Describe),
    DescribeProducers(producers::DescribeProducers),
    FindHanging(hanging::FindHanging),
    Abort(abort::Abort),
    ForceTerminate(coordinators::ForceTerminate),
}

impl Transactions {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        match self {
            Self::List(action) => action.run(),
            Self::Describe(action) => action.run(),
            Self::DescribeProducers(action) => action.run(),
            Self::FindHanging(action) => action.run(),
            Self::Abort(action) => action.run(),
            Self::ForceTerminate(action) => action.run(),
        }
    }
}
