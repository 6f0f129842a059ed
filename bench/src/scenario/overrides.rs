//! Flags over a scenario: only those that were given say anything.

use clap::{ArgMatches, Args, Command, Error, FromArgMatches};

use super::{Workload, backlog};

/// The flags of a command line that are fields of a scenario.
#[derive(Clone, Debug)]
pub struct Overrides {
    matches: ArgMatches,
}

impl Overrides {
    /// Changes the fields whose flags were given; lists grow, and a sweep loses such a field.
    ///
    /// # Errors
    /// Never: the values were checked when the command line was read.
    pub fn apply_to(&self, scenario: &mut Workload) -> Result<(), Error> {
        let lists = |scenario: &mut Workload| {
            [
                std::mem::take(&mut scenario.topic_config),
                std::mem::take(&mut scenario.producer_property),
                std::mem::take(&mut scenario.consumer_property),
                std::mem::take(&mut scenario.vary),
            ]
        };
        scenario.pin(|field| self.matches.try_contains_id(field).unwrap_or(false));
        let own = lists(scenario);
        scenario.update_from_arg_matches(&self.matches)?;
        let given = lists(scenario);
        let [topic, producer, consumer, vary] =
            [0, 1, 2, 3].map(|at| [&own[at][..], &given[at]].concat());
        scenario.topic_config = topic;
        scenario.producer_property = producer;
        scenario.consumer_property = consumer;
        scenario.vary = vary;
        scenario.size_backlog(&self.matches);
        Ok(())
    }
}

impl Args for Overrides {
    fn augment_args(command: Command) -> Command {
        // For an update no flag is required and none has a default.
        Workload::augment_args_for_update(command).arg(backlog::flag())
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Overrides {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        Ok(Self { matches: matches.clone() })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        self.matches = matches.clone();
        Ok(())
    }
}
