//! Two settings that ask for different things: which one wins, and the notice that says so.
//!
//! A varied value wins over everything, and a flag wins over the scenario's file. Within the file
//! or within the flags, a property wins over the field of the same meaning.

use std::collections::BTreeSet;

use millrace_base::text::{shown_value, split_setting};

use super::{
    choices::{Driver, Durability, Mode},
    fields::{FIELDS, Scenario},
    settle::{Folded, remove},
};
use crate::compression;

/// The flag of the field `key`.
fn flag(key: &str) -> String {
    format!("--{}", key.trim_end_matches("_bytes").trim_end_matches("_s").replace('_', "-"))
}

impl Scenario {
    /// Makes way for the fields whose flags are `given`, and returns the notices.
    pub(super) fn make_way_for_flags(&mut self, given: &dyn Fn(&str) -> bool) -> Vec<String> {
        let notice = |key: &String| {
            let loser = self.make_way_for(key, !given("mode"))?;
            Some(format!("{} wins over {loser} of the scenario", flag(key)))
        };
        FIELDS.keys().filter(|key| given(key)).filter_map(notice).collect()
    }

    /// The notices about this load, after the `folded` properties and the `given` flags.
    pub(super) fn conflicts(&self, folded: &[Folded], given: &dyn Fn(&str) -> bool) -> Vec<String> {
        let mut notices: Vec<String> = folded.iter().filter_map(|it| self.outcome(it)).collect();
        notices.extend(self.sweep_conflicts());
        for list in [&self.producer_property, &self.consumer_property, &self.topic_config] {
            notices.extend(repeated(list));
        }
        if self.durability != Durability::Broker && !self.varies("durability") {
            let winner = remove(&mut self.topic_config.clone(), &["flush.messages"]);
            notices
                .extend(winner.map(|it| format!("the topic setting {it} wins over --durability")));
        }
        if self.joins_groups()
            && remove(&mut self.consumer_property.clone(), &["group.id"]).is_some()
        {
            notices.push("group.id has no effect; the consumers join a temporary group".to_owned());
        }
        let Ok(points) = self.points() else { return notices };
        notices.extend(BTreeSet::from_iter(points.iter().flat_map(|it| it.1.lacking_settings())));
        notices.extend(BTreeSet::from_iter(points.iter().flat_map(|it| it.1.unjudged_rates())));
        notices.extend(compression::level_codecs().filter_map(|it| idle_level(it, &points)));
        let has_own_rate =
            self.rate != Self::default().rate && !given("mode") && self.mode == Mode::Saturate;
        let is_set = |key: &str| given(key) || self.varies(key) || key == "rate" && has_own_rate;
        for key in FIELDS.keys().filter(|key| is_set(key)) {
            let causes: Option<Vec<_>> = points.iter().map(|it| it.1.why_unused(key)).collect();
            let cause = causes.and_then(|it| it.first().copied());
            notices.extend(cause.map(|cause| format!("{} has no effect {cause}", flag(key))));
        }
        notices
    }

    fn outcome(&self, Folded { name, key, value, replaced }: &Folded) -> Option<String> {
        let (property, now) =
            (format!("the producer property {name}={value}"), self.field_value(name));
        if self.varies(key) {
            Some(format!("the varied values of {name} win over {property}"))
        } else if now != *value {
            Some(format!("{name}={now} of the command line wins over {property}"))
        } else {
            (replaced != value).then(|| format!("{property} wins over {name}={replaced}"))
        }
    }
}

/// A notice if some `points` have the compression level `name` of `codec`, and none applies it.
fn idle_level((name, codec): (&str, &str), points: &[(Vec<String>, Scenario)]) -> Option<String> {
    let loads = || points.iter().map(|it| &it.1);
    loads().find_map(|it| remove(&mut it.producer_property.clone(), &[name]))?;
    let users = || loads().filter(|it| it.compression_type.eq_ignore_ascii_case(codec));
    if users().next().is_none() {
        return Some(format!("{name} has no effect without compression.type={codec}"));
    }
    (codec == "lz4" && users().any(|it| it.driver == Driver::Native))
        .then(|| format!("{name} has no effect: the native lz4 has one level"))
}

/// A notice for each name that `list` has with different values.
fn repeated(list: &[String]) -> Vec<String> {
    let settings: Vec<_> = list.iter().filter_map(|it| split_setting(it)).collect();
    let notice = |(name, value): &(&str, &str)| {
        let (_, last) = settings.iter().rfind(|it| it.0 == *name).filter(|it| it.1 != *value)?;
        let [winner, loser] = [last, value].map(|it| shown_value(name, it));
        Some(format!("{name} is set more than once; {winner} wins over {loser}"))
    };
    settings.iter().filter_map(notice).collect()
}
