use super::*;
use crate::{
    compare::Comparison,
    payload::Stamp,
    recording::Way,
    report,
    result::RunResult,
    run::{figures::summary, measurement::Measurement},
};

const MS: Duration = Duration::from_millis(1);

fn entries(text: &str) -> Vec<Fault> {
    text.split(',').map(|it| it.parse().expect("an event")).collect()
}

/// 20 s of 1,000 records/s, with a bulk load from 4 to 6 s and a retention that had to `stop`. The
/// records in `slow_s` are sent late and take 100 ms, and the others take 1 ms.
fn run(slow_s: Range<u32>, rate: f64, stop: Stop, limits: &str) -> RunResult {
    let faults = entries("bulk-load at 4s for 2s,retention at 15s");
    let limit = limits.split_whitespace().map(str::to_owned).collect();
    let scenario = Scenario { warmup_s: 0, duration_s: 20, faults, limit, ..Scenario::default() };
    let mut load = Measurement::default();
    for at in 0..20_000 {
        let stamp = Stamp { producer: 0, sequence: at.into(), due: MS * at };
        let handed = stamp.due + MS * if slow_s.contains(&(at / 1_000)) { 99 } else { 0 };
        let way = Way { due: stamp.due, handed, acknowledged: handed + MS, ..Way::default() };
        load.acks.take(stamp, &way, 1, true);
        load.handed.note(stamp, handed, true);
        load.handed.note_for_faults(&way, None, false);
    }
    let outcome = Ok(Work { amount: 1, rate_per_s: Some(rate), text: "wrote".to_owned() });
    load.events = vec![
        Occurrence { entry: scenario.faults[0], span: Some(MS * 4_000..MS * 6_000), outcome },
        Occurrence { entry: scenario.faults[1], span: None, outcome: Err(stop) },
    ];
    let target = summary::target("t", &scenario, &[load]);
    RunResult { valid: target.valid, targets: vec![target], ..RunResult::default() }
}

fn skipped() -> Stop {
    Stop::Skipped("<b>|\x1b".to_owned())
}

#[test]
fn only_events_whose_scheduled_times_overlap_run_together() {
    let entries = entries(
        "replay at 0s for 9s,kill 1 at 2s for 1s,retention at 8s,\
         compaction at 9s,segment-roll at 9s,topic-churn at 10s",
    );
    let groups = schedule::groups(&entries).into_iter().map(|it| it.0);
    assert_eq!(Vec::from_iter(groups), [0..3, 3..5, 5..6]);
}

#[test]
fn an_event_counts_until_the_load_has_recovered() {
    let kept = "calm.max=2ms bulk-load.p50=101ms bulk-load.recovery=3s bulk-load.rate=1MB/s";
    let missed = "bulk-load.p50=99ms bulk-load.recovery<3s bulk-load.rate=2MB/s retention.max=9s";
    let result = run(5..9, 1e6, skipped(), &format!("{kept} {missed}"));
    assert_eq!(result.targets[0].invalid_reason, None);
    let holds = Vec::from_iter(result.targets[0].limits.iter().map(|it| it.holds));
    assert_eq!(holds, [[true; 4], [false; 4]].concat());
    let runs = [RunResult::from_json(&result.to_json()).expect("our own format")];
    let page = report::render_html(&runs);
    assert!(page.contains("skipped: &lt;b&gt;") && !page.contains("NaN"));
    assert!(report::render_markdown(&runs).contains("skipped: \\<b\\>\\|"));
    assert!(!report::render_summary(&runs[0]).contains('\x1b'));
}

#[test]
fn a_failed_event_or_a_late_calm_period_makes_the_load_invalid() {
    let reason = |mut it: RunResult| it.targets[0].invalid_reason.take().unwrap_or_default();
    assert!(reason(run(12..13, 1e6, skipped(), "")).contains("not sustained"));
    let failed = run(4..6, 1e6, Stop::Failed("why".to_owned()), "");
    assert_eq!(failed.targets[0].events[1].recovery_s, Some(0.0));
    assert!(reason(failed).ends_with("at 15s\" failed: why"));
}

#[test]
fn starving_an_event_is_a_regression() {
    let (before, after) = (run(4..6, 9e6, skipped(), ""), run(0..0, 1e6, skipped(), ""));
    let comparison = Comparison::between(&before, &after, 0.1).expect("both are valid");
    assert_eq!(Vec::from_iter(comparison.worse().map(|it| it.figure)), ["bulk-load rate"]);
}
