//! What people get of a run, from the outside: the page, the table, the line. The pages are left in
//! `target/tmp` for who wants to look at them.

mod sample;

use std::{fs, path::Path};

use millrace_bench::{
    report,
    result::{FsyncFloor, Latency, RunResult, Second, TargetResult},
};

/// Leaves a page, and its result beside it, where it can be looked at.
fn keep(name: &str, runs: &[RunResult]) -> String {
    let page = report::render_html(runs);
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    fs::write(folder.join(format!("{name}.html")), &page).expect("target/tmp is there");
    fs::write(folder.join(format!("{name}.json")), runs[0].to_json()).expect("as the page");
    page
}

/// What stands behind `start` and in front of the next `end`; nothing where `start` is missing.
fn between<'t>(text: &'t str, start: &str, end: &str) -> &'t str {
    let behind = text.split_once(start).map_or("", |(_, behind)| behind);
    behind.split_once(end).map_or(behind, |(inside, _)| inside)
}

#[test]
fn a_page_needs_nothing_from_elsewhere() {
    let page = keep("report", &[sample::run(1, &[sample::STEADY, sample::SPIKY])]);
    // The name of SVG's namespace is no address that a browser loads.
    let page = page.replace("xmlns=%22http://www.w3.org/2000/svg%22", "");
    for foreign in ["http", "<script", "src=", "@import", "url(", "<link"] {
        let found = page.find(foreign).filter(|at| !page[*at..].starts_with("http-equiv"));
        assert_eq!(found.map(|at| &page[at..at + 60]), None, "{foreign}");
    }
    assert!(page.len() < 400_000, "{} bytes", page.len());
}

#[test]
fn the_command_can_be_pasted_into_a_shell() {
    let page = report::render_html(&[sample::run(1, &[sample::STEADY])]);
    assert!(page.contains("<code>millrace bench run &#39;sample data&#39;</code>"));
}

#[test]
fn every_element_is_closed_where_its_parent_is() {
    let page = keep("one", &[sample::run(2, &[sample::REMOTE])]);
    let mut open = Vec::new();
    for tag in page.split('<').skip(2) {
        let name = tag.split(['>', ' ']).next().unwrap_or_default();
        match name.strip_prefix('/') {
            Some(name) => assert_eq!(open.pop(), Some(name), "before {tag}"),
            None if name == "meta" => {}
            None => open.push(name),
        }
    }
    assert_eq!(open, Vec::<&str>::new());
}

#[test]
fn no_place_in_a_drawing_is_lost_to_arithmetic() {
    let empty = TargetResult { name: "silent".to_owned(), valid: true, ..TargetResult::default() };
    let mut strange = sample::run(3, &[sample::STEADY]).targets.remove(0);
    strange.ack_latency_us = Latency { p99: Some(f64::NAN), max: Some(0.0), ..Latency::default() };
    strange.repetition_ack_p99_us = vec![0.0, 0.0];
    let targets = vec![empty, strange];
    let run =
        RunResult { valid: true, scenario: "none".to_owned(), targets, ..RunResult::default() };
    let page = keep("empty", &[run]);
    for wrong in ["NaN", "inf\"", "infinity", "-0\""] {
        assert_eq!(page.find(wrong).map(|at| &page[at.saturating_sub(80)..at + 9]), None);
    }
}

#[test]
fn an_invalid_target_is_named_and_makes_no_claim() {
    let run = sample::invalid(sample::run(4, &[sample::STEADY, sample::SPIKY]));
    let page = keep("invalid", std::slice::from_ref(&run));
    let mut claims = page.split("class=\"claim\">").skip(1).map(|it| between(it, "", "</p>"));
    let objection = "This run is invalid: the requested rate was not sustained";
    assert!(claims.next().is_some_and(|it| it.starts_with(objection)));
    let claim = claims.next().expect("the other target counts");
    assert!(claim.contains("on steady") && !claim.contains("spiky"), "{claim}");
    assert!(page.contains("Invalid result:"));
    let summary = report::render_summary(&run);
    assert!(
        summary.contains(objection) && summary.contains("\nspiky (invalid) [acks=all"),
        "{summary}"
    );
}

#[test]
fn runs_of_one_scenario_stand_side_by_side_and_others_apart() {
    let first = sample::run(5, &[sample::STEADY, sample::SPIKY]);
    let mut other = sample::run(7, &[sample::REMOTE]);
    other.scenario = "more-sample-data".to_owned();
    let page = keep("several", &[first, sample::run(6, &[sample::STEADY]), other]);
    assert_eq!(page.matches("<main>").count(), 2);
    assert!(page.contains("steady (1)") && page.contains("steady (2)"));
}

