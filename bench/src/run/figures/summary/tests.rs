use super::*;
use crate::{
    accounting::{Sample, process::Usage},
    payload::Stamp,
    recording::{Acknowledgements, Way},
    run::clients::{consumers::Read, producers::Handed},
    topic::Topic,
};

const MS: Duration = Duration::from_millis(1);

/// Records in each second.
const RATE: u32 = 2_000;

fn scenario() -> Scenario {
    Scenario { warmup_s: 1, duration_s: 2, record_size_bytes: 100, ..Scenario::default() }
}

/// The sequences of the records in a second.
fn sequences(second: u32) -> std::ops::Range<u32> {
    second * RATE..(second + 1) * RATE
}

/// A load of 3 s, the first of which is the warm-up: acknowledged after 1 ms, in the warm-up after
/// 100; delivered after 2, but for the records that `is_lost`.
fn load(is_lost: impl Fn(u32) -> bool) -> Measurement {
    let mut acks = Acknowledgements::default();
    let mut read = Read::default();
    for sequence in 0..3 * RATE {
        let due = Duration::from_secs(1) * sequence / RATE;
        let counts = sequence >= RATE;
        let wait = if counts { MS } else { MS * 100 };
        let [handed, accepted, closed, sent] = [due; 4];
        let way = Way { due, handed, accepted, closed, sent, acknowledged: due + wait };
        let stamp = Stamp { producer: 0, sequence: sequence.into(), due };
        acks.take(stamp, &way, 10, counts);
        if !is_lost(sequence) && read.received.take(0, stamp, counts) && counts {
            read.latency.record(MS * 2);
            read.moments.note(stamp, due + MS * 2);
        }
    }
    let due = vec![u64::from(RATE); 3];
    let counted = u64::from(RATE) * 2;
    let sample = |second: u64| Sample {
        at: Duration::from_secs(second),
        broker: Some(Usage { cpu: MS * 10 * u32::try_from(second).expect("few"), rss_bytes: 7 }),
        ..Sample::default()
    };
    Measurement {
        handed: Handed { due, counted, first: vec![RATE.into()], ..Handed::default() },
        acks,
        read: vec![read],
        samples: (0..=3).map(sample).collect(),
        topic: Topic {
            name: "t".to_owned(),
            partitions: vec![0],
            flush_messages: "1".to_owned(),
            is_new: true,
            ..Topic::default()
        },
        ..Measurement::default()
    }
}

fn near(found: Option<f64>, expected: f64) -> bool {
    found.is_some_and(|found| (found / expected - 1.0).abs() < 0.01)
}

#[test]
fn no_figure_but_the_seconds_includes_the_warm_up() {
    let result = target("t", &scenario(), &[load(|_| false)]);
    assert_eq!((result.valid, &result.invalid_reason), (true, &None));
    assert_eq!(result.ack_latency_us.count, 4_000);
    assert!(near(result.ack_latency_us.max, 1_000.0), "{:?}", result.ack_latency_us);
    assert!(near(result.end_to_end_latency_us.and_then(|it| it.p99), 2_000.0));
    assert!(near(result.stages.delivered_us.and_then(|it| it.p90), 1_000.0));
    assert!(near(Some(result.throughput_records_per_s), 2_000.0));
    assert!(near(Some(result.throughput_bytes_per_s), 200_000.0));
    // 20 ms of CPU behind the warm-up, for 4,000 records.
    assert!(near(result.broker_cpu_us_per_record, 5.0));
    assert_eq!(result.client_cpu_us_per_record, None, "unknown, not nothing");
    assert!(near(result.records_per_batch, 10.0));
    let sent = Delivery { sent: 4_000, acknowledged: 4_000, ..Delivery::default() };
    assert_eq!(result.delivery, sent);
    let seconds = &result.seconds;
    assert_eq!(
        seconds.iter().map(|it| it.warm_up).collect::<Vec<_>>(),
        [true, false, false, false]
    );
    assert!(near(seconds[0].ack_p50_us, 100_000.0) && near(seconds[1].ack_p50_us, 1_000.0));
    assert!(near(seconds[2].broker_cpu_cores, 0.01));
}

#[test]
fn the_heat_map_holds_every_record_in_its_second() {
    let map = target("t", &scenario(), &[load(|_| false)]).ack_heat_map;
    let sums: Vec<u64> = map.columns.iter().map(|column| column.iter().sum()).collect();
    assert_eq!(sums, [2_000, 2_000, 2_000, 0]);
    let row = |us| map.rows_us.partition_point(|bound| *bound <= us) - 1;
    assert_eq!((map.columns[0][row(100_050.0)], map.columns[1][row(1_000.5)]), (2_000, 2_000));
    assert!(map.columns.iter().all(|column| column.len() == map.rows_us.len()));
}

