//! `millrace mirror status`.

mod snapshot;

use std::{thread, time::Duration};

use clap::Args;
use snapshot::{Row, Snapshot};

use super::{
    selection::TopicFlags,
    sides::SideFlags,
    warnings::{counted, grouped, warn},
};
use crate::{
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
    table::{Table, cell},
};

const WATCH_INTERVAL: Duration = Duration::from_secs(2);
const CLEAR_SCREEN: &[u8] = b"\x1b[H\x1b[J";
const BAR_WIDTH: usize = 20;

/// Show how much of each topic is copied, and why a partition has stopped
#[derive(Debug, Args)]
pub(crate) struct Status {
    #[command(flatten)]
    sides: SideFlags,
    #[command(flatten)]
    topics: TopicFlags,
    /// Print a row for each partition instead of each topic
    #[arg(long)]
    partitions: bool,
    /// Print it again every two seconds, until interrupted
    #[arg(long, short = 'w')]
    watch: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Status {
    /// Without `--watch`, fails if anything needs the operator. Lag alone does not.
    pub(crate) fn run(self) -> Outcome {
        let (sides, selection) = (self.sides.sides()?, self.topics.selection()?);
        let snapshot = Snapshot::take(&sides, &selection)?;
        let printed = self.print(&snapshot);
        if !self.watch {
            return verdict(&snapshot).and(printed);
        }
        printed?;
        loop {
            thread::sleep(WATCH_INTERVAL);
            match Snapshot::take(&sides, &selection) {
                Ok(snapshot) => self.print(&snapshot)?,
                Err(failure) => warn(&format!("trying again: {failure}")),
            }
        }
    }

    fn print(&self, snapshot: &Snapshot) -> Outcome {
        if self.json {
            return json(snapshot).print();
        }
        let mut output = Output::new();
        if self.watch {
            output.bytes(if output.is_watched() { CLEAR_SCREEN } else { b"\n" })?;
        }
        let second = if self.partitions { "PARTITION" } else { "PARTITIONS" };
        let columns = ["TOPIC", second, "STATE", "PROGRESS", "DONE", "COPIED", "LAG", "BEHIND"];
        let mut table = Table::new(&columns.map(|name| (name, 0)));
        let rows = Vec::from_iter(&snapshot.rows);
        for run in rows.chunk_by(|(a, _), (b, _)| a.0 == b.0 && !self.partitions) {
            let (topic, partition) = run[0].0;
            let second =
                if self.partitions { partition.to_string() } else { run.len().to_string() };
            let totals = totals(&Vec::from_iter(run.iter().map(|it| it.1)));
            table.row([topic.to_string(), second].into_iter().chain(totals).collect());
        }
        table.print_lines(&mut output)?;
        for (name, problem) in grouped(&snapshot.problems()) {
            output.escaped_line(&format!("{name}: {problem}"))?;
        }
        for ((topic, partition), row) in rows.iter().filter(|it| it.1.skipped > 0) {
            let offsets = counted(row.skipped, "offset");
            output.escaped_line(&format!(
                "{topic}-{partition}: skipped {offsets} that the source deleted first"
            ))?;
        }
        if let Some(error) = &snapshot.source_error {
            output.escaped_line(&format!(
                "The source cannot be read, so LAG is what the mirror last saw: {error}"
            ))?;
        }
        output.flush()
    }
}

fn verdict(snapshot: &Snapshot) -> Outcome {
    Err(Failure::line(match snapshot.problems().len() {
        0 if snapshot.rows.is_empty() => {
            "no selected topic is mirrored from this source".to_owned()
        }
        0 if snapshot.misses_source() => "the source cannot be read".to_owned(),
        0 => return Ok(()),
        count => format!("the mirror has a problem in {}", counted(count, "partition")),
    }))
}

/// The cells from STATE on, for one or more partitions of a topic.
fn totals(rows: &[&Row]) -> [String; 6] {
    let state = rows.iter().find(|it| it.state == "stopped").unwrap_or(&rows[0]).state;
    let copied: i128 = rows.iter().map(|it| i128::from(it.copied())).sum();
    let lag: Option<i128> = rows.iter().map(|it| it.lag().map(i128::from)).sum();
    let percent = lag.map(|lag| (copied * 100).checked_div(copied + lag).unwrap_or(100));
    let filled = "#".repeat(usize::try_from(percent.unwrap_or(0)).unwrap_or(0) * BAR_WIDTH / 100);
    let lag_ms = rows.iter().try_fold(0, |most, it| Some(it.lag_ms?.max(most)));
    let behind = lag_ms.map(|ms| match ms / 1_000 {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ 120..7_200 => format!("{}m", seconds / 60),
        seconds => format!("{}h", seconds / 3_600),
    });
    let (bar, percent) = (format!("[{filled:.<BAR_WIDTH$}]"), percent.map(|it| format!("{it}%")));
    [state.to_owned(), bar, cell(percent), copied.to_string(), cell(lag), cell(behind)]
}

fn json(snapshot: &Snapshot) -> Json {
    let partitions = snapshot.rows.iter().map(|((topic, partition), row)| {
        Json::Object(vec![
            ("topic", (&**topic).into()),
            ("partition", (*partition).into()),
            ("state", row.state.into()),
            ("start_offset", row.start.into()),
            ("copied_offset", row.copied_end.into()),
            ("source_end_offset", row.source_end.into()),
            ("lag", row.lag().into()),
            ("lag_ms", row.lag_ms.into()),
            ("checkpoint_age_ms", row.checkpoint_age_ms.into()),
            ("skipped", row.skipped.into()),
            ("problem", row.problem.as_deref().into()),
        ])
    });
    let lag = snapshot.rows.values().try_fold(0, |sum, it| Some(it.lag()?.saturating_add(sum)));
    Json::Object(vec![
        ("healthy", verdict(snapshot).is_ok().into()),
        ("lag", lag.into()),
        ("source_error", snapshot.source_error.as_deref().into()),
        ("partitions", partitions.collect()),
    ])
}
