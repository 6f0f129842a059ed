use super::*;
use crate::{
    payload::Stamp,
    recording::Way,
    report,
    result::{FaultDelivery, RunResult, TargetResult},
    run::{clients::consumers::Read, figures::summary, measurement::Measurement},
    scenario::Scenario,
};

const MS: Duration = Duration::from_millis(1);

/// 1,000 records/s for 10 s, so that a record's sequence is its due time in ms.
fn scenario() -> Scenario {
    let faults = ["kill 1 at 2s for 1s", "pause 2 at 8s for 1s"];
    let faults = faults.map(|text| text.parse().expect("a fault")).into();
    Scenario { warmup_s: 1, duration_s: 9, keys: 10, faults, ..Scenario::default() }
}

/// A load in which the kill stops one of two partitions for 700 ms. The records in `late` are
/// handed over 20 ms late, and the consumer gets those in `delivered`.
fn load(late: std::ops::Range<u32>, delivered: impl Iterator<Item = u32>) -> Measurement {
    let scenario = scenario();
    let mut load = Measurement { arrivals: scenario.timetable().ok(), ..Measurement::default() };
    let stamp = |at: u32| Stamp { producer: 0, sequence: at.into(), due: MS * at };
    for at in 0..10_000 {
        let (due, partition) = (MS * at, i32::from(at % 2 == 1));
        let handed = if late.contains(&at) { due + MS * 20 } else { due };
        let is_stalled = partition == 0 && (2_000..2_700).contains(&at);
        let acknowledged = if is_stalled { MS * 2_700 } else { handed + MS };
        let way = Way { due, handed, acknowledged, ..Way::default() };
        load.acks.take(stamp(at), &way, 1, at >= 1_000);
        load.handed.note(stamp(at), handed, at >= 1_000);
        if at >= 1_000 {
            load.handed.note_for_faults(&way, Some((0, partition)), false);
        }
    }
    let mut read = Read::default();
    for at in delivered {
        read.received.take(0, stamp(at), at >= 1_000);
    }
    load.read = vec![read];
    let event = |(node, fault): (usize, &Fault)| Event {
        fault: *fault,
        kind: FaultKind::ALL[node],
        node,
        was_controller: None,
        partitions_led: 1,
        began: fault.at,
        ended: Some(fault.at + fault.length),
        handed_back: None,
        recovered: Some(fault.at + fault.length),
    };
    load.faults.events = scenario.faults.iter().enumerate().map(event).collect();
    load
}

fn result(load: Measurement) -> TargetResult {
    summary::target("t", &scenario(), &[load])
}

fn run(target: TargetResult) -> RunResult {
    RunResult { valid: target.valid, targets: vec![target], ..RunResult::default() }
}

#[test]
fn each_fault_has_its_own_gap_and_its_share_of_the_records() {
    let result = result(load(0..0, 0..10_000));
    assert_eq!(result.invalid_reason, None);
    let [kill, pause] = &result.faults[..] else { panic!("{:?}", result.faults) };
    let gaps = [kill, pause].map(|it| it.longest_gap.map(|gap| gap.length_us.round()));
    assert_eq!(gaps, [Some(700_000.0), Some(1_000.0)]);
    assert_eq!([kill, pause].map(|it| it.delivery.acknowledged), [4_500, 4_500]);
    let page = report::render_html(&[run(result)]);
    assert!(page.contains("No record was lost") && page.contains("700\u{a0}ms"));
    assert!(!page.contains("NaN"));
}

#[test]
fn a_longer_gap_at_the_hand_back_is_not_blamed_on_the_kill() {
    let with_hand_back = || {
        let mut load = load(0..0, 0..10_000);
        load.faults.events[0].handed_back = Some(MS * 3_000);
        // Its record was in flight when the election was requested.
        load.handed.gaps.note((1, 0), MS * 2_990, MS * 3_890);
        load
    };
    let result = summary::target("t", &scenario(), &[with_hand_back(), with_hand_back()]);
    let gaps = [0, 1, 2, 3].map(|at| result.faults[at].hand_back_gap_us.map(f64::round));
    assert_eq!(gaps, [Some(900_000.0), None, Some(900_000.0), None]);
    assert_eq!(result.faults[0].longest_gap.map(|gap| gap.length_us.round()), Some(700_000.0));
    let runs = [RunResult::from_json(&run(result).to_json()).expect("our own format")];
    let page = report::render_html(&runs);
    let (kill, hand_back) = page.split_once("Handing leadership back").expect("its own sentence");
    assert!(kill.contains(">700\u{a0}ms</b>") && hand_back.contains(">900\u{a0}ms</b>"));
    assert!(!page.contains("scraped from Prometheus"));
    assert!(report::render_summary(&runs[0]).contains("0 failed; 900 ms at the hand-back"));
}

#[test]
fn a_record_lost_just_before_a_kill_is_reported_for_that_kill() {
    let delivered = (0..10_000).filter(|at| ![1_999, 8_100].contains(at)).chain([8_100, 8_200]);
    let result = result(load(0..0, delivered));
    let none = FaultDelivery { acknowledged: 4_500, ..FaultDelivery::default() };
    assert_eq!(result.faults[0].delivery, FaultDelivery { lost: 1, ..none });
    assert_eq!(result.faults[1].delivery, FaultDelivery { duplicated: 1, reordered: 1, ..none });
    assert!(result.invalid_reason.as_ref().is_some_and(|it| it.contains("count as lost")));
    let runs = [run(result)];
    let line =
        "t: kill node 1 at 2.0 s: 700 ms without acknowledgements; 4,500 acknowledged, 1 lost";
    assert!(
        report::render_summary(&runs[0]).contains(line),
        "{}",
        report::render_summary(&runs[0])
    );
    assert!(report::render_csv(&runs).contains(",1,kill,1,2,3,700000,4500,1,0,0,0,"));
    let page = report::render_html(&runs);
    assert!(page.contains("<td class=\"bad\">1</td>") && !page.contains("No record was lost"));
}

#[test]
fn late_records_make_a_load_invalid_only_outside_its_faults() {
    let during = result(load(2_100..3_400, 0..10_000));
    assert_eq!((during.invalid_reason, during.faults[0].delivery.late), (None, 1_300));
    let reason = result(load(5_000..5_100, 0..10_000)).invalid_reason.expect("100 of 6,000");
    assert!(reason.starts_with("the requested rate was not sustained: 1.7 %"), "{reason}");
}

#[test]
fn a_fault_that_fails_or_outlasts_the_load_makes_it_invalid() {
    let mut slow = load(0..0, 0..10_000);
    slow.faults.events[1].ended = Some(MS * 11_500);
    assert!(result(slow).invalid_reason.is_some_and(|it| it.contains("lasted until 12 s")));
    let mut failed = load(0..0, 0..10_000);
    failed.faults.failure = Some("node 2 exited".to_owned());
    assert_eq!(result(failed).invalid_reason.as_deref(), Some("node 2 exited"));
}
