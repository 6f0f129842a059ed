//! The figures as a table for spreadsheets: a line for each target, with the names of `result.json`
//! and `_` between its levels. What is missing is empty, and no text can become a formula.

use csv::{Terminator, WriterBuilder};
use millrace_base::text::csv_cell;

use super::{backlog, faults::gap_us, sweep, target_view::TargetView};
use crate::result::{BacklogFigure, FaultResult, Latency, RunResult, TargetResult, hand_back_name};

/// Writes the table, its names in the first line.
pub fn render_csv(runs: &[RunResult]) -> String {
    let runs: Vec<&RunResult> = runs.iter().collect();
    let views = TargetView::all(&runs);
    let faults = views.iter().map(|it| it.target.faults.len()).max().unwrap_or(0);
    let reads = views.iter().map(|it| backlog::repetitions(it.target)).max().unwrap_or(0);
    let has_application = views.iter().any(|it| it.target.has_application());
    let mut names =
        Vec::from([sweep::ACKS, sweep::LINGER, sweep::BATCH, sweep::CODEC].map(str::to_owned));
    for (name, _) in views.iter().flat_map(|it| sweep::settings(it.target)) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    let with_faults = |view: &TargetView<'_>| {
        let gap = |at: usize| Some(view.target.faults.get(at)?.hand_back_gap_us?.to_string());
        let hand_backs = (0..faults).map(|at| (hand_back_name(at), gap(at).unwrap_or_default()));
        let faults = (0..faults).flat_map(|at| fault(at + 1, view.target.faults.get(at)));
        let backlog = backlog_reads(view.target, reads);
        row(view)
            .into_iter()
            .chain(faults)
            .chain(hand_backs)
            .chain(backlog)
            .chain(added(view.target, &names))
            .chain(application(view.target).into_iter().filter(|_| has_application))
            .chain([("guarantee".to_owned(), view.target.guarantee().to_string())])
            .collect::<Vec<_>>()
    };
    let rows: Vec<_> = views.iter().map(with_faults).collect();
    let mut writer =
        WriterBuilder::new().flexible(true).terminator(Terminator::CRLF).from_writer(Vec::new());
    let names = rows.first().map(|row| Vec::from_iter(row.iter().map(|(name, _)| name)));
    let values = rows.iter().map(|row| Vec::from_iter(row.iter().map(|(_, value)| value)));
    for cells in names.into_iter().chain(values) {
        let cells = cells.into_iter().map(|it| csv_cell(it).into_owned());
        writer.write_record(cells).expect("the table is written to memory");
    }
    String::from_utf8_lossy(&writer.into_inner().unwrap_or_default()).into_owned()
}

fn row(view: &TargetView<'_>) -> Vec<(String, String)> {
    let (run, target) = (view.run, view.target);
    let given = |value: Option<f64>| value.map_or_else(String::new, |it| it.to_string());
    let mut row = vec![
        ("scenario".to_owned(), run.scenario.clone()),
        ("started_at".to_owned(), run.manifest.started_at.clone()),
        ("name".to_owned(), view.name.clone()),
        ("valid".to_owned(), view.invalid().is_none().to_string()),
        ("invalid_reason".to_owned(), view.invalid().unwrap_or_default()),
        ("durability".to_owned(), target.durability.clone()),
        ("throughput_records_per_s".to_owned(), target.throughput_records_per_s.to_string()),
        ("throughput_bytes_per_s".to_owned(), target.throughput_bytes_per_s.to_string()),
    ];
    row.extend(latency("ack_latency_us", Some(&target.ack_latency_us)));
    row.extend(latency("end_to_end_latency_us", target.end_to_end_latency_us.as_ref()));
    row.extend(latency("service_latency_us", Some(&target.service_latency_us)));
    let delivery = &target.delivery;
    let counts = [
        ("sent", delivery.sent),
        ("acknowledged", delivery.acknowledged),
        ("lost", delivery.lost),
        ("duplicated", delivery.duplicated),
        ("reordered", delivery.reordered),
        ("failed", delivery.failed),
    ];
    row.extend(counts.map(|(name, count)| (format!("delivery_{name}"), count.to_string())));
    let resident = target.broker_resident_bytes.map(|it| it.to_string()).unwrap_or_default();
    row.extend([
        ("broker_cpu_us_per_record".to_owned(), given(target.broker_cpu_us_per_record)),
        ("client_cpu_us_per_record".to_owned(), given(target.client_cpu_us_per_record)),
        ("broker_resident_bytes".to_owned(), resident),
        ("records_per_batch".to_owned(), given(target.records_per_batch)),
    ]);
    row
}

