//! The tables of an application beside its rates: its errors, its reply topics and its partitions.

use super::{duration, seconds};
use crate::{
    report::target_view::TargetView,
    result::{ApplicationPartition, ErrorExample, TargetResult},
    units::{self, count, rate},
};

/// The most partitions of a target that a table has.
const PARTITIONS_MAX: usize = 32;

/// The most errors that a terminal gets.
const LINES_MAX: usize = 3;

pub(crate) struct Table {
    pub(crate) title: &'static str,
    pub(crate) note: &'static str,
    /// The first has the titles of the columns.
    pub(crate) rows: Vec<Vec<String>>,
}

/// What a table has of one target.
type Rows = fn(&TargetResult) -> Vec<Vec<String>>;

fn place(it: &ErrorExample) -> String {
    format!("{}-{} at offset {}", it.topic, it.partition, it.offset)
}

fn errors(target: &TargetResult) -> Vec<Vec<String>> {
    let row = |it: &ErrorExample| {
        let rule = it.rule.as_deref().unwrap_or(units::MISSING).to_owned();
        vec![place(it), rule, it.cause.clone(), it.value.as_deref().unwrap_or("null").to_owned()]
    };
    target.error_examples.iter().map(row).collect()
}

fn topics(target: &TargetResult) -> Vec<Vec<String>> {
    let all = target.reply_topics.iter().filter(|_| target.reply_topics.len() > 1);
    all.map(|it| vec![it.topic.clone(), count(Some(it.replies)), count(it.errors)]).collect()
}

/// A sweep has too many points to show the partitions that are fine.
fn partitions(target: &TargetResult) -> Vec<Vec<String>> {
    let is_behind = |it: &ApplicationPartition| it.falls_behind_at_records_per_s.is_some();
    let delay = |it: &ApplicationPartition| it.reply_max_us.or(it.lag_max_s).unwrap_or(0.0);
    let mut all = Vec::from_iter(&target.application_partitions);
    all.retain(|it| target.point.is_none() || is_behind(it));
    all.sort_by(|one, other| {
        is_behind(other).cmp(&is_behind(one)).then(delay(other).total_cmp(&delay(one)))
    });
    let row = |it: &&ApplicationPartition| {
        let behind = |at| format!("at {} records/s", rate(at));
        vec![
            format!("{}-{}", it.topic, it.partition),
            units::or_missing(it.falls_behind_at_records_per_s, behind),
            count(it.answered_records),
            duration(it.reply_p50_us),
            duration(it.reply_p99_us),
            duration(it.reply_max_us),
            count(it.unanswered_records),
            count(it.error_records),
            count(it.lag_max_records),
            seconds(it.lag_max_s),
        ]
    };
    all.iter().take(PARTITIONS_MAX).map(row).collect()
}

const TABLES: [(&str, &str, &[&str], Rows); 3] = [
    (
        "Examples of errors",
        "These are the first replies that broke each rule, or that were in an error topic.",
        &["reply", "rule", "cause", "start of its value"],
        errors,
    ),
    ("Replies in each topic", "They include repeats.", &["topic", "replies", "errors"], topics),
    (
        "The slowest partitions",
        "A reply counts for the partition that its record was sent to. result.json has them all.",
        &[
            "partition",
            "falls behind",
            "answered",
            "reply p50",
            "p99",
            "max",
            "unanswered",
            "errors",
            "lag in records",
            "lag in time",
        ],
        partitions,
    ),
];

/// The tables that have rows, without the columns that are empty.
pub(crate) fn tables(views: &[TargetView<'_>]) -> Vec<Table> {
    let table = |(title, note, titles, of): (&'static str, &'static str, &[&str], Rows)| {
        let mut rows = vec![Vec::from_iter(titles.iter().map(|it| (*it).to_owned()))];
        for view in views {
            let place =
                if views.len() > 1 { format!(" on {}", view.label()) } else { String::new() };
            for mut row in of(view.target) {
                row[0] += &place;
                rows.push(row);
            }
        }
        for column in (0..titles.len()).rev() {
            if rows[1..].iter().all(|it| it[column] == units::MISSING) {
                rows.iter_mut().for_each(|it| drop(it.remove(column)));
            }
        }
        (rows.len() > 1).then_some(Table { title, note, rows })
    };
    TABLES.into_iter().filter_map(table).collect()
}

/// The first errors for a terminal.
pub(crate) fn error_lines(targets: &[TargetResult]) -> Vec<String> {
    let line = |it: &ErrorExample| {
        let rule = it.rule.as_ref().map(|rule| format!(", against {rule}")).unwrap_or_default();
        format!("error in {}: {}{rule}", place(it), it.cause)
    };
    targets.iter().flat_map(|it| &it.error_examples).take(LINES_MAX).map(line).collect()
}
