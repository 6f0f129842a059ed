//! Conclusions of random results of every kind, and of the results that releases have stored.

use std::{fs, path::Path};

use super::*;
use crate::{
    compare::Comparison,
    random::Random,
    report::{render_csv, render_html, render_junit, render_markdown, render_summary},
    result::{
        CALM, Capacity, DRIVER_BOUND, Delivery, EventFigures, EventStatus, FaultResult, Gap,
        Latency, LimitCheck, RateFigures, Repetition,
    },
};

/// The time until the socket with `acks=0`, which no other figure has.
const SOCKET_US: f64 = 777.0;

const END_TO_END_NOTE: &str = "the end-to-end bottleneck was the driver, not the broker";

const LIMIT_US: f64 = 50_000.0;

/// Each kind that measures given loads, and the scenario that asks for it.
const KINDS: [(Kind, &str); 11] = [
    (Kind::Latency, ""),
    (Kind::Throughput, "mode = 'saturate'"),
    (Kind::Sustainable, "mode = 'sustainable'"),
    (Kind::Queue, "consumer_property = ['group.protocol=share']"),
    (Kind::Transactions, ""),
    (Kind::Sweep, ""),
    (Kind::Faults, ""),
    (Kind::Events, ""),
    (Kind::Backlog, ""),
    (Kind::Capacity, ""),
    (Kind::Application, ""),
];

fn latency(us: f64, has_p99: bool) -> Latency {
    let (some, count) = (Some(us), if has_p99 { 5_000 } else { 50 });
    Latency { count, p50: some, p99: some.filter(|_| has_p99), max: some, ..Latency::default() }
}

