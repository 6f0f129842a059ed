//! The faults that a scenario schedules, such as `kill leader at 10s for 15s`.
//!
//! Owns their syntax, which is the same in a file and in a flag, and the rules of a schedule. Knows
//! no process.

use std::{fmt, str::FromStr, time::Duration};

use millrace_engine::text::escape_controls;
use millrace_net::client::error::{ClientError, Result};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::{Mode, Workload};
use crate::{
    quantity::{self, Parsed},
    result::FaultKind,
    settings::first_broken,
};

const EXAMPLE: &str = "\"kill leader at 10s for 5s\"";

/// What happens to which node, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    pub(crate) kind: FaultKind,
    pub(crate) node: NodeChoice,
    /// Since the start of the load, including the warm-up.
    pub(crate) at: Duration,
    /// How long the node stays down or paused.
    pub(crate) length: Duration,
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
        let (kind, node) = action(&words[..at].join(" ").to_ascii_lowercase())?;
        let times = &words[at + 1..];
        let split = times.iter().position(|word| word.eq_ignore_ascii_case("for"));
        let at = time("at", &times[..split.unwrap_or(times.len())])?;
        let length = split.map(|split| time("for", &times[split + 1..])).transpose()?;
        match (kind, length) {
            (FaultKind::Kill, None) => {
                Err("a kill needs the time until the restart; add it as in \"for 5s\"".to_owned())
            }
            (FaultKind::Pause, None | Some(Duration::ZERO)) => {
                Err("a pause needs a length above 0; add it as in \"for 5s\"".to_owned())
            }
            _ => Ok(Self { kind, node, at, length: length.unwrap_or_default() }),
        }
    }
}

fn action(text: &str) -> Parsed<(FaultKind, NodeChoice)> {
    if text.replace(['-', '_'], " ") == "rolling restart" {
        return Ok((FaultKind::Restart, NodeChoice::Each));
    }
    let (verb, node) = text.split_once(' ').unwrap_or((text, ""));
    let kind = FaultKind::ALL.into_iter().find(|kind| kind.name() == verb);
    let kind = kind.ok_or("expected kill, pause, restart or rolling-restart as the first word")?;
    let node = match node.trim_start_matches("the ").trim_start_matches("node ") {
        "leader" => NodeChoice::Leader,
        "controller" => NodeChoice::Controller,
        number => {
            NodeChoice::Number(number.parse().ok().filter(|it| *it > 0).ok_or_else(|| {
                format!("expected leader, controller or a node number from 1 after \"{verb}\"")
            })?)
        }
    };
    Ok((kind, node))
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
        let verb = self.kind.name();
        match self.node {
            NodeChoice::Number(number) => write!(out, "{verb} node {number}"),
            NodeChoice::Leader => write!(out, "{verb} leader"),
            NodeChoice::Controller => write!(out, "{verb} controller"),
            NodeChoice::Each => write!(out, "rolling-restart"),
        }?;
        let shown = |time: Duration| match time.subsec_millis() {
            0 => format!("{}s", time.as_secs()),
            _ => format!("{}ms", time.as_millis()),
        };
        write!(out, " at {}", shown(self.at))?;
        if self.kind != FaultKind::Restart || !self.length.is_zero() {
            write!(out, " for {}", shown(self.length))?;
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
    /// An error that names this fault.
    pub(crate) fn error(&self, cause: &str) -> ClientError {
        ClientError::invalid(escape_controls(&format!("faults: \"{self}\": {cause}")))
    }

    fn end(&self) -> Duration {
        self.at.saturating_add(self.length)
    }
}

impl Workload {
    pub(super) fn validate_faults(&self) -> Result<()> {
        if self.faults.is_empty() {
            return Ok(());
        }
        let mut properties = self.producer_property.iter();
        first_broken(&[
            (self.mode == Mode::Paced, "faults need a load on a fixed schedule; use --mode paced"),
            (self.keys > 0, "faults need records with keys; add --keys 1000"),
            (
                !properties.any(|it| it.trim_start().starts_with("partitioner")),
                "faults need the default partitioner; remove the partitioner setting",
            ),
        ])?;
        let mut previous: Option<&Fault> = None;
        for fault in &self.faults {
            if let Some(cause) = self.conflict(fault, previous.replace(fault)) {
                return Err(fault.error(&cause));
            }
        }
        Ok(())
    }

    fn conflict(&self, fault: &Fault, previous: Option<&Fault>) -> Option<String> {
        if fault.at < self.warmup() {
            return Some(format!(
                "times count from the start of the warm-up, which lasts {} s; schedule the fault \
                 later or lower --warmup",
                self.warmup_s
            ));
        }
        if fault.end() >= self.end() {
            return Some(format!(
                "the load ends at {} s, before this fault is over; raise --duration, or pass an \
                 earlier schedule with --faults",
                self.end().as_secs()
            ));
        }
        let previous = previous.filter(|previous| fault.at < previous.end())?;
        Some(format!(
            "it starts before \"{previous}\" is over; list the faults in order, without overlap"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scenario(faults: &[&str]) -> Workload {
        let faults = faults.iter().map(|text| text.parse().expect("a fault")).collect();
        Workload { faults, keys: 100, ..Workload::default() }
    }

    #[test]
    fn a_fault_parses_in_every_spelling_and_prints_in_one() {
        for (text, printed) in [
            ("kill leader at 10s for 5s", "kill leader at 10s for 5s"),
            (" Kill the  Leader AT 10 for 0", "kill leader at 10s for 0s"),
            ("pause 2 at 1m 30s for 500 ms", "pause node 2 at 90s for 500ms"),
            ("restart controller at 1.5s", "restart controller at 1500ms"),
            ("rolling restart at 40s for 2s", "rolling-restart at 40s for 2s"),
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
        ] {
            let error = text.parse::<Fault>().expect_err(text);
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn an_error_in_a_file_has_the_line_of_the_fault() {
        let text = "rate = 5\nfaults = [\n  \"kill 1 at 5s for 1s\",\n  \"kil 2 at 9s\",\n]\n";
        let error = Workload::parse("x.toml", text).expect_err("a typo").to_string();
        assert!(error.starts_with("x.toml:4: faults: \"kil 2 at 9s\": expected kill"), "{error}");
        let error = Workload::parse("x.toml", "[[faults]]\nat = 5\n").expect_err("a table");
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
            (Workload { mode: Mode::Saturate, ..sound.clone() }, "--mode paced"),
            (Workload { keys: 0, ..sound }, "--keys"),
        ] {
            let error = scenario.validate().expect_err(expected).to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn the_buffer_holds_the_load_of_an_outage_unless_it_is_set() {
        let mut scenario = Workload { rate: 2_000.0, ..scenario(&["kill 1 at 5s for 5s"]) };
        let buffer = |it: &Workload| it.producer("").expect("valid").buffer_memory;
        assert!(buffer(&scenario) > 35 * 2_000 * 1_024);
        scenario.producer_property.push("buffer.memory=2000000".to_owned());
        assert_eq!(buffer(&scenario), 2_000_000);
    }
}
