use std::time::Duration;

use super::*;
use crate::{random::Random, run::application::PartitionLags};

#[test]
fn a_rate_fails_if_over_a_tenth_of_its_records_are_unanswered_in_any_of_its_seconds() {
    let keeps_up = |unanswered| {
        let mut second = SecondOfReplies::default();
        second.latencies.record_many(Duration::from_millis(5), 10);
        let mut seconds = vec![second; 9];
        seconds[4].unanswered = unanswered;
        let replies = Some(Replies { seconds, ..Replies::default() });
        Observed { replies, ..Observed::default() }.judge(&[], &(0..9)).keeps_up
    };
    assert_eq!([10, 11].map(keeps_up), [Some(true), Some(false)]);
}

#[test]
fn a_rate_of_two_seconds_can_fail_but_not_pass() {
    let keeps_up = |delays_ms: &[u64]| {
        let second = |ms: &u64| {
            let mut second = SecondOfReplies::default();
            second.latencies.record_many(Duration::from_millis(*ms), 10);
            second
        };
        let seconds = delays_ms.iter().map(second).collect();
        let replies = Some(Replies { seconds, ..Replies::default() });
        Observed { replies, ..Observed::default() }
            .judge(&[], &(0..delays_ms.len() as u64))
            .keeps_up
    };
    assert_eq!(keeps_up(&[5, 5]), None);
    assert_eq!(keeps_up(&[5, 900]), Some(false));
    assert_eq!(keeps_up(&[5, 5, 5]), Some(true));
}

fn judged(seconds: u32, jitter_s: f64, delay: impl Fn(f64) -> f64) -> Option<bool> {
    grows(&Vec::from_iter((0..seconds).map(|it| Some(delay(it.into())))), jitter_s)
}

#[test]
fn only_a_delay_that_keeps_growing_is_a_backlog() {
    let replies = |seconds: u32, delay: &dyn Fn(f64) -> f64| {
        replies_grow(&Vec::from_iter((0..seconds).map(|it| Some(delay(it.into())))), REPLY_JITTER_S)
    };
    assert_eq!(replies(6, &|at| 0.03 + at * 0.04), Some(true));
    assert_eq!(replies(6, &|_| f64::INFINITY), Some(true));
    assert_eq!(replies(6, &|_| 3.0), Some(false), "a slow application keeps up");
    assert_eq!(replies(6, &|at| 9.0 - at), Some(false), "it catches up");
    assert_eq!(replies(9, &|at| if at >= 7.0 { 2.0 } else { 0.03 }), Some(false), "a pause");
    assert_eq!(replies(1, &|_| 0.03), None);
    for phase in 0..50 {
        let batches = |at: f64| 5.0 - (at + f64::from(phase) / 10.0) % 5.0;
        for seconds in [6, 9, 30] {
            assert_eq!(replies(seconds, &batches), Some(false), "{phase} {seconds}");
        }
        assert_eq!(replies(60, &|at| batches(at) + at * 0.15), Some(true));
        let commits = |at: f64| (at + f64::from(phase) / 10.0) % 5.1;
        assert_eq!(judged(15, LAG_JITTER_S, commits), Some(false), "{phase}");
        assert_eq!(judged(30, LAG_JITTER_S, |at| commits(at) + at * 0.15), Some(true));
    }
}

/// Thirty seconds of `rate` records in each of 16 partitions. `delay` gets the partition, the
/// record's number in its second and the second, and gives the latency in seconds.
fn observed(rate: u32, mut delay: impl FnMut(usize, u32, f64) -> Option<f64>) -> Observed {
    let mut replies = Replies::default();
    replies.partitions.push(vec![Default::default(); 16]);
    for at in 0..30 {
        let mut second = SecondOfReplies::default();
        for (partition, all) in replies.partitions[0].iter_mut().enumerate() {
            let delays = Vec::from_iter((0..rate).map(|it| delay(partition, it, at.into())));
            let answered = || delays.iter().flatten().map(|it| Duration::from_secs_f64(*it));
            answered().for_each(|it| second.latencies.record(it));
            let unanswered = rate - u32::try_from(answered().count()).expect("it is small");
            second.unanswered += u64::from(unanswered);
            let least_us = answered().min().and_then(|it| it.as_micros().try_into().ok());
            all.seconds.push(SecondOfPartition { least_us, unanswered });
        }
        replies.seconds.push(second);
    }
    Observed { replies: Some(replies), ..Observed::default() }
}