#[test]
fn a_single_loss_makes_a_result_invalid() {
    let lost = sequences(2).start + 5;
    let result = target("t", &scenario(), &[load(|_| false), load(|it| it == lost)]);
    let reason = result.invalid_reason.expect("a record is missing");
    assert_eq!(
        reason,
        "repetition 2: 1 acknowledged records never reached a consumer and count as lost"
    );
    assert_eq!((result.valid, result.delivery.lost, result.delivery.sent), (false, 1, 8_000));
    let result = target("t", &scenario(), &[load(|it| it == 5)]);
    assert_eq!((result.valid, result.delivery.lost), (false, 0), "one of the warm-up");
}

#[test]
fn an_unread_record_makes_a_result_invalid_but_is_not_lost() {
    let last = 3 * RATE - 1;
    let (mut stored, mut unknown) = (load(|it| it == last), load(|it| it == last));
    stored.read[0].unread.insert(0, last.into());
    unknown.search_error = Some("no broker".to_owned());
    assert_eq!([&stored, &unknown].map(verdict::may_have_lost_records), [false, true]);
    for load in [stored, unknown] {
        let result = target("t", &scenario(), &[load]);
        assert_eq!((result.valid, result.delivery.lost, result.unread_records), (false, 0, 1));
    }
}

#[test]
fn a_schedule_that_was_not_held_makes_a_result_invalid() {
    let late = |late, blocked| {
        let mut load = load(|_| false);
        load.handed = Handed { late, latest: MS * 100, blocked, ..load.handed };
        target("t", &scenario(), &[load]).invalid_reason
    };
    assert_eq!(late(40, Duration::ZERO), None, "one in a hundred may be late");
    let reason = late(41, Duration::ZERO).expect("more may not");
    assert!(reason.contains("not sustained") && reason.contains("CPU"), "{reason}");
    let reason = late(41, MS * 200).expect("the broker was slow");
    assert!(reason.contains("buffer.memory"), "{reason}");
}

#[test]
fn repetitions_follow_one_another_and_each_has_its_own_p99() {
    let result = target("t", &scenario(), &[load(|_| false), load(|_| false)]);
    assert_eq!(result.repetition_ack_p99_us.len(), 2);
    let at: Vec<u32> = result.seconds.iter().map(|second| second.at_s).collect();
    assert_eq!(at, [0, 1, 2, 3, 0, 1, 2, 3]);
    assert!(result.repetitions.iter().all(|it| near(Some(it.throughput_records_per_s), 2_000.0)));
    assert_eq!(result.seconds.iter().filter(|second| second.warm_up).count(), 2);
    assert!(near(Some(result.throughput_records_per_s), 2_000.0), "not their sum");
}

#[test]
fn the_note_names_what_dominated() {
    let note = |mode, change: fn(&mut Measurement)| {
        let mut load = load(|_| false);
        change(&mut load);
        target("t", &Scenario { mode, ..scenario() }, &[load]).note
    };
    for (found, word) in [
        (note(Mode::Paced, |_| {}), "its fsync"),
        (note(Mode::Paced, |it| it.round_trip = Some(MS * 3 / 4)), "the network"),
        (note(Mode::Saturate, |_| {}), "the driver, not the broker"),
        (note(Mode::Saturate, |it| it.handed.blocked = MS * 900), "was the broker"),
    ] {
        assert!(found.contains(word), "{found}");
    }
}

#[test]
fn at_saturation_the_backlog_of_the_warm_up_is_work_too() {
    let result = target("t", &Scenario { mode: Mode::Saturate, ..scenario() }, &[load(|_| false)]);
    assert!(near(Some(result.throughput_records_per_s), 2_100.0), "200 were still waiting");
}

#[test]
fn silence_behind_the_last_record_is_part_of_the_time() {
    let result = target("t", &Scenario { duration_s: 4, ..scenario() }, &[load(|_| false)]);
    assert!(near(Some(result.throughput_records_per_s), 1_000.0));
}

#[test]
fn only_a_backlog_at_the_end_lowers_the_rate() {
    for (late_ms, rate) in [(7, 2_000.0), (200, 2_000.0), (2_000, 1_000.0)] {
        let mut load = load(|_| false);
        load.acks.last = scenario().end() + MS * late_ms;
        assert_eq!(target("t", &scenario(), &[load]).throughput_records_per_s, rate);
    }
}
