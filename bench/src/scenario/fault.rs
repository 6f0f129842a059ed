//! The events that a scenario schedules: faults such as `kill leader at 10s for 15s`, and
//! activities such as `bulk-load 2GiB at 40s for 20s`.
//!
//! Owns their syntax, which is the same in a file and in a flag. Knows no process.

use std::{fmt, str::FromStr, time::Duration};

use millrace_base::text::escape_controls;
use millrace_client::error::ClientError;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::{
    quantity::{self, Parsed},
    result::{Activity, FaultKind, ROLLING_RESTART},
};

const EXAMPLE: &str = "\"kill leader at 10s for 5s\"";

/// What happens to a node or on the cluster, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    pub(crate) action: Action,
    /// Since the start of the load, including the warm-up.
    pub(crate) at: Duration,
    /// How long the node stays down or paused, or the length or the timeout of an activity.
    pub(crate) length: Duration,
}

/// What an event does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Node(FaultKind, NodeChoice),
    /// With its size, in the activity's unit.
    Activity(Activity, u64),
}

impl Action {
    fn length_word(self) -> &'static str {
        match self {
            Self::Node(..) => "for",
            Self::Activity(activity, _) => activity.length_word(),
        }
    }

    /// The length that need not be written.
    fn default_length(self) -> Duration {
        match self {
            Self::Node(..) => Duration::ZERO,
            Self::Activity(activity, _) => activity.default_length(),
        }
    }
}

/// The node that a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeChoice {
    /// The node with this number, from 1.
    Number(usize),
    /// The leader of partition 0 of the first topic, at the time of the fault.
    Leader,
    /// The leader of the metadata quorum, at the time of the fault.
    Controller,
    /// Every node in turn: a rolling restart.
    Each,
}

impl FromStr for Fault {
    type Err = String;

    fn from_str(text: &str) -> Parsed<Self> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let at = words.iter().position(|word| word.eq_ignore_ascii_case("at"));
        let at = at.ok_or_else(|| format!("expected a fault with a time, such as {EXAMPLE}"))?;
        let action = action(&words[..at].join(" ").to_ascii_lowercase())?;
        let times = &words[at + 1..];
        let is_length = |word: &&str| matches!(&*word.to_ascii_lowercase(), "for" | "within");
        let (split, word) = (times.iter().position(is_length), action.length_word());
        if let Some(other) = split.map(|it| times[it]).filter(|it| !it.eq_ignore_ascii_case(word)) {
            return Err(format!("expected \"{word}\" in place of \"{other}\""));
        }
        let at = time("at", &times[..split.unwrap_or(times.len())])?;
        let length = split.map(|split| time(word, &times[split + 1..])).transpose()?;
        match (action, length) {
            (Action::Activity(..), Some(Duration::ZERO)) => {
                Err(format!("expected a time above 0 after \"{word}\""))
            }
            (Action::Node(FaultKind::Kill, _), None) => {
                Err("a kill needs the time until the restart; add it as in \"for 5s\"".to_owned())
            }
            (Action::Node(FaultKind::Pause, _), None | Some(Duration::ZERO)) => {
                Err("a pause needs a length above 0; add it as in \"for 5s\"".to_owned())
            }
            _ => Ok(Self { action, at, length: length.unwrap_or(action.default_length()) }),
        }
    }
}

fn action(text: &str) -> Parsed<Action> {
    if text.replace(['-', '_'], " ") == "rolling restart" {
        return Ok(Action::Node(FaultKind::Restart, NodeChoice::Each));
    }
    let dashed = text.replace([' ', '_'], "-") + "-";
    let is_named = |it: &Activity| dashed.starts_with(&format!("{}-", it.name()));
    if let Some(activity) = Activity::ALL.into_iter().find(is_named) {
        let size = activity.parse_size(text[activity.name().len()..].trim())?;
        return Ok(Action::Activity(activity, size));
    }
    let (verb, node) = text.split_once(' ').unwrap_or((text, ""));
    let kind = FaultKind::ALL.into_iter().find(|kind| kind.name() == verb);
    let kind = kind.ok_or_else(|| {
        let names = Activity::ALL.map(Activity::name).join(", ");
        format!("expected kill, pause, restart or rolling-restart as the first word, or {names}")
    })?;
    let node = match node.trim_start_matches("the ").trim_start_matches("node ") {
        "leader" => NodeChoice::Leader,
        "controller" => NodeChoice::Controller,
        number => {
            NodeChoice::Number(number.parse().ok().filter(|it| *it > 0).ok_or_else(|| {
                format!("expected leader, controller or a node number from 1 after \"{verb}\"")
            })?)
        }
    };
    Ok(Action::Node(kind, node))
}

