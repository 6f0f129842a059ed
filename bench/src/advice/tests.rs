//! The exploration against a simulated broker whose best settings are known.

use super::*;
use crate::{
    result::{Latency, Preference, Repetition, RunResult, StoredBatches},
    scenario::Scenario,
};

/// The latency and the CPU time in microseconds of a load, given its phase and settings.
type Model = fn(Phase, &Scenario) -> (f64, f64);

/// The latency of a load that met a stall.
const STALL_US: f64 = 1.5e6;

/// Lingering adds its time and saves CPU, larger batches save a little, and zstd costs much.
pub(crate) fn plausible(_: Phase, load: &Scenario) -> (f64, f64) {
    let linger_ms = load.linger_ms as f64;
    let acks_us = if load.acks == "all" { 3_000.0 } else { 1_000.0 };
    let codec_us = if load.compression_type == "none" { 0.0 } else { 20.0 };
    let batch_us = if load.batch_size_bytes > 16_384 { 0.0 } else { 5.0 };
    (acks_us + linger_ms * 1e3, 5.0 + 40.0 / (1.0 + linger_ms) + codec_us + batch_us)
}

fn point(name: &str, phase: Phase, trial: &Trial, model: Model) -> TargetResult {
    let load = Scenario::default().at(&trial.settings).expect("valid settings");
    let (latency_us, cpu_us) = model(phase, &load);
    let repetition = |noise: f64| Repetition {
        judged_latency_us: Some(latency_us * noise),
        ack_p50_us: Some(latency_us * noise / 2.0),
        client_cpu_us_per_record: Some(cpu_us * noise),
        ..Repetition::default()
    };
    let stored_ratio = if load.compression_type == "none" { 1.0 } else { 0.3 };
    let p50 = Some(if latency_us == STALL_US { 1e3 } else { latency_us / 2.0 });
    let count = if phase == Phase::Continuous { 60_000 } else { 1_000 };
    let bytes = 3_000.0 * (1 + load.linger_ms) as f64 * stored_ratio;
    let point = TargetResult {
        name: name.to_owned(),
        valid: true,
        phase: Some(phase),
        throughput_records_per_s: 1e6 / cpu_us,
        ack_latency_us: Latency { count, p50, p99: Some(latency_us), ..Latency::default() },
        records_over_limit: Some(if latency_us >= STALL_US { count } else { 0 }),
        topic: [("replication.factor".to_owned(), "3".to_owned())].into(),
        client: [("acks".to_owned(), load.acks)].into(),
        repetitions: [0.99, 1.0, 1.01].map(repetition).into(),
        stored_batches: Some(StoredBatches { stored_ratio, bytes, ..StoredBatches::default() }),
        ..TargetResult::default()
    };
    point.at_point(&trial.settings)
}

/// An exploration of two targets that both behave as `model` says.
pub(crate) fn explored(max_latency_ms: f64, prefer: Preference, model: Model) -> RunResult {
    let vary =
        ["acks=1,all", "batch.size=16k,64k", "linger.ms=0,5,20", "compression.type=none,zstd"];
    let scenario = Scenario { vary: vary.map(str::to_owned).into(), ..Scenario::default() };
    let question = Question { max_latency_ms, percentile: 99.0, prefer, ..Question::default() };
    let (names, mut targets) = (["one", "<two>"], Vec::new());
    let mut measure = |phase, trials: &[Trial], points: &mut Vec<TargetResult>| {
        points.extend(trials.iter().map(|it| point(names[it.target], phase, it, model)));
        Ok(())
    };
    let axes = scenario.axes().expect("producer settings");
    let (present, may_keep) = scenario.present(&axes);
    let search = Search { axes, question, present, may_keep, batch_sizes: vec![16_384, 65_536] };
    let (advice, outcome) = explore(&search, &names, &mut targets, &mut measure);
    assert_eq!(outcome, Ok(()));
    let mut run = RunResult { valid: true, targets, advice: Some(advice), ..RunResult::default() };
    write_properties(&mut run, &scenario, None);
    run
}

fn best(run: &RunResult) -> &[Recommendation] {
    &run.advice.as_ref().expect("it was explored").recommendations
}

fn missed(run: &RunResult) -> String {
    crate::conclusion::Conclusion::of(run).failure().map(|it| it.1).unwrap_or_default()
}

#[test]
fn the_cheapest_settings_with_room_under_the_limit_win_for_each_acks() {
    let run = explored(27.0, Preference::Cpu, plausible);
    let found: Vec<_> = best(&run).iter().map(|it| it.settings[..3].join(" ")).collect();
    let each = ["acks=all batch.size=65536 linger.ms=5", "acks=1 batch.size=65536 linger.ms=20"];
    assert_eq!(found, [each, each].concat());
    let proofs =
        [0, 1].map(|at| &best(&run)[at]).map(|it| (run.targets[it.point].phase, it.confirmed));
    assert_eq!(proofs, [(Some(Phase::Continuous), true), (Some(Phase::Confirmation), false)]);
    assert!(!best(&run)[1].properties.contains("keeps"));
    assert!(best(&run)[0].properties.ends_with("linger.ms=5\ncompression.type=none\n"));
    assert!(missed(&run).is_empty());
}