fn verdict(seen: &Observed) -> (Option<bool>, Vec<i32>) {
    let topics = ["orders".to_owned()];
    let Judgement { keeps_up, behind } = seen.judge(&topics, &(0..30));
    (keeps_up, behind.iter().map(|it| it.1).collect())
}

#[test]
fn a_backlog_in_one_partition_or_of_one_key_is_found() {
    let in_fifth = |delay: fn(f64) -> Option<f64>| {
        verdict(&observed(
            10,
            |partition, _, at| if partition == 5 { delay(at) } else { Some(0.01) },
        ))
    };
    let behind = (Some(false), vec![5]);
    assert_eq!(in_fifth(|at| Some(at * 0.1)), behind);
    assert_eq!(in_fifth(|at| Some(at).filter(|it| *it < 10.0)), behind, "beyond the timeout");
    assert_eq!(in_fifth(|at| (at < 28.0).then_some(0.01)), behind, "it stops near the end");
    assert_eq!(in_fifth(|at| Some((at - 22.0).max(0.0) * 0.3)), behind, "it begins late");
    let after_a_pause = |at: f64| Some((9.0 - at).max(at * 0.1));
    assert_eq!(in_fifth(after_a_pause), behind);
    assert_eq!(in_fifth(|_| Some(3.0)), (Some(true), vec![]), "it is only slow");
    assert_eq!(in_fifth(|at| Some(if at >= 27.0 { 31.0 - at } else { 0.01 })).0, Some(true));
    let one_key = observed(10, |partition, number, at| {
        Some(if (partition, number) == (5, 0) { at * 0.1 } else { 0.01 })
    });
    assert_eq!(verdict(&one_key), (Some(false), vec![]));
}

#[test]
fn chance_is_no_backlog() {
    for (seed, rate) in (0..100).flat_map(|seed| [(seed, 1), (seed, 20)]) {
        let mut random = Random::new(seed);
        let noisy =
            observed(rate, |_, _, _| (random.below(200) > 0).then(|| -0.2 * random.share().ln()));
        assert_eq!(verdict(&noisy), (Some(true), vec![]), "seed {seed}, rate {rate}");
    }
}

#[test]
fn a_growing_lag_overrules_the_replies_only_if_the_group_commits_often() {
    let with_commits = |interval: u32| {
        let mut seen = observed(10, |_, _, _| Some(0.01));
        let lag = |at: u32| {
            let has_committed = at.is_multiple_of(interval);
            Some(Lag { records: 1, seconds: Some(f64::from(at) * 0.5), has_committed })
        };
        let lags = (0..30).map(lag).collect();
        seen.group.partitions.push(PartitionLags { topic: "orders".into(), partition: 2, lags });
        verdict(&seen)
    };
    assert_eq!([5, 30].map(with_commits), [(Some(false), vec![2]), (Some(true), vec![])]);
}

#[test]
fn a_quiet_partition_is_behind_only_beyond_the_delay_of_the_busy_ones() {
    let beside_ten_seconds = |quiet: fn(f64) -> f64| {
        let lags = |delay: &dyn Fn(f64) -> f64| {
            let lag = |at| Some(Lag { records: 1, seconds: Some(delay(at)), has_committed: true });
            Vec::from_iter((0..30).map(f64::from).map(lag))
        };
        let mut seen = Observed::default();
        seen.group.lags = lags(&|at| quiet(at).max(10.0));
        for (partition, lags) in [(0, lags(&|_| 10.0)), (1, lags(&quiet))] {
            seen.group.partitions.push(PartitionLags { topic: "orders".into(), partition, lags });
        }
        verdict(&seen)
    };
    assert_eq!(beside_ten_seconds(|at| (at - 15.0).clamp(0.0, 10.0)), (Some(true), vec![]));
    assert_eq!(beside_ten_seconds(|at| (at - 5.0).max(0.0)), (Some(false), vec![1]), "it is stuck");
    assert_eq!(beside_ten_seconds(|at| 1.0 + at * 0.2), (Some(false), vec![1]), "it is busy");
}
