//! What each fault did to the records: the longest gap in acknowledgements, and the delivery check.
//!
//! Invariant: every measured record belongs to exactly one fault, the one nearest to its due time.
//! That includes the records acknowledged just before a fault, which a kill is most likely to lose.

use std::{ops::Range, time::Duration};

use crate::{
    delivery::Ledger,
    result::{FaultDelivery, FaultResult, Gap},
    run::{
        faults::{Event, SETTLE},
        measurement::Measurement,
    },
    scenario::Scenario,
    tally::{Tally, tick_start},
};

impl Event {
    /// From the signal until the cluster has settled.
    fn span(&self) -> Range<Duration> {
        self.began..self.recovered.map_or(Duration::MAX, |at| at + SETTLE)
    }

    /// The longest gap that the fault caused, and the longest that the hand-back caused.
    fn gaps(&self, load: &Measurement) -> [Option<Gap>; 2] {
        match self.handed_back {
            Some(border) => load.handed.gaps.longest_around(&self.span(), border),
            None => [load.handed.gaps.longest(&self.span()), None],
        }
    }
}

/// The effect of each fault of `load`, which is repetition number `repetition`.
pub(crate) fn results(
    load: &Measurement,
    scenario: &Scenario,
    repetition: u32,
) -> Vec<FaultResult> {
    let events = &load.faults.events;
    if events.is_empty() {
        return Vec::new();
    }
    let halfway = |two: &[Event]| (two[0].recovered.unwrap_or(two[0].began) + two[1].began) / 2;
    let mut borders = vec![scenario.warmup()];
    borders.extend(events.windows(2).map(halfway).map(tick_start));
    borders.push(Duration::MAX);
    let firsts = first_sequences(load, &borders);
    let result = |(at, event): (usize, &Event)| FaultResult {
        repetition,
        scheduled: event.fault.to_string(),
        kind: event.kind,
        node: event.node + 1,
        was_controller: event.was_controller,
        partitions_led: event.partitions_led,
        at_s: event.began.as_secs_f64(),
        ended_s: event.ended.map(|it| it.as_secs_f64()),
        recovered_s: event.recovered.map(|it| it.as_secs_f64()),
        longest_gap: event.gaps(load)[0],
        hand_back_gap_us: event.gaps(load)[1].map(|gap| gap.length_us),
        delivery: delivery(load, &(borders[at]..borders[at + 1]), [&firsts[at], &firsts[at + 1]]),
    };
    events.iter().enumerate().map(result).collect()
}

/// For each of the ascending `borders`, each producer's first record that is due at or after it.
fn first_sequences(load: &Measurement, borders: &[Duration]) -> Vec<Vec<u64>> {
    let mut firsts = vec![Vec::new(); borders.len()];
    let Some(arrivals) = &load.arrivals else { return firsts };
    for producer in 0..arrivals.producers() {
        let (mut schedule, mut sequence) = (arrivals.of_producer(producer).peekable(), 0);
        for (border, first) in borders.iter().zip(&mut firsts) {
            while schedule.next_if(|due| due < border).is_some() {
                sequence += 1;
            }
            first.push(sequence);
        }
    }
    firsts
}

/// The check of the records due in `span`, whose sequences are from `first` to below `end`.
fn delivery(
    load: &Measurement,
    span: &Range<Duration>,
    [first, end]: [&[u64]; 2],
) -> FaultDelivery {
    let acknowledged = &load.acks.ledger;
    let missing_in = |other: &Ledger| {
        acknowledged.missing_in(other, first) - acknowledged.missing_in(other, end)
    };
    let received = || load.read.iter().map(|read| &read.received);
    let count = |tally: &Tally| tally.within(span);
    FaultDelivery {
        acknowledged: missing_in(&Ledger::default()),
        lost: load.read.iter().map(|it| missing_in(&load.not_lost(it))).sum(),
        duplicated: received().map(|it| count(&it.duplicated_by_time)).sum(),
        reordered: received().map(|it| count(&it.reordered_by_time)).sum(),
        failed: count(&load.handed.failed_by_time),
        late: count(&load.handed.late_by_time),
    }
}

/// How many measured records were due during a fault, and how many of those were late. The check of
/// the schedule leaves them out: a client may block while it reconnects, and a starting node takes
/// CPU from it. Their latency still counts from their due time. The same holds for the times of
/// the other `events`.
pub(crate) fn excused(
    load: &Measurement,
    scenario: &Scenario,
    mut events: Vec<Range<Duration>>,
) -> (u64, u64) {
    events.extend(load.faults.events.iter().map(Event::span));
    events.sort_by_key(|it| it.start);
    let mut spans: Vec<Range<Duration>> = Vec::new();
    for span in events {
        let start = tick_start(span.start).max(scenario.warmup());
        let start = spans.last().map_or(start, |previous| start.max(previous.end));
        spans.push(start..tick_start(span.end).max(start));
    }
    let count = |tally: &Tally| spans.iter().map(|span| tally.within(span)).sum();
    (count(&load.handed.counted_by_time), count(&load.handed.late_by_time))
}

/// Why `load` is invalid if it ended before its last fault did.
pub(crate) fn overran(load: &Measurement, scenario: &Scenario) -> Option<String> {
    let last = load.faults.events.last()?;
    let ended = last.ended.filter(|ended| *ended >= scenario.end())?;
    Some(format!(
        "the load ended at {} s, but the fault \"{}\" lasted until {:.0} s because the nodes were \
         slow to recover; raise --duration",
        scenario.end().as_secs(),
        last.fault,
        ended.as_secs_f64().ceil(),
    ))
}
