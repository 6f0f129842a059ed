//! The figures that are compared, and what is said of each.

use std::collections::BTreeMap;

use crate::{
    bootstrap,
    result::{BacklogFigure, Estimate, FaultKind, FaultResult, Repetition, TargetResult},
    spread::{Spread, ratio_range},
    units,
};

/// A figure in both runs.
#[derive(Clone, Debug)]
pub struct Change {
    /// The target's name in the later run.
    pub target: String,
    /// What the figure is called.
    pub figure: &'static str,
    /// In the earlier run: the median of its repetitions, or of all records together.
    pub before: f64,
    /// In the later run.
    pub after: f64,
    /// Range of the ratio of later to earlier by their repetitions; `None` with too few.
    pub interval: Option<(f64, f64)>,
    /// What it comes to.
    pub verdict: Verdict,
    /// Writes a value with its unit.
    pub(super) format: fn(f64) -> String,
}

/// What a change comes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Within the threshold.
    Same,
    /// Beyond it, but repetitions of one run are as far from one another.
    PerhapsNoise,
    /// Beyond both, for the better.
    Better,
    /// Beyond both, for the worse.
    Worse,
    /// The guarantees differ.
    NotRanked,
}

/// Where a figure is found, and whether more of it is worse.
struct Figure {
    name: &'static str,
    /// Its name in `result.json`.
    key: &'static str,
    more_is_worse: bool,
    whole: fn(&TargetResult) -> Option<f64>,
    each: fn(&TargetResult) -> Vec<Option<f64>>,
    format: fn(f64) -> String,
}

const FIGURES: [Figure; 6] = [
    Figure {
        name: "records/s",
        key: "throughput_records_per_s",
        more_is_worse: false,
        whole: |it| Some(it.throughput_records_per_s),
        each: |target| each(target, |it| Some(it.throughput_records_per_s)),
        format: units::whole,
    },
    Figure {
        name: "ack p50",
        key: "ack_p50_us",
        more_is_worse: true,
        whole: |it| it.ack_latency_us.p50,
        each: |target| each(target, |it| it.ack_p50_us),
        format: units::duration,
    },
    Figure {
        name: "ack p99",
        key: "ack_p99_us",
        more_is_worse: true,
        whole: |it| it.ack_latency_us.p99,
        each: |target| each(target, |it| it.ack_p99_us),
        format: units::duration,
    },
    Figure {
        name: "ack p99.9",
        key: "ack_p99_9_us",
        more_is_worse: true,
        whole: |it| it.ack_latency_us.p99_9,
        each: |target| each(target, |it| it.ack_p99_9_us),
        format: units::duration,
    },
    Figure {
        name: "end-to-end p99",
        key: "end_to_end_p99_us",
        more_is_worse: true,
        whole: |it| it.end_to_end_latency_us.as_ref()?.p99,
        each: |target| each(target, |it| it.end_to_end_p99_us),
        format: units::duration,
    },
    Figure {
        name: "broker CPU per record",
        key: "broker_cpu_us_per_record",
        more_is_worse: true,
        whole: |it| it.broker_cpu_us_per_record,
        each: |target| each(target, |it| it.broker_cpu_us_per_record),
        format: units::duration,
    },
];

/// What is compared in place of [`FIGURES`] if a backlog was read.
const BACKLOG_FIGURES: [Figure; 2] = [
    Figure {
        name: "read rate",
        key: BacklogFigure::BytesPerS.key(),
        more_is_worse: false,
        whole: |it| it.backlog_median(BacklogFigure::BytesPerS),
        each: |it| it.backlog_reads(BacklogFigure::BytesPerS),
        format: units::bytes_per_s,
    },
    Figure {
        name: "broker CPU per record read",
        key: BacklogFigure::BrokerCpuUsPerRecord.key(),
        more_is_worse: true,
        whole: |it| it.backlog_median(BacklogFigure::BrokerCpuUsPerRecord),
        each: |it| it.backlog_reads(BacklogFigure::BrokerCpuUsPerRecord),
        format: units::duration,
    },
];

