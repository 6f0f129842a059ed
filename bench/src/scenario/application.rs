//! The settings of a load for the user's own application: its replies, its group and its records.

use std::{collections::BTreeSet, ops::Range};

use millrace_base::text::{escape_controls, split_setting};
use millrace_client::{
    error::{ClientError, Result},
    security::ClientSecurity,
};

use super::{
    choices::{Assignment, Driver, Mode},
    expectation::Expectation,
    fields::Scenario,
    kinds::names,
    place::Place,
};
use crate::{arrivals::Pattern, settings::first_broken};

/// A ramp or a trace is judged in so many parts, unless they would be too short.
const PARTS: u64 = 10;

/// The shortest part in which a growing reply latency is seen.
pub(crate) const PART_MIN_S: u64 = 3;

/// The same for a group's lag, which is three commits of a consumer with Kafka's defaults.
pub(crate) const LAG_PART_MIN_S: u64 = 15;

impl Scenario {
    /// Where a record and where its reply have the unique value, if the load has replies.
    pub(crate) fn match_places(&self) -> Result<Option<(Place, Place)>> {
        let parse = |flag: &str, text: &str| {
            Place::parse(text).map_err(|expected| {
                ClientError::invalid(escape_controls(&format!("{flag} {text}: {expected}")))
            })
        };
        let in_reply = if self.reply_match.is_empty() { &self.r#match } else { &self.reply_match };
        let places = (parse("--match", &self.r#match)?, parse("--reply-match", in_reply)?);
        Ok((!self.reply_topic.is_empty()).then_some(places))
    }

    /// The rules of `--expect`.
    pub(crate) fn expectations(&self) -> Result<Vec<Expectation>> {
        let parse = |text: &String| {
            let refusal =
                |why| ClientError::invalid(escape_controls(&format!("--expect {text}: {why}")));
            Expectation::parse(text).map_err(refusal)
        };
        self.expect.iter().map(parse).collect()
    }

    fn validate_replies(&self) -> Result<()> {
        let is_setting =
            |it: &String| split_setting(it).is_some_and(|it| ClientSecurity::is_setting(it.0));
        first_broken(&[
            (
                !self.reply_topic.is_empty() || !self.checks_replies() && !self.has_reply_cluster(),
                "--expect, --error-topic and --reply-bootstrap-server need --reply-topic",
            ),
            (
                self.error_topic.is_empty() || names(&self.error_topic).count() > 0,
                "--error-topic names no topic",
            ),
            (
                self.reply_property.is_empty() || self.has_reply_cluster(),
                "the security settings of the replies need --reply-bootstrap-server",
            ),
            (
                self.reply_property.iter().all(is_setting),
                "--reply-property takes only TLS and SASL settings",
            ),
        ])?;
        self.expectations().map(drop)
    }

    pub(super) fn validate_application(&self) -> Result<()> {
        self.validate_replies()?;
        let place = self.match_places()?.map(|it| it.0);
        self.validate_encoding(place.as_ref())?;
        first_broken(&[
            (
                place.is_some() || self.r#match.is_empty() && self.reply_match.is_empty(),
                "--match and --reply-match need --reply-topic",
            ),
            (
                !self.has_application() || !self.topic.is_empty(),
                "--reply-topic and --watch-group need --topic, which the application reads",
            ),
            (
                place.is_none() || names(&self.reply_topic).count() > 0,
                "--reply-topic names no topic",
            ),
            (place.is_none() || self.consumers > 0, "--reply-topic needs --consumers 1 or more"),
            ((1..=540).contains(&self.reply_timeout_s), "--reply-timeout must be 1 s to 9 minutes"),
            (
                self.mode != Mode::Sustainable
                    || !self.has_application()
                    || self.duration_s >= self.shortest_part_s(),
                "a backlog shows only in a longer load; raise --duration to 3 s for replies, or to \
                 15 s for a group's lag",
            ),
            (
                self.keys == 0 || place != Some(Place::Key),
                "replies are matched by a unique key; remove --keys, or pass --match header:NAME \
                 or field:PATH",
            ),
            (
                self.keys == 0 || !self.has_own_keys(),
                "the template gives the keys; remove --keys, and write {{number 1 100}} in it",
            ),
            (
                self.has_own_values() || !matches!(place, Some(Place::Field(_))),
                "--match field:PATH needs --value-template or --schema",
            ),
            (
                !self.has_own_values()
                    || self.payload_file.is_empty() && self.payload_topic.is_empty(),
                "--value-template and --schema give the values; remove --payload-file and \
                 --payload-topic",
            ),
        ])?;
        let conflicts = [
            (self.driver != Driver::Native, "another --driver than native"),
            (self.is_shaped(), "--batch-records"),
            (self.has_transactions(), "transactions"),
            (!self.faults.is_empty(), "faults or events"),
            (self.consumer_delay_s > 0, "--consumer-delay"),
            (self.assignment == Assignment::Group || self.is_queue(), "a group of its own"),
        ];
        conflicts.iter().find(|it| it.0 && self.has_own_records()).map_or(Ok(()), |(_, what)| {
            Err(ClientError::invalid(format!(
                "a load with replies, a watched group, templates or schemas cannot have {what}"
            )))
        })
    }

    /// Says which rates of an application's load will get no verdict.
    pub(super) fn unjudged_rates(&self) -> Vec<String> {
        let mut notices = Vec::new();
        if !self.has_application() {
            return notices;
        }
        let parts = self.parts_by_rate(self.end().as_secs());
        if let Some((rates, length_s)) = self.extent_of_steps()
            && BTreeSet::from_iter(parts.iter().map(|it| it.0)).len() < rates
        {
            notices.push(format!(
                "some of the --rate-steps lie in the warm-up or after the end, so they are not \
                 measured; pass --warmup 0 --duration {length_s}"
            ));
        }
        let is_judged = |it: &(usize, Range<u64>)| it.1.end - it.1.start >= self.shortest_part_s();
        if !parts.iter().any(is_judged) {
            notices.push(format!(
                "a rate must last for {} s to show that the application keeps up with it",
                self.shortest_part_s()
            ));
        }
        notices
    }

    /// Whether each measured rate lasts long enough to show that the application keeps up.
    pub(super) fn judges_every_rate(&self) -> bool {
        let parts = self.parts_by_rate(self.end().as_secs());
        let long = parts.iter().filter(|it| it.1.end - it.1.start >= self.shortest_part_s());
        let long = BTreeSet::from_iter(long.map(|it| it.0));
        parts.iter().all(|it| long.contains(&it.0))
    }

    fn shortest_part_s(&self) -> u64 {
        if self.reply_topic.is_empty() { LAG_PART_MIN_S } else { PART_MIN_S }
    }

    /// The measured seconds until `end_s`, in parts of about one rate. Parts with the same number
    /// are the same step of `--rate-steps`.
    pub(crate) fn parts_by_rate(&self, end_s: u64) -> Vec<(usize, Range<u64>)> {
        let is_paced = self.mode != Mode::Saturate;
        let mut parts = self.seconds_of_steps().filter(|_| is_paced).unwrap_or_else(|| {
            let changes = is_paced && [Pattern::Ramp, Pattern::Trace].contains(&self.arrivals);
            let count = if changes {
                (self.duration_s / self.shortest_part_s()).clamp(1, PARTS)
            } else {
                1
            };
            let start = |part: u64| self.warmup_s + self.duration_s * part / count;
            (0..count).map(|part| start(part)..start(part + 1)).enumerate().collect()
        });
        for (_, seconds) in &mut parts {
            *seconds = seconds.start.max(self.warmup_s)..seconds.end.min(end_s);
        }
        parts.retain(|it| !it.1.is_empty());
        parts
    }
}