/// The columns that release 0.4.0 added, which come last so that no other one moves: a column for
/// each setting among `names`, and further figures.
fn added(target: &TargetResult, names: &[String]) -> Vec<(String, String)> {
    let settings = sweep::settings(target);
    let setting = |name: &String| {
        let value =
            target.client.get(name).map(String::as_str).or_else(|| sweep::value(&settings, name));
        (name.clone(), value.unwrap_or_default().to_owned())
    };
    let (batches, host) = (target.stored_batches.as_ref(), target.host);
    let figures = [
        ("stored_batches_records", batches.map(|it| it.records)),
        ("stored_batches_bytes", batches.map(|it| it.bytes)),
        ("stored_batches_stored_ratio", batches.map(|it| it.stored_ratio)),
        ("host_cpu_us_per_record", host.and_then(|it| it.cpu_us_per_record)),
        ("host_stall_p99_us", host.map(|it| it.stall_p99_us)),
        ("batches_per_request", target.batches_per_request),
        ("throttling_total_ms", target.throttling.map(|it| it.total_ms as f64)),
        ("throttling_longest_ms", target.throttling.map(|it| it.longest_ms as f64)),
    ];
    let mut row = vec![
        ("target".to_owned(), crate::advice::judge::target_of(target).to_owned()),
        ("phase".to_owned(), target.phase.map_or("", |it| it.name()).to_owned()),
    ];
    row.extend(names.iter().map(setting));
    row.extend(
        figures
            .map(|(name, it)| (name.to_owned(), it.map(|it| it.to_string()).unwrap_or_default())),
    );
    row
}

/// The columns that a table has only if a load measured an application.
fn application(target: &TargetResult) -> Vec<(String, String)> {
    let count = |count: Option<u64>| count.map(|it| it.to_string());
    let figures = [
        ("unanswered_records", count(target.unanswered_records)),
        ("repeated_replies", count(target.repeated_replies)),
        ("late_replies", count(target.late_replies)),
        ("lag_max_records", count(target.lag_max_records)),
        ("lag_max_s", target.lag_max_s.map(|it| it.to_string())),
        ("error_records", count(target.error_records)),
    ];
    let mut row = latency("reply_latency_us", target.reply_latency_us.as_ref());
    row.extend(figures.map(|(name, it)| (name.to_owned(), it.unwrap_or_default())));
    row
}

fn latency(name: &str, latency: Option<&Latency>) -> Vec<(String, String)> {
    let figure = |pick: fn(&Latency) -> Option<f64>| latency.and_then(pick);
    let figures = [
        ("mean", figure(|it| it.mean)),
        ("p50", figure(|it| it.p50)),
        ("p90", figure(|it| it.p90)),
        ("p99", figure(|it| it.p99)),
        ("p99_9", figure(|it| it.p99_9)),
        ("p99_99", figure(|it| it.p99_99)),
        ("max", figure(|it| it.max)),
    ];
    let text = |value: Option<f64>| value.map(|it| it.to_string()).unwrap_or_default();
    let count = latency.map(|it| it.count.to_string()).unwrap_or_default();
    let figures = figures.map(|(figure, value)| (format!("{name}_{figure}"), text(value)));
    std::iter::once((format!("{name}_count"), count)).chain(figures).collect()
}

/// The columns of fault `number`, which are empty for a target with fewer faults.
fn fault(number: usize, fault: Option<&FaultResult>) -> Vec<(String, String)> {
    let none = FaultResult::default();
    let it = fault.unwrap_or(&none);
    let given = |value: Option<f64>| value.map_or_else(String::new, |it| it.to_string());
    let cells = [
        ("repetition", it.repetition.to_string()),
        ("kind", it.kind.name().to_owned()),
        ("node", it.node.to_string()),
        ("at_s", it.at_s.to_string()),
        ("recovered_s", given(it.recovered_s)),
        ("longest_gap_length_us", given(gap_us(it))),
        ("delivery_acknowledged", it.delivery.acknowledged.to_string()),
        ("delivery_lost", it.delivery.lost.to_string()),
        ("delivery_duplicated", it.delivery.duplicated.to_string()),
        ("delivery_reordered", it.delivery.reordered.to_string()),
        ("delivery_failed", it.delivery.failed.to_string()),
    ];
    let cell = |(name, value): (&str, String)| {
        (format!("fault_{number}_{name}"), if fault.is_some() { value } else { String::new() })
    };
    cells.map(cell).into()
}

/// The medians of the read of a backlog, and then the figures of so many `repetitions`.
fn backlog_reads(target: &TargetResult, repetitions: usize) -> Vec<(String, String)> {
    let given = |value: Option<f64>| value.map_or_else(String::new, |it| it.to_string());
    let medians = BacklogFigure::ALL.map(|it| (it.key().into(), given(target.backlog_median(it))));
    let each = (0..repetitions).flat_map(|at| {
        BacklogFigure::ALL.map(|it| {
            (format!("repetition_{}_{}", at + 1, it.key()), given(backlog::value(target, it, at)))
        })
    });
    medians.into_iter().filter(|_| repetitions > 0).chain(each).collect()
}