/// What is also compared if both runs have an application, transactions or faults.
const FURTHER_FIGURES: [Figure; 9] = [
    Figure {
        name: "reply p50",
        key: "reply_p50_us",
        more_is_worse: true,
        whole: |it| it.reply_latency_us.as_ref()?.p50,
        each: |target| each(target, |it| it.reply_p50_us),
        format: units::duration,
    },
    Figure {
        name: "reply p99",
        key: "reply_p99_us",
        more_is_worse: true,
        whole: |it| it.reply_latency_us.as_ref()?.p99,
        each: |target| each(target, |it| it.reply_p99_us),
        format: units::duration,
    },
    Figure {
        name: "greatest lag",
        key: "",
        more_is_worse: true,
        whole: |it| Some(it.lag_max_s? * 1e6),
        each: |_| Vec::new(),
        format: units::duration,
    },
    Figure {
        name: "commits/s",
        key: "commits_per_s",
        more_is_worse: false,
        whole: |it| it.commits_per_s,
        each: |target| each(target, |it| it.commits_per_s),
        format: units::number,
    },
    Figure {
        name: "commit p99",
        key: "commit_p99_us",
        more_is_worse: true,
        whole: |it| it.commit_latency_us.as_ref()?.p99,
        each: |target| each(target, |it| it.commit_p99_us),
        format: units::duration,
    },
    gap::<0>("gap after a kill"),
    gap::<1>("gap in a pause"),
    gap::<2>("gap in a restart"),
    Figure {
        name: "gap at a hand-back",
        key: "",
        more_is_worse: true,
        whole: |it| longest(&gaps(it, |it| it.hand_back_gap_us)),
        each: |it| gaps(it, |it| it.hand_back_gap_us),
        format: units::duration,
    },
];

/// The longest time without acknowledgements in the faults of kind `FaultKind::ALL[KIND]`.
const fn gap<const KIND: usize>(name: &'static str) -> Figure {
    fn each<const KIND: usize>(target: &TargetResult) -> Vec<Option<f64>> {
        gaps(target, |it| {
            Some(it.longest_gap.filter(|_| it.kind == FaultKind::ALL[KIND])?.length_us)
        })
    }
    Figure {
        name,
        key: "",
        more_is_worse: true,
        whole: |it| longest(&each::<KIND>(it)),
        each: each::<KIND>,
        format: units::duration,
    }
}

/// The longest gap of each repetition.
fn gaps(target: &TargetResult, of: fn(&FaultResult) -> Option<f64>) -> Vec<Option<f64>> {
    let repetitions = target.faults.chunk_by(|one, next| one.repetition == next.repetition);
    repetitions.map(|faults| faults.iter().filter_map(of).reduce(f64::max)).collect()
}

fn longest(gaps: &[Option<f64>]) -> Option<f64> {
    gaps.iter().flatten().copied().reduce(f64::max)
}