#[test]
fn a_preference_for_bytes_carries_the_codec_to_every_acks() {
    let run = explored(50.0, Preference::Bytes, plausible);
    assert!(best(&run).iter().all(|it| it.settings[CODEC] == "compression.type=zstd"));
}

#[test]
fn equal_costs_are_a_tie_that_latency_decides() {
    let run = explored(50.0, Preference::Cpu, |_, it| {
        (9_000.0 - it.batch_size_bytes as f64 / 100.0, if it.linger_ms == 20 { 7.0 } else { 9.0 })
    });
    let best = &best(&run)[1];
    assert_eq!((best.ties.len(), &*best.settings[BATCH]), (1, "batch.size=65536"));
    assert!(best.properties.contains("# A tie: batch.size="));
}

#[test]
fn the_present_settings_stay_if_others_gain_little() {
    let run = explored(50.0, Preference::Cpu, |_, it| (9e3, 100.0 - it.linger_ms as f64 / 2.0));
    assert!(best(&run).iter().all(Recommendation::is_present));
    assert!(crate::report::render_summary(&run).contains("keep your batching, batch.size=16384"));
}

#[test]
fn the_present_settings_stay_if_the_real_client_fails_with_the_winner() {
    let run = explored(50.0, Preference::Cpu, |phase, load| match phase {
        Phase::Continuous if load.linger_ms == 20 => (11e6, 1.0),
        _ => plausible(phase, load),
    });
    assert!(best(&run)[0].is_present() && best(&run)[0].confirmed);
}

#[test]
fn a_batch_size_that_does_not_fill_is_not_recommended() {
    let run = explored(50.0, Preference::Latency, |phase, load| {
        (plausible(phase, load).0 - load.batch_size_bytes as f64 / 100.0, 1.0)
    });
    assert_eq!(best(&run)[0].settings[BATCH..CODEC], ["batch.size=16384", "linger.ms=0"]);
}

#[test]
fn an_earlier_stall_counts_but_slow_settings_do_not() {
    let run = explored(600.0, Preference::Cpu, |phase, load| match phase {
        Phase::Effect if load.linger_ms < 20 => (STALL_US, 50.0),
        _ => plausible(phase, load),
    });
    assert!(missed(&run).contains("other loads stalled") && !best(&run)[0].confirmed);
    let run = explored(600.0, Preference::Cpu, |phase, load| match load.linger_ms {
        0 => (STALL_US, 50.0),
        _ => plausible(phase, load),
    });
    assert!(best(&run)[0].confirmed);
}

#[test]
fn a_stall_in_one_continuous_run_counts_against_the_next() {
    let run = explored(600.0, Preference::Cpu, |phase, load| match phase {
        Phase::Continuous if load.linger_ms == 20 => (STALL_US, 1.0),
        _ => plausible(phase, load),
    });
    assert!(missed(&run).contains("other loads stalled"));
}

#[test]
fn a_lucky_screening_is_not_recommended() {
    let run = explored(50.0, Preference::Cpu, |phase, load| match plausible(phase, load) {
        (_, cpu_us)
            if matches!(phase, Phase::Confirmation | Phase::Continuous) && load.linger_ms > 0 =>
        {
            (60_000.0, cpu_us)
        }
        usual => usual,
    });
    assert!(best(&run).iter().all(|it| it.fit == Fit::Meets && it.settings[2] == "linger.ms=0"));
}

#[test]
fn a_limit_that_nothing_keeps_is_missed_by_the_fastest_settings() {
    let run = explored(2.0, Preference::Cpu, plausible);
    assert_eq!((best(&run)[0].fit, best(&run)[1].fit), (Fit::Misses, Fit::Meets));
    assert!(
        best(&run)[0].properties.contains("MISSES") && best(&run)[0].settings[2] == "linger.ms=0"
    );
    assert_eq!(missed(&run).matches("no settings with").count(), 2);
}

#[test]
fn what_a_level_can_lose_follows_the_topic() {
    let says = |acks, values: [&str; 3]| {
        let names = ["replication.factor", "min.insync.replicas", "flush.messages"];
        properties::can_lose(
            acks,
            &names.into_iter().zip(values).map(|it| (it.0.into(), it.1.into())).collect(),
        )
    };
    assert!(says("all", ["3", "2", "1"]).contains("at least 2 of 3 replicas"));
    assert!(says("all", ["3", "1", "1"]).contains("the leader alone acknowledges"));
    assert!(says("1", ["3", "2", "1"]).contains("change of leader"));
    assert!(says("all", ["1", "2", "9"]).ends_with("a power cut loses the newest."));
}
