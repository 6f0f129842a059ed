//! The answers of runs that put one load on each target.

use super::{counted, place, sentence::Sentence};
use crate::{
    advice::judge::{settings_of, target_of},
    figure::{BYTE_RATE, COMMIT_RATE, Figure, MISHAPS, RATE, READ_RATE, Span},
    result::{CALM, DRIVER_BOUND, EventFigures, FaultKind, RunResult, TargetResult},
    units,
};

/// Rates that differ by less than this factor are one rate, measured twice.
const SAME_RATE: f64 = 1.02;

const UNSEEN: &str = ", but with acks=0 and no consumer's timing nothing shows when the records \
    arrived";

/// The targets that count, of those that had the same load.
pub(super) struct Load<'r> {
    run: &'r RunResult,
    targets: Vec<&'r TargetResult>,
}

type Answer = fn(&Load<'_>) -> Option<Sentence>;

/// The `answer` for each load of `run`, after its settings if it has any.
pub(super) fn each(run: &RunResult, answer: Answer) -> Vec<Sentence> {
    let (mut rest, mut sentences) = (counted(run), Vec::new());
    while let Some(settings) = rest.first().map(|it| settings_of(it)) {
        let targets = rest.extract_if(.., |it| settings_of(it) == settings).collect();
        let Some(sentence) = answer(&Load { run, targets }) else { continue };
        let label = if settings.is_empty() { String::new() } else { settings.join(" ") + ": " };
        sentences.push(Sentence::new(label).then(Some(sentence)));
    }
    sentences
}

impl Load<'_> {
    /// `start`, and then the stressed value and the plain remark of each target that has them.
    fn told(
        &self,
        start: &str,
        of: impl Fn(&TargetResult) -> Option<(String, String)>,
    ) -> Option<Sentence> {
        let values = self.targets.iter().filter_map(|it| Some((target_of(it), of(it)?)));
        let values = Vec::from_iter(values);
        let mut sentence = Sentence::new(start);
        for (at, (side, (value, remark))) in values.iter().enumerate() {
            let before = match at {
                0 => " ",
                _ if at + 1 == values.len() => " and ",
                _ => ", ",
            };
            sentence = sentence.text(before).stress(side, value).text(place(self.run, side));
            if !remark.is_empty() {
                sentence = sentence.text(format!(" ({remark})"));
            }
        }
        (!values.is_empty()).then_some(sentence)
    }

    fn values(
        &self,
        start: &str,
        of: impl Fn(&TargetResult) -> Option<String>,
    ) -> Option<Sentence> {
        self.told(start, |it| Some((of(it)?, String::new())))
    }

    fn figure(&self, start: &str, figure: Figure) -> Option<Sentence> {
        self.values(start, |it| figure.measured(it))
    }

    /// The p99 of `span` with its share in words, or the maximum if too few records support that.
    fn tail(&self, span: Span) -> (&'static str, Figure) {
        let lacks_p99 = |it: &&TargetResult| span.of(it).is_some_and(|it| it.p99.is_none());
        if self.targets.iter().any(lacks_p99) {
            ("all", span.max())
        } else {
            ("99 % of", span.p(99.0))
        }
    }

    /// How long the records took, after `start`.
    fn latencies(&self, start: &str) -> Option<Sentence> {
        let [(share, ack), (delivered_share, delivered)] =
            [Span::Ack, Span::EndToEnd].map(|it| self.tail(it));
        let Some(acks) =
            self.figure(&format!("{start}{share} records were acknowledged within"), ack)
        else {
            let start = format!("{start}{delivered_share} records were delivered within");
            return self.figure(&start, delivered);
        };
        let more = match share == delivered_share {
            true => ", and delivered within".to_owned(),
            false => format!(", and {delivered_share} them were delivered within"),
        };
        Some(acks.then(self.figure(&more, delivered)))
    }

    /// The rate, or the range of the rates if they differ.
    fn rate(&self) -> String {
        let rates = || self.targets.iter().map(|it| it.throughput_records_per_s);
        let (low, high) = (rates().fold(f64::MAX, f64::min), rates().fold(0.0, f64::max));
        let to = if high > low * SAME_RATE {
            format!(" to {}", units::rate(high))
        } else {
            String::new()
        };
        format!("{}{to} {RATE}", units::rate(low))
    }

    /// The only honest answer if neither an acknowledgement nor a consumer timed the records.
    fn only_sent(&self) -> Option<Sentence> {
        let is_unseen = self.targets.iter().any(|it| Span::judged(it).of(it).is_none());
        Some(self.values("The producers sent", rate).filter(|_| is_unseen)?.text(UNSEEN))
    }
}

fn rate(target: &TargetResult) -> Option<String> {
    Some(format!("{} {RATE}", RATE.measured(target)?))
}

