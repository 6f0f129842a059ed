//! `millrace mirror verify`.

mod last_values;
mod verifier;

use std::{
    collections::BTreeMap,
    ops::Range,
    thread,
    time::{Duration, Instant},
};

use clap::Args;
use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::{
    admin::{Admin, End},
    group::Partitions,
};
use verifier::Cut;
pub(crate) use verifier::compare;

use super::{
    checkpoints::{self, Key},
    inventory::{Inventory, require_support},
    late_records,
    selection::{NO_TOPIC, Selection, TopicFlags},
    sides::SideFlags,
    warnings::{counted, grouped},
};
use crate::{
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
    quantity,
};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Read both clusters and compare their records
#[derive(Debug, Args)]
pub(crate) struct Verify {
    #[command(flatten)]
    sides: SideFlags,
    #[command(flatten)]
    topics: TopicFlags,
    /// How long the mirror may take to copy what the source has now, in ms or with a unit
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = quantity::milliseconds)]
    wait: u64,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// The offsets that are compared, and what differs.
#[derive(Default)]
struct Report {
    ranges: BTreeMap<Key, Range<i64>>,
    differences: BTreeMap<Key, String>,
    /// The number of keys that cannot be compared.
    uncompared: BTreeMap<Key, usize>,
}

impl Verify {
    /// Fails if any selected partition differs.
    pub(crate) fn run(self) -> Outcome {
        let (sides, selection) = (self.sides.sides()?, self.topics.selection()?);
        let (mut source, mut target) = (sides.source.admin()?, sides.target.admin()?);
        require_support(&mut target)?;
        let inventory = Inventory::of(&mut source, &mut target)?;
        let mut report = Report::default();
        let cut_at = report.match_partitions(&inventory, &selection);
        let copying =
            Partitions::from_iter(cut_at.iter().filter(|it| it.1.is_none()).map(|it| it.0.clone()));
        let starts = source.partition_ends(&copying, End::Start)?;
        let ends = source.partition_ends(&copying, End::HighWatermark)?;
        let goals =
            ends.into_iter().map(|(key, end)| (key.clone(), starts[&key]..end)).collect_map();
        let mut awaited = goals.clone();
        let checkpoints = checkpoints::read(&mut target, inventory.mirrors())?;
        awaited.retain(|key, _| checkpoints.get(key).is_none_or(|it| it.stop.is_none()));
        let advice = if self.wait_for(&mut target, awaited)? {
            ""
        } else {
            "; it is behind, so check that `millrace mirror run` runs, or raise --wait"
        };
        report.find_ranges((&mut source, &mut target), &cut_at, &goals)?;
        report.differences.extend(late_records::find(&mut source, &inventory, &selection)?);
        let cuts = cut_at.iter().filter_map(|(key, offset)| {
            let seen_ms = checkpoints.get(key).map_or(0, |it| it.seen_ms);
            Some((key.clone(), Cut { offset: (*offset)?, seen_ms }))
        });
        let compared = compare(&sides, &report.ranges, &cuts.collect_map())?;
        report.differences.extend(compared.differences);
        report.uncompared = compared.uncompared;
        let all =
            Partitions::from_iter(report.ranges.keys().chain(report.differences.keys()).cloned());
        if all.is_empty() {
            return Err(Failure::line(NO_TOPIC));
        }
        let printed = if self.json { report.json(&all).print() } else { report.print() };
        match report.differences.len() {
            0 => printed,
            count => Err(Failure::line(format!(
                "the copy differs in {count} of {}{advice}",
                counted(all.len(), "partition")
            ))),
        }
    }