/// A number without a unit is in seconds, like the scenario's other times.
fn time(after: &str, words: &[&str]) -> Parsed<Duration> {
    let text = words.join(" ");
    let is_plain = text.chars().all(|letter| letter.is_ascii_digit());
    let ms = quantity::milliseconds(&if is_plain { text + "s" } else { text });
    ms.map(Duration::from_millis)
        .map_err(|_| format!("expected a time such as 10s, 500ms or 1m30s after \"{after}\""))
}

impl fmt::Display for Fault {
    /// The text that parses back into this fault.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = self.name();
        match self.action {
            Action::Node(_, NodeChoice::Number(number)) => write!(out, "{verb} node {number}"),
            Action::Node(_, NodeChoice::Leader) => write!(out, "{verb} leader"),
            Action::Node(_, NodeChoice::Controller) => write!(out, "{verb} controller"),
            Action::Node(_, NodeChoice::Each) => out.write_str(verb),
            Action::Activity(activity, size) => out.write_str(&activity.with_size(size)),
        }?;
        let shown = |time: Duration| match time.subsec_millis() {
            0 => format!("{}s", time.as_secs()),
            _ => format!("{}ms", time.as_millis()),
        };
        write!(out, " at {}", shown(self.at))?;
        let is_optional =
            self.has_timeout() || matches!(self.action, Action::Node(FaultKind::Restart, _));
        if !is_optional || self.length != self.action.default_length() {
            write!(out, " {} {}", self.action.length_word(), shown(self.length))?;
        }
        Ok(())
    }
}

impl Serialize for Fault {
    fn serialize<S: Serializer>(&self, to: S) -> std::result::Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Fault {
    /// Parses within a visitor, so that an error has the line of the entry and not of the list.
    fn deserialize<D: Deserializer<'de>>(from: D) -> std::result::Result<Self, D::Error> {
        from.deserialize_str(FaultVisitor)
    }
}

struct FaultVisitor;

impl de::Visitor<'_> for FaultVisitor {
    type Value = Fault;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "a fault as a string, such as {EXAMPLE}")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> std::result::Result<Fault, E> {
        text.parse().map_err(|expected| E::custom(format!("faults: {text:?}: {expected}")))
    }
}

impl Fault {
    /// The activity and its size; `None` for a fault of a node.
    pub(crate) fn activity(&self) -> Option<(Activity, u64)> {
        match self.action {
            Action::Activity(activity, size) => Some((activity, size)),
            Action::Node(..) => None,
        }
    }

    /// The most bytes that it writes, before replication.
    pub(crate) fn bytes(&self) -> u64 {
        self.activity().filter(|it| it.0.has_data()).map_or(0, |it| it.1)
    }

    /// An error that names this fault.
    pub(crate) fn error(&self, cause: &str) -> ClientError {
        ClientError::invalid(escape_controls(&format!("faults: \"{self}\": {cause}")))
    }