#[test]
fn what_was_not_measured_is_empty_in_the_table() {
    let mut run = sample::run(8, &[sample::REMOTE]);
    run.targets[0].durability = "in memory, \"soon\" on disk".to_owned();
    let table = report::render_csv(&[run]);
    let lines: Vec<&str> = table.lines().collect();
    assert_eq!(lines.len(), 2);
    assert!(lines[1].contains(",\"in memory, \"\"soon\"\" on disk\","), "{}", lines[1]);
    let cells: Vec<&str> = between(lines[1], "on disk\",", ",\"acks=all").split(',').collect();
    let names: Vec<&str> = between(lines[0], "durability,", ",guarantee").split(',').collect();
    assert_eq!(cells.len(), names.len());
    let cell = |name: &str| names.iter().position(|it| *it == name).map(|at| cells[at]);
    assert_eq!(cell("end_to_end_latency_us_p99"), Some(""));
    assert_eq!(cell("broker_cpu_us_per_record"), Some(""));
    assert_eq!(cell("delivery_lost"), Some("0"));
}

#[test]
fn the_summary_has_the_answer_and_a_line_for_each_target_with_plain_spaces() {
    let line = report::render_summary(&sample::run(9, &[sample::STEADY, sample::SPIKY]));
    assert!(
        line.starts_with("sample-data: At 2,000 records/s, 99 % of records were ack"),
        "{line}"
    );
    assert!(
        line.contains("\nsteady [acks=all, fsync, 1 replica]: 2,000 records/s, ack p50 3"),
        "{line}"
    );
    assert!(line.contains("\nspiky [acks=all") && !line.contains('\u{a0}'), "{line}");
}

#[test]
fn the_partial_second_after_each_load_changes_no_chart() {
    let whole = sample::run(10, &[sample::STEADY]);
    let twice = |extra: Option<Second>| {
        let mut run = whole.clone();
        let target = &mut run.targets[0];
        let column = vec![0; target.ack_heat_map.rows_us.len()];
        target.ack_heat_map.columns.extend(extra.as_ref().map(|_| column));
        target.seconds.extend(extra);
        target.seconds.extend_from_within(..);
        target.ack_heat_map.columns.extend_from_within(..);
        report::render_html(&[run])
    };
    let partial = Second { at_s: 1_000, acknowledged_records: 3, ..Second::default() };
    assert!(twice(Some(partial.clone())) == twice(None));
    assert!(
        twice(Some(Second { due_records: 3, ..partial })) != twice(None),
        "a slow second stays"
    );
}

#[test]
fn the_fsync_floor_is_drawn_and_compared_with_the_targets_that_fsync() {
    let mut run = sample::run(12, &[sample::STEADY, sample::SPIKY]);
    assert!(!keep("no-floor", std::slice::from_ref(&run)).contains("fsync floor"));
    run.targets[1].topic.insert("flush.messages".to_owned(), "10".to_owned());
    run.targets[0].ack_latency_us.p99 = Some(3_000.0);
    let latency_us = Latency { p99: Some(2_000.0), ..run.targets[0].ack_latency_us.clone() };
    run.fsync_floor = Some(FsyncFloor { latency_us, ..FsyncFloor::default() });
    let page = keep("floor", std::slice::from_ref(&run));
    assert!(between(&page, "<g class=\"floor\"><path class=\"line\"", ">").contains('L'));
    assert_eq!(page.matches("p99 to fsync floor").count(), 1);
    assert!(between(&page, "p99 to fsync floor", "</dd>").ends_with("\u{d7} 1.5"));
    let line = report::render_summary(&run);
    assert!(line.contains(", p99 at 1.5 times the fsync floor, lost 0"), "{line}");
    assert!(between(&line, "\nfsync floor: p50", "p99.9").contains("p99 2 ms"), "{line}");
}

#[test]
fn a_long_name_is_wrapped_and_not_cut() {
    let mut run = sample::run(11, &[sample::STEADY, sample::SPIKY]);
    run.targets[0].name = "millrace+listeners=per-core+shards=16".to_owned();
    run.targets[1].name = "kafka-1.brokers.example.com:9092".to_owned();
    let page = keep("long-names", &[run]);
    assert!(
        page.contains(">millrace+listeners=</text>") && page.contains(">per-core+shards=16</text>")
    );
    assert!(!page.contains('\u{2026}'));
}
