use super::*;
use crate::result::{Delivery, FaultResult, Gap, Latency, Manifest, Repetition};

/// A run of one target with this p99 in each repetition.
fn run(p99s_us: &[f64]) -> RunResult {
    let repetition = |us: &f64| Repetition {
        throughput_records_per_s: 1_000.0,
        ack_p99_us: Some(*us),
        ..Repetition::default()
    };
    let target = TargetResult {
        name: "millrace".to_owned(),
        valid: true,
        durability: "flushed".to_owned(),
        throughput_records_per_s: 1_000.0,
        ack_latency_us: Latency { p99: p99s_us.first().copied(), ..Latency::default() },
        repetitions: p99s_us.iter().map(repetition).collect(),
        ..TargetResult::default()
    };
    let manifest = Manifest { scenario_toml: "rate = 1000\n".to_owned(), ..Manifest::default() };
    RunResult {
        valid: true,
        scenario: "small".to_owned(),
        manifest,
        targets: vec![target],
        ..RunResult::default()
    }
}

fn p99_verdict(before: &[f64], after: &[f64]) -> Verdict {
    let comparison = Comparison::between(&run(before), &run(after), 0.1).expect("of one scenario");
    comparison.changes.iter().find(|it| it.figure == "ack p99").expect("both have it").verdict
}

#[test]
fn a_change_counts_only_beyond_the_threshold_and_beyond_noise() {
    let steady = [100.0, 101.0, 99.0, 102.0, 98.0];
    let slower = steady.map(|us| us * 1.3);
    assert_eq!(p99_verdict(&steady, &slower), Verdict::Worse);
    assert_eq!(p99_verdict(&slower, &steady), Verdict::Better);
    assert_eq!(p99_verdict(&steady, &steady.map(|us| us * 1.08)), Verdict::Same);
    let noisy = [60.0, 240.0, 100.0, 50.0, 200.0];
    assert_eq!(p99_verdict(&noisy, &noisy.map(|us| us * 1.3)), Verdict::PerhapsNoise);
}

#[test]
fn one_repetition_is_judged_by_the_threshold_and_the_reader_is_told() {
    let comparison =
        Comparison::between(&run(&[100.0]), &run(&[120.0]), 0.1).expect("of one scenario");
    assert_eq!(comparison.worse().map(|it| it.figure).collect::<Vec<_>>(), ["ack p99"]);
    assert!(comparison.notes.iter().any(|it| it.contains("may be noise")), "{comparison}");
}

#[test]
fn less_throughput_is_worse() {
    let (earlier, mut later) = (run(&[100.0]), run(&[100.0]));
    later.targets[0].throughput_records_per_s = 800.0;
    let comparison = Comparison::between(&earlier, &later, 0.1).expect("of one scenario");
    assert_eq!(comparison.worse().map(|it| it.figure).collect::<Vec<_>>(), ["records/s"]);
}

#[test]
fn what_says_nothing_about_the_other_is_refused() {
    let good = run(&[100.0]);
    let mut other_scenario = good.clone();
    other_scenario.scenario = "large".to_owned();
    let mut invalid = good.clone();
    invalid.targets[0].valid = false;
    invalid.targets[0].invalid_reason = Some("the requested rate was not sustained".to_owned());
    let mut others = good.clone();
    others.targets[0].name = "kafka".to_owned();
    others.targets.push(TargetResult { name: "other".to_owned(), ..others.targets[0].clone() });
    for (later, reason) in [
        (&other_scenario, "the scenarios differ: small and large"),
        (&invalid, "millrace in the second run is invalid: the requested rate was not sustained"),
        (&others, "the runs have no target in common"),
    ] {
        assert_eq!(Comparison::between(&good, later, 0.1).expect_err("no comparison"), reason);
    }
}

#[test]
fn a_reworded_description_is_not_reported_as_a_changed_setting() {
    let (mut earlier, mut later) = (run(&[100.0; 3]), run(&[100.0; 3]));
    earlier.manifest.scenario_toml += "description = \"Old words.\"\n";
    later.manifest.scenario_toml += "description = \"New words.\"\n";
    let comparison = Comparison::between(&earlier, &later, 0.1).expect("of one scenario");
    assert_eq!(other_settings(&earlier, &later), Vec::<String>::new(), "{comparison}");
}

#[test]
fn a_key_that_an_older_result_lacks_counts_as_its_default() {
    let (earlier, mut later) = (run(&[100.0]), run(&[100.0]));
    later.manifest.scenario_toml += "topics = 1\nheader = []\nkey_skew = 1.0\n";
    assert_eq!(other_settings(&earlier, &later), ["only in the second run: key_skew = 1.0"]);
}

#[test]
fn other_settings_and_another_durability_are_told() {
    let (earlier, mut later) = (run(&[100.0]), run(&[100.0]));
    later.manifest.scenario_toml = "rate = 2000\n".to_owned();
    later.targets[0].durability = "in memory".to_owned();
    let comparison = Comparison::between(&earlier, &later, 0.1).expect("of one scenario");
    assert_eq!(
        comparison.notes[..3],
        [
            "only in the first run: rate = 1000",
            "only in the second run: rate = 2000",
            "millrace: the durability changed from flushed to in memory",
        ]
    );
}

#[test]
fn delivery_fault_gaps_and_commits_are_compared() {
    let with = |duplicated, us: f64| {
        let mut run = run(&[100.0]);
        let (target, longest_gap) =
            (&mut run.targets[0], Some(Gap { length_us: us, ..Gap::default() }));
        target.delivery = Delivery { sent: 1_000, duplicated, reordered: 5, ..Delivery::default() };
        target.faults = vec![FaultResult { longest_gap, ..FaultResult::default() }];
        target.commit_latency_us = Some(Latency { p99: Some(us), ..Latency::default() });
        run
    };
    let comparison =
        Comparison::between(&with(0, 10.0), &with(1, 20.0), 0.1).expect("of one scenario");
    let worse: Vec<_> =
        comparison.worse().map(|it| format!("{} {}", it.figure, it.percent())).collect();
    assert_eq!(worse, ["commit p99 +100 %", "gap after a kill +100 %", "duplicated new"]);
}

#[test]
fn a_target_that_falls_behind_only_in_the_later_run_has_regressed() {
    let (good, mut behind) = (run(&[100.0]), run(&[100.0]));
    let target = &mut behind.targets[0];
    (target.valid, target.behind) = (false, Some(Behind::Brokers));
    target.throughput_records_per_s = 400.0;
    let comparison = Comparison::between(&good, &behind, 0.1).expect("of one scenario");
    assert_eq!(Vec::from_iter(comparison.worse().map(Change::percent)), ["-60 %"]);
}