    /// Returns whether the target has reached the starts and ends of `goals` in time.
    fn wait_for(&self, target: &mut Admin, mut goals: BTreeMap<Key, Range<i64>>) -> Outcome<bool> {
        let began = Instant::now();
        loop {
            let partitions = goals.keys().cloned().collect();
            let starts = target.partition_ends(&partitions, End::Start)?;
            let ends = target.partition_ends(&partitions, End::HighWatermark)?;
            goals.retain(|key, goal| starts[key] < goal.start || ends[key] < goal.end);
            if goals.is_empty() || began.elapsed() >= Duration::from_millis(self.wait) {
                return Ok(goals.is_empty());
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
}

impl Report {
    /// Returns the partitions that both sides have, each with its cut-over offset if it has one.
    fn match_partitions(
        &mut self,
        inventory: &Inventory,
        selection: &Selection,
    ) -> BTreeMap<Key, Option<i64>> {
        let mut matched = BTreeMap::new();
        for (name, status) in inventory.topics(selection) {
            let ends = status.copy().map_or(&[][..], |it| &it.mirror.ends);
            // Partitions that were added after the cut-over were never copied.
            let count = if ends.is_empty() { usize::MAX } else { ends.len() };
            for (at, key) in inventory.keys(name).take(count).enumerate() {
                let text = if let Some(problem) = status.problem() {
                    problem
                } else if status.copy().is_none_or(|it| key.1 >= it.partitions) {
                    "the target has no copy; start `millrace mirror run`".to_owned()
                } else if key.1 >= inventory.source_partitions(name) {
                    "the source has no such partition".to_owned()
                } else {
                    matched.insert(key, ends.get(at).map(|it| it.0));
                    continue;
                };
                self.differences.insert(key, text);
            }
        }
        matched
    }

    fn find_ranges(
        &mut self,
        (source, target): (&mut Admin, &mut Admin),
        cut_at: &BTreeMap<Key, Option<i64>>,
        goals: &BTreeMap<Key, Range<i64>>,
    ) -> Outcome {
        let partitions = cut_at.keys().cloned().collect();
        // The target is read first, so that its offsets are not above the source's under load.
        let starts = target.partition_ends(&partitions, End::Start)?;
        let ends = target.partition_ends(&partitions, End::HighWatermark)?;
        let source_starts = source.partition_ends(&partitions, End::Start)?;
        let source_ends = source.partition_ends(&partitions, End::HighWatermark)?;
        for (key, cut_at) in cut_at {
            let (start, end) = (starts[key], cut_at.unwrap_or(i64::MAX).min(ends[key]));
            let (source_start, source_end) = (source_starts[key], source_ends[key]);
            let goal = cut_at.or(goals.get(key).map(|it| it.end)).unwrap_or(0);
            if let Some(deleted) =
                goals.get(key).map(|it| it.start.min(end)).filter(|it| *it > start)
            {
                let text = format!(
                    "the target still has offsets {start} to {}, which the source has deleted",
                    deleted - 1
                );
                self.differences.insert(key.clone(), text);
            }
            let lacking = [
                ("source", source_end..end),
                ("target", end..goal),
                // After the cut-over, the target has its own retention.
                ("target", source_start..if cut_at.is_some() { 0 } else { start }),
            ];
            if let Some((side, offsets)) = lacking.into_iter().find(|it| !it.1.is_empty()) {
                let text =
                    format!("the {side} lacks offsets {} to {}", offsets.start, offsets.end - 1);
                self.differences.insert(key.clone(), text);
            }
            let end = end.min(source_end).max(0);
            self.ranges.insert(key.clone(), start.max(source_start).clamp(0, end)..end);
        }
        Ok(())
    }

    fn print(&self) -> Outcome {
        let mut output = Output::new();
        for (name, text) in grouped(&self.differences) {
            output.escaped_line(&format!("{name}: {text}"))?;
        }
        for ((topic, partition), keys) in &self.uncompared {
            output.escaped_line(&format!(
                "{topic}-{partition}: {} cannot be compared, because the target may have had a \
                 tombstone after the cut-over that has expired",
                counted(keys, "key")
            ))?;
        }
        if self.differences.is_empty() {
            let what = if self.uncompared.is_empty() { "The copy" } else { "The rest of the copy" };
            let offsets =
                self.ranges.values().map(|it| it.end - it.start).fold(0, i64::saturating_add);
            let (offsets, partitions) =
                (counted(offsets, "offset"), counted(self.ranges.len(), "partition"));
            output.line(&format!("{what} is equal to the source: {offsets} in {partitions}."))?;
        }
        output.flush()
    }

    fn json(&self, all: &Partitions) -> Json {
        let partitions = all.iter().map(|key| {
            let range = self.ranges.get(key);
            let uncompared = self.uncompared.get(key).map_or(Some(0), |it| i64::try_from(*it).ok());
            Json::Object(vec![
                ("topic", (&*key.0).into()),
                ("partition", key.1.into()),
                ("start_offset", range.map(|it| it.start).into()),
                ("end_offset", range.map(|it| it.end).into()),
                ("difference", self.differences.get(key).map(String::as_str).into()),
                ("uncompared_keys", uncompared.into()),
            ])
        });
        Json::Object(vec![
            ("equal", self.differences.is_empty().into()),
            ("partitions", partitions.collect()),
        ])
    }
}
