//! The arithmetic against a server whose every delay is known, in virtual time: what is published
//! must be what that server recorded. The same check is then given planted bugs, and must see them.

use super::{
    truth::{Truth, published, virtual_load},
    *,
};

const MS: Duration = Duration::from_millis(1);

/// Whether each percentile is within 1 % or 20 us of the truth, and all records are there.
fn agrees(published: &Latency, truth: &Truth) -> bool {
    truth.compare(published, usize::MAX).iter().all(|(_, holds)| *holds)
}

#[test]
fn percentiles_are_those_that_the_server_saw_stalls_included() {
    let ways = virtual_load();
    let truth = Truth::of_ways(&ways);
    let latency = published(ways.iter().copied());
    assert!(agrees(&latency, &truth), "{latency:?}");
    assert!(latency.p99.is_some_and(|us| us > 500_000.0), "the stall is in it: {latency:?}");
}

#[test]
fn planted_bugs_are_caught() {
    let ways = virtual_load();
    let truth = Truth::of_ways(&ways);
    let omitted = published(ways.iter().map(|way| Way { due: way.handed, ..*way }));
    assert!(!agrees(&omitted, &truth), "coordinated omission: {omitted:?}");
    let is_quick = |way: &&Way| way.acknowledged - way.due < MS * 800;
    let dropped = published(ways.iter().filter(is_quick).copied());
    assert!(!agrees(&dropped, &truth), "dropped samples: {dropped:?}");
    let in_other_units = published(ways.iter().map(|way| Way {
        due: Duration::ZERO,
        acknowledged: (way.acknowledged - way.due) / 1_000,
        ..*way
    }));
    assert!(!agrees(&in_other_units, &truth), "a wrong unit: {in_other_units:?}");
}

#[test]
fn service_time_is_what_a_tool_says_that_forgets_who_waited() {
    let mut times = Times::default();
    virtual_load().iter().for_each(|way| times.record(way));
    let (ack, service) = (times.ack.published(), times.service.published());
    let (Some(ack), Some(service)) = (ack.p99, service.p99) else { panic!("there are many") };
    assert!(service < ack / 5.0, "service {service} us, from the intended start {ack} us");
}

#[test]
fn the_pieces_of_the_way_add_up() {
    let way = Way {
        due: MS,
        handed: MS * 2,
        accepted: MS * 4,
        closed: MS * 9,
        sent: MS * 10,
        acknowledged: MS * 30,
    };
    let mut acknowledgements = Acknowledgements::default();
    let stamp = Stamp { producer: 0, sequence: 0, due: way.due };
    acknowledgements.take(stamp, &way, 4, true);
    let stages = acknowledgements.times.stages();
    let longest = |stage: Option<Latency>| stage.and_then(|it| it.max).expect("one record") / 1e3;
    let pieces =
        [stages.accepted_us, stages.sealed_us, stages.sent_us, stages.acknowledged_us].map(longest);
    for (found, ms) in pieces.iter().zip([3.0, 5.0, 1.0, 20.0]) {
        assert!((found / ms - 1.0).abs() < 0.002, "{pieces:?}");
    }
    assert_eq!(acknowledgements.batches, 0.25);
}

#[test]
fn the_warm_up_is_in_the_seconds_only() {
    let mut acknowledgements = Acknowledgements::default();
    for (sequence, counts) in [(0, false), (1, true)] {
        let due = Duration::from_secs(sequence);
        let stamp = Stamp { producer: 0, sequence, due };
        let way = Way { due, acknowledged: due + MS * 1_500, ..Way::default() };
        acknowledgements.take(stamp, &way, 1, counts);
    }
    assert_eq!(acknowledgements.times.ack.count(), 1);
    let seconds = &acknowledgements.seconds;
    let due: Vec<u64> = seconds.iter().map(|second| second.latencies.count()).collect();
    let acknowledged: Vec<u64> = seconds.iter().map(|second| second.acknowledged).collect();
    assert_eq!((due, acknowledged), (vec![1, 1, 0], vec![0, 1, 1]));
    assert_eq!(acknowledgements.last, MS * 2_500);
}