/// Its flags and its limit are drawn apart from its figures, so they may contradict them.
fn target(name: &str, kind: Kind, random: &mut Random) -> TargetResult {
    let has_acks = kind == Kind::Capacity || random.chance(60);
    let ack_us = if has_acks { random.pick(&[2e3, 9e4]) } else { SOCKET_US };
    let (end_to_end_us, has_p99) = (random.pick(&[3e3, 2e6]), random.chance(80));
    let [lost, duplicated, reordered, failed] =
        [(); 4].map(|()| if random.chance(6) { random.between(2, 300) } else { 0 });
    let (valid, holds) = (random.chance(90), ack_us <= LIMIT_US);
    let limit = LimitCheck { limit: "max=50ms".to_owned(), holds, ..LimitCheck::default() };
    let mut target = TargetResult {
        name: name.to_owned(),
        valid,
        invalid_reason: (!valid).then(|| "it was <late>".to_owned()),
        client: [("acks".to_owned(), if has_acks { "all" } else { "0" }.to_owned())].into(),
        topic: [
            ("replication.factor", "1"),
            ("flush.messages", random.pick(&["1", "1", "1", "9", ""])),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into(),
        throughput_records_per_s: random.pick(&[1e3, 4e4]),
        ack_latency_us: latency(ack_us, has_p99),
        service_latency_us: latency(ack_us, has_p99),
        end_to_end_latency_us: random.chance(80).then(|| latency(end_to_end_us, has_p99)),
        delivery: Delivery { lost, duplicated, reordered, failed, ..Delivery::default() },
        unread_records: u64::from(random.chance(10)),
        limits: random.chance(50).then_some(limit).into_iter().collect(),
        note: random.pick(&["", DRIVER_BOUND, END_TO_END_NOTE]).to_owned(),
        ..TargetResult::default()
    };
    let event = |name: &str, status| EventFigures {
        name: name.to_owned(),
        status,
        ack_max_us: Some(ack_us),
        end_to_end_max_us: Some(end_to_end_us),
        ..EventFigures::default()
    };
    match kind {
        Kind::Transactions => target.commits_per_s = Some(40.0),
        Kind::Sweep => return target.at_point(&["linger.ms=5".to_owned()]),
        Kind::Faults => {
            let longest_gap = Some(Gap { length_us: ack_us, ..Gap::default() });
            target.faults.push(FaultResult { longest_gap, ..FaultResult::default() });
        }
        Kind::Events => {
            let status = if random.chance(20) { EventStatus::Failed } else { EventStatus::Done };
            target.events = vec![event(CALM, EventStatus::Done), event("replay", status)];
        }
        Kind::Backlog => {
            let read = Repetition { backlog_read_bytes_per_s: Some(1e8), ..Repetition::default() };
            target.repetitions.push(read);
        }
        Kind::Capacity => target.capacity = Some(Capacity::default()),
        Kind::Application => {
            let keeps_up = random.pick(&[None, Some(true), Some(false)]);
            target.rates = vec![RateFigures { records_per_s: 9.0, keeps_up, ..Default::default() }];
        }
        _ => {}
    }
    target
}

fn each_run(check: impl Fn(&RunResult, &Conclusion)) {
    for seed in 0..600 {
        let mut random = Random::new(seed);
        let (kind, scenario) = random.pick(&KINDS);
        let names = &["one", "t*w<o>", "three"][..=random.below(3)];
        let targets = Vec::from_iter(names.iter().map(|it| target(it, kind, &mut random)));
        let reason = targets.iter().find_map(|it| it.invalid_reason.clone());
        let invalid_reason = reason.filter(|_| random.chance(80));
        let cut_short = random.chance(5).then(|| "a signal stopped it".to_owned());
        let valid = invalid_reason.is_none();
        let mut run = RunResult { valid, invalid_reason, cut_short, targets, ..Default::default() };
        scenario.clone_into(&mut run.manifest.scenario_toml);
        let conclusion = Conclusion::of(&run);
        assert_eq!(Kind::of(&run), kind, "seed {seed}");
        check(&run, &conclusion);
    }
}

/// What a reader sees of HTML or XML.
fn untagged(markup: &str) -> String {
    let text: String =
        markup.split('<').map(|it| it.split_once('>').map_or(it, |it| it.1)).collect();
    [("&lt;", "<"), ("&gt;", ">"), ("&#39;", "'"), ("&quot;", "\""), ("&amp;", "&")]
        .iter()
        .fold(text, |text, it| text.replace(it.0, it.1))
}

/// The terminal, Markdown, the page and JUnit, as plain text.
fn outputs(run: &RunResult) -> [String; 4] {
    let runs = std::slice::from_ref(run);
    let markdown = render_markdown(runs).replace("**", "").replace('\\', "");
    [render_summary(run), markdown, untagged(&render_html(runs)), untagged(&render_junit(runs))]
        .map(|it| it.replace('\u{a0}', " "))
}

fn assert_all_outputs_agree(run: &RunResult, conclusion: &Conclusion) {
    for text in outputs(run) {
        for line in conclusion.answer.iter().map(|it| it.to_string().replace('\u{a0}', " ")) {
            assert!(text.contains(&line), "{line}\nis not in\n{text}");
        }
        for caveat in conclusion.caveats.iter().filter(|it| it.weight == Weight::Warning).take(6) {
            assert!(text.contains(&caveat.text.replace('\u{a0}', " ")), "{caveat}\n{text}");
        }
    }
    let junit = render_junit(std::slice::from_ref(run));
    assert_eq!(junit.contains("<failure"), conclusion.failure().is_some(), "{junit}");
}

#[test]
fn all_outputs_have_the_same_conclusion() {
    each_run(assert_all_outputs_agree);
}

#[test]
fn no_run_passes_against_one_of_its_figures() {
    each_run(|run, conclusion| {
        let is_broken = |it: &TargetResult| {
            let has_failed = it.events.iter().any(|it| it.status == EventStatus::Failed);
            it.delivery.lost > 0 && (it.point.is_none() || it.client["acks"] != "0")
                || it.point.is_none() && (!it.valid || it.delivery.failed > 0 || has_failed)
        };
        let misses = |it: &TargetResult| {
            let acks = (it.client["acks"] != "0").then_some(&it.ack_latency_us);
            let latency = acks.or(it.end_to_end_latency_us.as_ref());
            !it.limits.is_empty() && latency.is_none_or(|it| it.max > Some(LIMIT_US))
        };
        let first = conclusion.answer[0].to_string();
        let status = conclusion.failure().map(|it| it.0);
        if run.cut_short.is_some() || !run.valid || run.targets.iter().any(is_broken) {
            assert!(matches!(status, Some(Status::CutShort | Status::Invalid)), "{run:?}");
            assert!(first.starts_with("This run "), "{first}");
        } else {
            assert_eq!(status, run.targets.iter().any(misses).then_some(Status::LimitMissed));
        }
    });
}

#[test]
fn the_answer_counts_each_bad_record_and_claims_nothing_for_an_invalid_target() {
    each_run(|run, conclusion| {
        let first = conclusion.answer[0].to_string();
        let all = Vec::from_iter(conclusion.answer.iter().map(Sentence::to_string)).concat();
        let parts = || conclusion.answer.iter().flat_map(|it| &it.parts);
        for target in &run.targets {
            let Delivery { lost, duplicated, reordered, failed, .. } = target.delivery;
            let counts = [lost, duplicated, reordered, failed].into_iter().zip(MISHAPS);
            for (count, name) in counts.filter(|it| it.0 > 0) {
                assert!(first.contains(&format!("{count} records {name}")), "{first}");
            }
            let is_clean = lost + duplicated + reordered + target.unread_records == 0;
            assert!(is_clean || !all.contains("No record was lost"), "{all}");
            let mut claims = parts().filter(|it| it.1.as_deref() == Some(target_of(target)));
            assert!(target.valid && lost == 0 || claims.next().is_none(), "{all}");
            let is_behind = target.rates.iter().any(|it| it.keeps_up == Some(false));
            if is_behind && invalid_reason(run, target).is_none() {
                let place = place(run, &target.name);
                assert!(all.contains(&format!("The application{place} falls behind")), "{all}");
            }
            let is_bound =
                target.note == END_TO_END_NOTE || target.note == DRIVER_BOUND && target.has_acks();
            if all.contains("The maximum throughput") && is_bound {
                assert!(claims.next().is_none_or(|it| it.0.starts_with("at least")), "{all}");
            }
        }
    });
}

#[test]
fn every_output_has_each_guarantee_and_unequal_ones_come_first() {
    each_run(|run, conclusion| {
        if Kind::of(run) == Kind::Sweep {
            return;
        }
        let labels = Vec::from_iter(run.targets.iter().map(|it| it.guarantee().to_string()));
        for text in outputs(run).into_iter().chain([render_csv(std::slice::from_ref(run))]) {
            assert!(labels.iter().all(|it| text.contains(it)), "{labels:?}\n{text}");
        }
        let is_unequal = labels[1..].iter().any(|it| *it != labels[0] || it.contains("unknown"));
        let is_void = conclusion.failure().is_some_and(|it| it.0 != Status::LimitMissed);
        let first = conclusion.answer.get(usize::from(is_void)).map(Sentence::to_string);
        assert_eq!(first.is_some_and(|it| it.starts_with("The guarantees ")), is_unequal);
    });
}

#[test]
fn no_output_takes_the_socket_for_an_acknowledgement() {
    each_run(|run, _| {
        for text in outputs(run) {
            assert!(!text.contains("777 \u{b5}s"), "{text}");
        }
    });
}

fn stored_results(folder: &Path) -> Vec<RunResult> {
    let entries = fs::read_dir(folder).expect("it is in the repository").flatten();
    let of_entry = |path: &Path| match path.is_dir() {
        true => stored_results(path),
        false if path.ends_with("result.json") => vec![RunResult::read(path).expect("it opens")],
        false => Vec::new(),
    };
    entries.flat_map(|it| of_entry(&it.path())).collect()
}

#[test]
fn each_stored_result_has_an_answer_and_compares_with_itself() {
    let runs = stored_results(&Path::new(env!("CARGO_MANIFEST_DIR")).join("results"));
    assert!(runs.len() >= 12);
    for run in &runs {
        let conclusion = Conclusion::of(run);
        assert!(conclusion.answer.iter().flat_map(|it| &it.parts).any(|it| it.1.is_some()));
        assert_all_outputs_agree(run, &conclusion);
        if run.valid && run.advice.is_none() {
            let comparison = Comparison::between(run, run, 0.1).expect("it is valid");
            assert_eq!(comparison.worse().count(), 0);
        }
    }
}
