//! The answers of sweeps, from figures that are made up.

use crate::{
    conclusion::{Conclusion, Weight},
    report::{render_html, render_markdown, render_summary},
    result::{Behind, Manifest, Repetition, RunResult, TargetResult},
    scenario::{Durability, Scenario},
};

/// The p50 of a side under a load in microseconds, or `None` if it falls behind.
type Model = fn(&str, &Scenario) -> Option<f64>;

/// The sweep `fair`, in which repetitions differ by a fifth and each p99 is three times its p50.
fn fair(sides: &[&str], model: Model) -> RunResult {
    let scenario = Scenario::find("fair").expect("it is built in");
    let point = |side: &str, settings: &[String], load: &Scenario| {
        let us = model(side, load).map(|it| it + load.linger_ms as f64 * 500.0);
        let repetition = |noise: f64| {
            let [p50, p99] = [1.0, 3.0].map(|factor| us.map(|it| it * noise * factor));
            // With acks=0, a write to the socket is quick whatever the broker does.
            let ack = |us| if load.acks == "0" { Some(10.0) } else { us };
            Repetition {
                ack_p50_us: ack(p50),
                ack_p99_us: ack(p99),
                end_to_end_p50_us: p50,
                end_to_end_p99_us: p99,
                ..Repetition::default()
            }
        };
        let flush = if load.durability == Durability::Flushed { "1" } else { "9" };
        let topic = [("flush.messages", flush), ("replication.factor", "1")];
        let target = TargetResult {
            name: side.to_owned(),
            valid: us.is_some(),
            behind: us.is_none().then_some(Behind::Brokers),
            throughput_records_per_s: load.rate,
            client: [("acks".to_owned(), load.acks.clone())].into(),
            topic: topic.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            repetitions: [0.9, 1.0, 1.1].map(repetition).into(),
            ..TargetResult::default()
        };
        target.at_point(settings)
    };
    let points = scenario.points().expect("it can be run");
    let targets = points.iter().flat_map(|it| sides.iter().map(|side| point(side, &it.0, &it.1)));
    let manifest = Manifest { scenario_toml: scenario.to_toml(), ..Manifest::default() };
    RunResult { valid: true, manifest, targets: targets.collect(), ..RunResult::default() }
}

fn answer(run: &RunResult) -> Vec<String> {
    let conclusion = Conclusion::of(run);
    assert_eq!(conclusion.failure(), None);
    let lines = conclusion.lines(Weight::Warning).into_iter();
    lines.map(|it| it.replace('\u{a0}', " ")).collect()
}

#[test]
fn each_guarantee_has_its_winner_its_settings_and_its_exceptions() {
    let run = fair(&["a", "<b>"], |side, load| match (side, load.durability) {
        ("a", Durability::Flushed) => Some(if load.acks == "0" { 9e3 } else { 1e3 }),
        (_, Durability::Flushed) if load.rate > 5e4 => None,
        (_, Durability::Flushed) => Some(if load.batch_size_bytes > 200_000 { 2e3 } else { 4e3 }),
        ("a", _) => Some(100.0),
        _ => Some(110.0),
    });
    assert_eq!(
        answer(&run),
        [
            "With acks=all, fsync, 1 replica (rate=10000), a is faster: ack p50 and p99 are 1 ms \
             and 3 ms on a, against 2 ms and 6 ms on <b>. Use batch.size=131072, linger.ms=0 on a, \
             and batch.size=524288, linger.ms=0 on <b>. With rate=100000, <b> falls behind. With \
             acks=0, <b> is faster.",
            "With acks=all, no fsync, 1 replica (rate=10000), the difference is within the noise: \
             ack p50 and p99 are 100 \u{b5}s and 300 \u{b5}s on a, against 110 \u{b5}s and 330 \
             \u{b5}s on <b>. Use batch.size=131072, linger.ms=0 on both.",
        ]
    );
    let runs = [run];
    let page = render_html(&runs);
    for text in [&page, &render_markdown(&runs), &render_summary(&runs[0])] {
        for part in ["2\u{d7} (1.64\u{2013}2.44)", "acks=0, end-to-end", "With no fsync, 1 replica"]
        {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
    assert_eq!(page.matches("aria-label=\"Latency against throughput").count(), 2);
    assert!(page.contains(">falls behind<") && !page.contains("NaN"));
}

#[test]
fn no_side_loses_with_settings_that_are_not_its_best() {
    // Without linger, `a` has its lowest p50 and its worst p99. With it, one repetition is slow.
    let run = |b_us: f64| {
        let mut run = fair(&["a", "b"], |side, _| Some(if side == "a" { 100.0 } else { 900.0 }));
        for point in &mut run.targets {
            let (p50, p99s) = match (&point.name[..1], &point.name[point.name.len() - 2..]) {
                ("a", "=0") => (600.0, [17e3; 3]),
                ("a", "=5") => (3e3, [6e3, 6e3, 99e3]),
                ("b", "=5") => (b_us, [7e3; 3]),
                _ => (9e3, [25e3; 3]),
            };
            for (it, p99) in point.repetitions.iter_mut().zip(p99s) {
                (it.ack_p50_us, it.ack_p99_us) = (Some(p50), Some(p99));
            }
        }
        answer(&run).remove(0)
    };
    let line = run(4e3);
    assert!(line.contains("a is faster at p50: ack p50 and p99 are 3 ms and 6 ms on a"), "{line}");
    assert!(line.contains("linger.ms=0, a has a lower p50, 600 \u{b5}s, at a p99 of 17 ms"));
    assert!(run(2e3).contains("(rate=10000), the settings decide: "), "{}", run(2e3));
}

#[test]
fn a_side_that_keeps_up_with_no_settings_loses_without_a_ratio() {
    let run = fair(&["a", "b"], |side, _| (side == "b").then_some(500.0));
    assert!(answer(&run)[0].contains("), b alone keeps up: ack p50"), "{:?}", answer(&run));
    assert!(!render_summary(&run).contains('\u{d7}'));
    let mut starved = run;
    starved.targets.iter_mut().for_each(|it| it.behind = it.behind.and(Some(Behind::Clients)));
    assert!(answer(&starved)[0].contains("a side has no result"), "the brokers are not to blame");
}

#[test]
fn nothing_wins_without_repetitions_or_with_a_hidden_guarantee() {
    let run = || fair(&["a", "b"], |side, _| Some(if side == "a" { 100.0 } else { 900.0 }));
    let (mut once, mut hidden) = (run(), run());
    once.targets.iter_mut().for_each(|it| it.repetitions.truncate(1));
    hidden.targets.iter_mut().step_by(2).for_each(|it| drop(it.topic.remove("flush.messages")));
    assert!(answer(&once)[0].contains("the noise is unknown"));
    assert!(answer(&hidden)[0].starts_with("The guarantees are not known to be equal"));
    assert!([once, hidden].iter().all(|it| !render_summary(it).contains("is faster")));
}

#[test]
fn one_side_has_an_answer_for_each_guarantee() {
    let lines = answer(&fair(&["a"], |_, load| {
        Some(if load.durability == Durability::Flushed { 1e3 } else { 100.0 })
    }));
    assert_eq!(lines.len(), 6, "{lines:?}");
    assert_eq!(
        lines[0],
        "With acks=all, fsync, 1 replica (rate=10000), the ack p99 is 3 ms with the best settings, \
         batch.size=131072, linger.ms=0."
    );
}