pub(super) fn latency(load: &Load<'_>) -> Option<Sentence> {
    load.only_sent().or_else(|| load.latencies(&format!("At {}, ", load.rate())))
}

/// A rate that the load generator limited is only a lower bound.
fn maximum(target: &TargetResult) -> Option<String> {
    let bound = if target.note.contains(DRIVER_BOUND) { "at least " } else { "" };
    Some(format!("{bound}{}", rate(target)?))
}

pub(super) fn throughput(load: &Load<'_>) -> Option<Sentence> {
    let told =
        load.told("The maximum throughput is", |it| Some((maximum(it)?, BYTE_RATE.text(it))));
    let (share, figure) = load.tail(Span::EndToEnd);
    let delivered = load.figure(&format!(", and {share} records were delivered within"), figure);
    load.only_sent().or_else(|| Some(told?.then(delivered)))
}

pub(super) fn sustainable(load: &Load<'_>) -> Option<Sentence> {
    let told = load.values("The sustainable rate is", rate);
    load.only_sent().or_else(|| Some(told?.then(load.latencies(", at which "))))
}

pub(super) fn capacity(load: &Load<'_>) -> Option<Sentence> {
    load.told("The capacity is", |it| {
        Some((maximum(it)?, format!("limited by {}", it.capacity?.bottleneck_phrase())))
    })
}

pub(super) fn backlog(load: &Load<'_>) -> Option<Sentence> {
    load.figure("Consumers read the backlog at", READ_RATE)
}

pub(super) fn transactions(load: &Load<'_>) -> Option<Sentence> {
    let rates = load.values("The producers made", |it| {
        Some(format!("{} {COMMIT_RATE}", COMMIT_RATE.measured(it)?))
    });
    let (share, figure) = load.tail(Span::Commit);
    Some(rates?.then(load.figure(&format!(", and {share} commits took at most"), figure)))
}

pub(super) fn queue(load: &Load<'_>) -> Option<Sentence> {
    let (share, figure) = load.tail(Span::EndToEnd);
    let start = format!("At {}, the share group got {share} records within", load.rate());
    load.figure(&start, figure).or_else(|| latency(load))
}

/// The maximum, because a short event has too few records for a percentile.
pub(super) fn events(load: &Load<'_>) -> Option<Sentence> {
    let slowest = |start: &str, span: Span, of: fn(&EventFigures) -> Option<f64>| {
        load.told(start, |target| {
            span.of(target)?;
            let worst = |is_calm: bool| {
                let events = target.events.iter().filter(|it| (it.name == CALM) == is_calm);
                let times = events.filter_map(|it| Some((of(it)?, &it.name)));
                times.max_by(|one, other| one.0.total_cmp(&other.0))
            };
            let (us, name) = worst(false)?;
            let calm =
                worst(true).map(|it| format!(", against {} when calm", units::duration(it.0)));
            Some((units::duration(us), format!("{name}{}", calm.unwrap_or_default())))
        })
    };
    let delivery = |start: &str| slowest(start, Span::EndToEnd, |it| it.end_to_end_max_us);
    match slowest("In the events, the slowest acknowledgement took", Span::Ack, |it| it.ack_max_us)
    {
        Some(acks) => Some(acks.then(delivery(", and the slowest delivery"))),
        None => delivery("In the events, the slowest delivery took").or_else(|| latency(load)),
    }
}

/// The longest gap for each kind of fault and for the hand-backs, and the delivery check.
pub(super) fn faults(load: &Load<'_>) -> Option<Sentence> {
    let gaps = |start: &str, of: &dyn Fn(&TargetResult) -> Option<f64>| {
        load.values(start, |it| of(it).filter(|_| it.has_acks()).map(units::duration))
    };
    let mut sentence: Option<Sentence> = None;
    for kind in FaultKind::ALL {
        let start = match sentence {
            None => format!("After a {}, acknowledgements stopped for", kind.name()),
            Some(_) => format!(", and after a {} for", kind.name()),
        };
        let next = gaps(&start, &|it| it.longest_gap_us(kind));
        sentence = match sentence {
            Some(first) => Some(first.then(next)),
            None => next,
        };
    }
    let sentence = sentence
        .or_else(|| {
            load.figure(
                "Despite the faults, all records were delivered within",
                Span::EndToEnd.max(),
            )
        })
        .or_else(|| latency(load))?;
    let hand_backs =
        gaps(". Handing leadership back stopped them for", &TargetResult::longest_hand_back_us);
    let is_clean = counted(load.run).len() == load.run.targets.len()
        && load
            .run
            .targets
            .iter()
            .all(|target| MISHAPS.iter().all(|it| it.of(target) == Some(0.0)));
    let check = is_clean.then(|| Sentence::new(". No record was lost, duplicated or reordered"));
    Some(sentence.then(hand_backs).then(check))
}