    /// Its first word, by which limits and reports name it.
    pub(crate) fn name(&self) -> &'static str {
        match self.action {
            Action::Node(_, NodeChoice::Each) => ROLLING_RESTART,
            Action::Node(kind, _) => kind.name(),
            Action::Activity(activity, _) => activity.name(),
        }
    }

    /// Its end according to the schedule, which does not know how long work takes.
    pub(crate) fn end(&self) -> Duration {
        if self.has_timeout() { self.at } else { self.at.saturating_add(self.length) }
    }

    fn has_timeout(&self) -> bool {
        self.activity().is_some_and(|it| !it.0.is_timed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{choices::Mode, fields::Scenario};

    fn scenario(faults: &[&str]) -> Scenario {
        let faults = faults.iter().map(|text| text.parse().expect("a fault")).collect();
        Scenario { faults, keys: 100, ..Scenario::default() }
    }

    #[test]
    fn a_fault_parses_in_every_spelling_and_prints_in_one() {
        for (text, printed) in [
            ("kill leader at 10s for 5s", "kill leader at 10s for 5s"),
            (" Kill the  Leader AT 10 for 0", "kill leader at 10s for 0s"),
            ("pause 2 at 1m 30s for 500 ms", "pause node 2 at 90s for 500ms"),
            ("restart controller at 1.5s", "restart controller at 1500ms"),
            ("rolling restart at 40s for 2s", "rolling-restart at 40s for 2s"),
            ("Bulk load 1 GiB at 9", "bulk-load 1024MiB at 9s for 15s"),
            ("retention 5MB at 9s within 6m", "retention 5000000 at 9s within 360s"),
            ("topic_churn 2k partitions at 9s", "topic-churn 2000 at 9s"),
            ("segment-roll at 9s", "segment-roll at 9s"),
        ] {
            let fault: Fault = text.parse().expect(text);
            assert_eq!(fault.to_string(), printed);
            assert_eq!(printed.parse(), Ok(fault));
        }
    }

    #[test]
    fn a_malformed_fault_says_what_is_expected() {
        for (text, expected) in [
            ("", "a fault with a time"),
            ("kill leader", "a fault with a time"),
            ("crash 1 at 5s", "kill, pause, restart or rolling-restart"),
            ("kill at 5s for 1s", "after \"kill\""),
            ("kill 0 at 5s for 1s", "a node number from 1"),
            ("kill 1 at -5s for 1s", "after \"at\""),
            ("kill 1 at 5M for 1s", "after \"at\""),
            ("kill 1 at 5s for", "after \"for\""),
            ("kill 1 at 5s", "until the restart"),
            ("pause 1 at 5s for 0s", "a length above 0"),
            ("replay 5 at 5s", "a size from 2MiB"),
            ("replay at 5s for 0s", "a time above 0"),
            ("reconnect -3 at 5s", "1 to 100000 clients"),
            ("monitoring 3 at 5s", "\"at\" after \"monitoring\""),
            ("compaction at 5s for 9s", "\"within\" in place of \"for\""),
        ] {
            let error = text.parse::<Fault>().expect_err(text);
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn an_error_in_a_file_has_the_line_of_the_fault() {
        let text = "rate = 5\nfaults = [\n  \"kill 1 at 5s for 1s\",\n  \"kil 2 at 9s\",\n]\n";
        let error = Scenario::parse("x.toml", text).expect_err("a typo").to_string();
        assert!(error.starts_with("x.toml:4: faults: \"kil 2 at 9s\": expected kill"), "{error}");
        let error = Scenario::parse("x.toml", "[[faults]]\nat = 5\n").expect_err("a table");
        assert!(error.to_string().contains(EXAMPLE), "{error}");
    }

    #[test]
    fn a_schedule_must_fit_the_load() {
        let sound = scenario(&["kill 1 at 5s for 5s", "rolling-restart at 10s"]);
        sound.validate().expect("one after the other");
        for (scenario, expected) in [
            (scenario(&["kill 1 at 4s for 1s"]), "lower --warmup"),
            (scenario(&["kill 1 at 30s for 5s"]), "the load ends at 35 s"),
            (scenario(&["kill 1 at 5s for 5s", "restart 2 at 9s"]), "before \"kill node 1 at"),
            (scenario(&["replay at 9s", "retention at 8s"]), "list the events in order"),
            (Scenario { topic: "t".to_owned(), ..scenario(&["replay at 9s"]) }, "remove --topic"),
            (Scenario { mode: Mode::Saturate, ..sound.clone() }, "--mode paced"),
            (Scenario { keys: 0, ..sound }, "--keys"),
        ] {
            let error = scenario.validate().expect_err(expected).to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn the_buffer_holds_the_load_of_an_outage_unless_it_is_set() {
        let mut scenario = Scenario { rate: 2_000.0, ..scenario(&["kill 1 at 5s for 5s"]) };
        let buffer = |it: &Scenario| it.producer("").expect("valid").buffer_memory;
        assert!(buffer(&scenario) > 35 * 2_000 * 1_024);
        scenario.producer_property.push("buffer.memory=2000000".to_owned());
        assert_eq!(buffer(&scenario), 2_000_000);
    }
}
