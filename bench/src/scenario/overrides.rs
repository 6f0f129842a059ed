//! Flags over a scenario: only those that were given say anything.

use clap::{ArgMatches, Args, Command, Error, FromArgMatches};

use super::{
    backlog,
    choices::Mode,
    fields::{FIELDS, Scenario},
};
use crate::quantity::{self, WithByteRate};

/// The flags of a command line that are fields of a scenario.
#[derive(Clone, Debug)]
pub struct Overrides {
    matches: ArgMatches,
}

impl Overrides {
    /// Changes the fields whose flags were given; lists grow, and a sweep loses such a field.
    /// Returns a notice for each conflict between two settings, which says which one wins.
    ///
    /// # Errors
    /// Never: the values were checked when the command line was read.
    pub fn apply_to(&self, scenario: &mut Scenario) -> Result<Vec<String>, Error> {
        let given = |field: &str| self.is_given(field);
        let mut folded = scenario.fold_properties();
        let mut notices = scenario.make_way_for_flags(&given);
        scenario.pin(given);
        let own = lists(scenario).map(std::mem::take);
        scenario.update_from_arg_matches(&self.matches)?;
        for (list, own) in lists(scenario).into_iter().zip(own) {
            *list = [own, std::mem::take(list)].concat();
        }
        scenario.pin_in_named_loads(given);
        if given("mode") && scenario.mode == Mode::Saturate && scenario.varies("rate") {
            scenario.pin(|field| field == "rate");
            notices.push("--mode saturate has no rate, so the rate does not vary".to_owned());
        }
        folded.extend(scenario.fold_properties());
        if given("rate") {
            scenario.byte_rate = quantity::byte_rate(&self.matches);
        }
        scenario.settle_rate();
        scenario.size_backlog(&self.matches);
        notices.extend(scenario.conflicts(&folded, &given));
        Ok(notices)
    }

    /// Whether neither these flags nor `scenario` choose a value for its key `field`.
    #[must_use]
    pub fn leave_open(&self, scenario: &Scenario, field: &str) -> bool {
        let is_default =
            toml::Table::try_from(scenario).is_ok_and(|it| it.get(field) == FIELDS.get(field));
        is_default && !self.is_given(field) && !scenario.varies(field)
    }

    /// Whether the command line has the flag of the scenario's key `field`.
    #[must_use]
    pub fn is_given(&self, field: &str) -> bool {
        self.matches.try_contains_id(field).unwrap_or(false)
    }
}

impl Args for Overrides {
    fn augment_args(command: Command) -> Command {
        // For an update no flag is required and none has a default.
        WithByteRate::<Scenario>::augment_args_for_update(command).arg(backlog::flag())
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

fn lists(it: &mut Scenario) -> [&mut Vec<String>; 9] {
    [
        &mut it.topic_config,
        &mut it.producer_property,
        &mut it.consumer_property,
        &mut it.vary,
        &mut it.named_load,
        &mut it.header,
        &mut it.limit,
        &mut it.expect,
        &mut it.reply_property,
    ]
}