/// The counts of the delivery check that either run has. They are compared as shares of the sent
/// records. One that was 0 before is worse by any threshold.
pub(super) fn delivery(before: &TargetResult, after: &TargetResult, threshold: f64) -> Vec<Change> {
    let counts = |target: &TargetResult| {
        let it = target.delivery;
        [
            ("unanswered", target.unanswered_records.unwrap_or(0)),
            ("errors", target.error_records.unwrap_or(0)),
            ("repeated replies", target.repeated_replies.unwrap_or(0)),
            ("lost", it.lost),
            ("duplicated", it.duplicated),
            ("reordered", it.reordered),
            ("failed", it.failed),
        ]
    };
    let change = |((figure, earlier), (_, later)): ((&'static str, u64), (&str, u64))| {
        let share =
            |count: u64, target: &TargetResult| count as f64 / target.delivery.sent.max(1) as f64;
        let verdict = match share(later, after) / share(earlier, before) {
            ratio if ratio > 1.0 + threshold => Verdict::Worse,
            ratio if ratio < 1.0 - threshold => Verdict::Better,
            _ => Verdict::Same,
        };
        let (target, before, after) = (after.name.clone(), earlier as f64, later as f64);
        (earlier > 0 || later > 0).then_some(Change {
            target,
            figure,
            before,
            after,
            interval: None,
            verdict,
            format: units::whole,
        })
    };
    counts(before).into_iter().zip(counts(after)).filter_map(change).collect()
}

fn each(target: &TargetResult, pick: fn(&Repetition) -> Option<f64>) -> Vec<Option<f64>> {
    target.repetitions.iter().map(pick).collect()
}

/// Each figure of which `target` has enough repetitions, by its name in `result.json`.
pub(crate) fn estimates(target: &TargetResult, seed: u64) -> BTreeMap<String, Estimate> {
    let estimate = |it: &Figure| bootstrap::median(&it.repetitions(target), seed);
    let of_backlog = BacklogFigure::ALL.into_iter().filter_map(|figure| {
        let values: Vec<f64> = target.backlog_reads(figure).into_iter().flatten().collect();
        Some((figure.key().to_owned(), bootstrap::median(&values, seed)?))
    });
    let of_writes = FIGURES.iter().filter_map(|it| Some((it.key.to_owned(), estimate(it)?)));
    of_writes.chain(of_backlog).collect()
}

/// The regression of a target that kept up with the rate `before`, and does not `after`.
pub(super) fn fell_behind(before: &TargetResult, after: &TargetResult) -> Change {
    Change {
        target: after.name.clone(),
        figure: FIGURES[0].name,
        before: before.throughput_records_per_s,
        after: after.throughput_records_per_s,
        interval: None,
        verdict: Verdict::Worse,
        format: units::whole,
    }
}

/// All figures that both targets have.
pub(super) fn changes(
    before: &TargetResult,
    after: &TargetResult,
    threshold: f64,
) -> impl Iterator<Item = Change> {
    let has_backlog = before.has_backlog() || after.has_backlog();
    // The brokers' figures are not those of an application.
    let of_writes = if before.has_application() { &FIGURES[..1] } else { &FIGURES };
    let figures = if has_backlog { &BACKLOG_FIGURES } else { of_writes };
    let changes = figures
        .iter()
        .chain(&FURTHER_FIGURES)
        .filter(|it| !it.key.starts_with("ack_") || before.has_acks() && after.has_acks())
        .filter_map(move |it| it.change(before, after, threshold));
    changes.collect::<Vec<_>>().into_iter()
}

impl Figure {
    fn change(&self, one: &TargetResult, other: &TargetResult, threshold: f64) -> Option<Change> {
        let Self { name, more_is_worse, format, .. } = *self;
        let values = [one, other].map(|it| ((self.whole)(it), (self.each)(it)));
        Metric { name, more_is_worse, format }.change(&other.name, values, threshold)
    }

    fn repetitions(&self, target: &TargetResult) -> Vec<f64> {
        usable((self.each)(target))
    }
}

/// The value of each repetition; none if one of them lacks it.
fn usable(values: Vec<Option<f64>>) -> Vec<f64> {
    let values = values.into_iter().map(|it| it.filter(|it| it.is_finite() && *it > 0.0));
    values.collect::<Option<_>>().unwrap_or_default()
}

/// How a figure is judged and shown.
pub(super) struct Metric {
    pub(crate) name: &'static str,
    pub(crate) more_is_worse: bool,
    pub(crate) format: fn(f64) -> String,
}

/// The value of a whole run, and that of each repetition.
type Values = (Option<f64>, Vec<Option<f64>>);

impl Metric {
    pub(crate) fn change(
        &self,
        target: &str,
        [one, other]: [Values; 2],
        threshold: f64,
    ) -> Option<Change> {
        let (ours, theirs) = (usable(one.1), usable(other.1));
        let interval = ratio_range(&ours, &theirs);
        let (before, after) = match interval {
            Some(_) => (Spread::of(ours).median, Spread::of(theirs).median),
            None => (one.0?, other.0?),
        };
        // A ratio to nothing is none.
        (before > 0.0 && after > 0.0).then(|| Change {
            target: target.to_owned(),
            figure: self.name,
            before,
            after,
            interval,
            verdict: self.verdict(after / before, interval, threshold),
            format: self.format,
        })
    }

    fn verdict(&self, ratio: f64, interval: Option<(f64, f64)>, threshold: f64) -> Verdict {
        if (ratio - 1.0).abs() <= threshold {
            return Verdict::Same;
        }
        if interval.is_some_and(|(low, high)| low <= 1.0 && 1.0 <= high) {
            return Verdict::PerhapsNoise;
        }
        if (ratio > 1.0) == self.more_is_worse { Verdict::Worse } else { Verdict::Better }
    }
}
