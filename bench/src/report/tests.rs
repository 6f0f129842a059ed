//! The outputs of an exploration, and the sentence about the host.

use super::*;
use crate::{
    advice::tests::{explored, plausible},
    result::{
        Bottleneck, Capacity, FaultResult, Gap, HostFigures, Latency, Preference, Repetition,
        RunResult, Second, TargetResult,
    },
};

#[test]
fn every_output_of_an_exploration_has_its_answer_and_keeps_names_text() {
    let run = explored(27.0, Preference::Cpu, plausible);
    let runs = [RunResult::from_json(&run.to_json()).expect("our own format")];
    let (page, markdown) = (render_html(&runs), render_markdown(&runs));
    for text in [&page, &markdown, &render_summary(&runs[0])] {
        let text = text.replace('\u{a0}', " ");
        assert!(text.contains("batch.size=65536, linger.ms=5, compression.type=none"), "{text}");
        assert!(text.contains("p99 is 3 ms against 1 ms (2 ms more). Both had 3"), "{text}");
        assert!(text.contains("From 0 to 20 ms, p99 goes from 3 ms to 23 ms"), "{text}");
    }
    assert!(
        !page.contains("<two>") && !page.contains("NaN") && markdown.contains("On \\<two\\> with")
    );
    let charts = render_charts(&runs);
    let count = |part: &str| charts.iter().filter(|it| it.0.contains(part)).count();
    assert_eq!([count("latency-by-batch-size-and-linger"), count("maximum-records-s-by")], [4, 4]);
    assert_eq!(page.matches("Save as SVG").count(), charts.len());
    assert!(charts.iter().all(|it| it.1.starts_with("<svg xmlns=") && !it.1.contains("<two>")));
    assert!(
        render_csv(&runs).contains(",target,phase,acks,linger.ms,batch.size,compression.type,")
    );
}

#[test]
fn the_large_figures_of_an_exploration_are_the_reason_for_its_advice() {
    let large_figures = |limit_ms, prefer| -> Vec<String> {
        let page = render_html(&[explored(limit_ms, prefer, plausible)]).replace('\u{a0}', " ");
        let figures = page.split(r#"class="large">"#).skip(1).take(2);
        figures.filter_map(|it| Some(it.split_once('<')?.0.to_owned())).collect()
    };
    assert_eq!(large_figures(27.0, Preference::Cpu), ["11.7 µs", "16.7 µs"]);
    assert_eq!(large_figures(27.0, Preference::Latency), ["3 ms", "8 ms"]);
    // The present settings miss this limit.
    assert_eq!(large_figures(6.0, Preference::Cpu), ["3 ms", "8 ms"]);
}

#[test]
fn the_host_is_blamed_only_for_a_tail_that_its_stalls_reach() {
    let blame = |stall_p99_us| {
        crate::conclusion::host_blame(&TargetResult {
            ack_latency_us: Latency { p50: Some(1e3), p99: Some(9e3), ..Latency::default() },
            host: Some(HostFigures { stall_p99_us, ..HostFigures::default() }),
            ..TargetResult::default()
        })
    };
    assert!(blame(6e3).is_some_and(|it| it.starts_with("stalls of the host explain the tail")));
    assert_eq!([blame(3e3), blame(0.0)], [None, None]);
}

#[test]
fn a_session_timeout_and_full_cpus_are_named_beside_a_long_gap() {
    let outputs = |length_us, load| {
        let longest_gap = Some(Gap { length_us, ..Gap::default() });
        let target = TargetResult {
            name: "kafka-3".to_owned(),
            valid: true,
            broker: [("broker.session.timeout.ms".to_owned(), "9000".to_owned())].into(),
            faults: vec![FaultResult { longest_gap, ..FaultResult::default() }],
            seconds: vec![Second { core_loads: vec![load], ..Second::default() }; 3],
            ..TargetResult::default()
        };
        let run = RunResult { valid: true, targets: vec![target], ..RunResult::default() };
        let texts = [render_summary(&run), render_html(&[run])];
        texts.map(|it| [it.contains("broker.session.timeout.ms of 9"), it.contains("97 % busy")])
    };
    assert_eq!([outputs(11e6, 0.97), outputs(172e3, 0.3)], [[[true; 2]; 2], [[false; 2]; 2]]);
}

#[test]
fn the_disk_is_reported_only_if_it_was_seen() {
    let outputs = |capacity: Capacity| {
        let target = TargetResult { valid: true, capacity: Some(capacity), ..Default::default() };
        let run = RunResult { valid: true, targets: vec![target], ..RunResult::default() };
        let runs = [RunResult::from_json(&run.to_json()).expect("our own format")];
        [render_summary(&runs[0]), render_markdown(&runs), render_html(&runs)]
    };
    let released = r#"{"bottleneck": "neither", "client_busy_share": 0.3, "broker_cpu_cores": 0.5,
        "broker_core_load": 0.6, "consumed_records_per_s": null}"#;
    let unseen: Capacity = serde_json::from_str(released).expect("the new fields are optional");
    assert_eq!(unseen.bottleneck, Bottleneck::Neither);
    for text in outputs(unseen) {
        assert!(text.contains("neither") && !text.contains("bytes per byte"), "{text}");
    }
    let [summary, markdown, page] = outputs(Capacity {
        disk_bytes_per_acknowledged_byte: Some(2.125_1),
        disk_busy_share: Some(0.97),
        disk_is_bottleneck: Some(true),
        ..unseen
    });
    assert!(summary.contains("2.13 disk bytes per byte"), "{summary}");
    assert!(summary.contains("(limited by the disk)"), "{summary}");
    assert!(markdown.contains("| 2.13 | disk |"), "{markdown}");
    for part in ["Disk bytes per byte", ">2.13<", ">disk<", "disk 97\u{a0}% busy", "page cache"] {
        assert!(page.contains(part), "{part}");
    }
}

#[test]
fn every_report_for_people_flags_a_trend() {
    let repetition =
        |throughput_records_per_s| Repetition { throughput_records_per_s, ..Default::default() };
    let target = TargetResult {
        repetitions: [100.0, 120.0, 150.0].map(repetition).into(),
        ..Default::default()
    };
    let runs = [RunResult { targets: vec![target], ..Default::default() }];
    for text in [render_html(&runs), render_markdown(&runs), render_summary(&runs[0])] {
        assert!(text.contains("records/s rose from 100 to 150 over 3 repetitions"), "{text}");
    }
}
