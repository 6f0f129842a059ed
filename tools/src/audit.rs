//! `millrace audit`: the events of the audit log, oldest first, as a table or as JSON.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    thread,
    time::Duration,
};

use clap::Args;
use millrace_engine::{
    meta::{AUDIT_PARTITIONS, AUDIT_TOPIC},
    notice,
    text::utc,
};
use millrace_net::{
    activity::{self, Entry, Filter, Gap, Kind, Reader},
    client::admin::{Admin, OffsetSpec},
};

use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    gaps::Gaps,
    groups::parse_moment,
    json::printable,
    output::Output,
    table::NOTHING,
};

const POLL: Duration = Duration::from_millis(500);

/// The columns before the last, with their least widths.
const COLUMNS: [(&str, usize); 7] = [
    ("TIME", 24),
    ("NODE", 4),
    ("USER", 10),
    ("ADDRESS", 13),
    ("OUTCOME", 7),
    ("OPERATION", 23),
    ("RESOURCE", 22),
];

/// Show the audit log: changes, logins and denials
#[derive(Debug, Args)]
pub(crate) struct Audit {
    #[command(flatten)]
    administration: Administration,
    /// Only these kinds of events: changes, logins, denials or reads [default: all]
    #[arg(long, value_delimiter = ',')]
    kind: Vec<Kind>,
    /// Only events from this time on, such as 2026-01-31T12:30 in UTC, or 2h for two hours ago
    #[arg(long, value_name = "TIME", value_parser = parse_moment)]
    since: Option<i64>,
    /// Only events up to this time
    #[arg(long, value_name = "TIME", value_parser = parse_moment, conflicts_with = "follow")]
    until: Option<i64>,
    /// Only this user's events; a name that ends with * is a prefix
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Only events of this topic, group or other resource; a name that ends with * is a prefix
    #[arg(long, value_name = "NAME")]
    resource: Option<String>,
    /// Only this outcome: success, failure or unknown
    #[arg(long)]
    outcome: Option<activity::Outcome>,
    /// Keep printing new events; without --since, print only those
    #[arg(long, short = 'f')]
    follow: bool,
    /// Print each event as a line of OCSF JSON
    #[arg(long)]
    json: bool,
}

/// One partition of the topic.
struct Source {
    partition: i32,
    unread: Range<i64>,
    fetched: VecDeque<Entry>,
}

impl Audit {
    pub(crate) fn run(self) -> Outcome {
        if self.since.zip(self.until).is_some_and(|(since, until)| since > until) {
            return Err(Failure::line("--since is later than --until"));
        }
        let mut admin = self.administration.connect()?;
        check_topic(&mut admin)?;
        let mut reader = Reader::default();
        reader.filter = self.filter();
        let mut unavailable = Gaps::default();
        let mut sources = self.sources(&mut admin, &reader, &mut unavailable)?;
        let (mut output, mut table) = (Output::new(), Columns(COLUMNS.map(|it| it.1)));
        if !self.json {
            output.line(&table.line(COLUMNS.map(|it| it.0.to_owned()), "DETAILS"))?;
        }
        let mut sightings = BTreeMap::<Gap, usize>::new();
        loop {
            while let Some(entry) = next(&mut admin, &mut reader, &mut sources)? {
                if self.json {
                    output.line(&printable(&entry.json()))?;
                } else {
                    table.print(&entry, &reader.filter, &mut output)?;
                }
            }
            output.flush()?;
            self.report_losses(&mut reader, &mut sightings);
            if !self.follow {
                return unavailable.fail(Ok(()));
            }
            thread::sleep(POLL);
            for source in &mut sources {
                let end = admin.list_offset(AUDIT_TOPIC, source.partition, OffsetSpec::Latest)?;
                // A log that has become shorter is a new topic.
                let start = if end.offset < source.unread.start { 0 } else { source.unread.start };
                source.unread = start..end.offset;
            }
        }
    }

    fn filter(&self) -> Filter {
        Filter {
            kinds: self.kind.clone(),
            since_ms: self.since,
            until_ms: self.until,
            user: self.user.clone(),
            resource: self.resource.clone(),
            outcome: self.outcome,
        }
    }

    fn sources(
        &self,
        admin: &mut Admin,
        reader: &Reader,
        unavailable: &mut Gaps,
    ) -> Outcome<Vec<Source>> {
        let mut sources = Vec::new();
        for partition in 0..AUDIT_PARTITIONS.into() {
            let is_here = |it: &Kind| it.partitions().contains(&partition);
            if self.kind.is_empty() || self.kind.iter().any(is_here) {
                let mut unread = match reader.offsets(admin, partition) {
                    Err(error) if error.is_retriable() && !self.follow => {
                        unavailable.add_partition(&(AUDIT_TOPIC, partition), error);
                        continue;
                    }
                    offsets => offsets?,
                };
                if self.follow && self.since.is_none() {
                    unread.start = unread.end;
                }
                sources.push(Source { partition, unread, fetched: VecDeque::new() });
            }
        }
        Ok(sources)
    }

    /// When following, a gap must last for a second poll, because its event may only be late.
    fn report_losses(&self, reader: &mut Reader, sightings: &mut BTreeMap<Gap, usize>) {
        let is_in_time = |it: &Gap| self.until.is_none_or(|until| it.between_ms[0] <= until);
        for gap in reader.sequences.gaps().filter(is_in_time) {
            let ([first, last], [before, after]) = (gap.numbers, gap.between_ms.map(iso8601));
            let node = Entry::word(&gap.node).into_owned();
            let seen = sightings.entry(gap).or_default();
            if *seen == usize::from(self.follow) {
                notice!(
                    "millrace: events of node {node} are missing between {before} and {after}: \
                     sequence numbers {first} to {last}"
                );
            }
            *seen += 1;
        }
        if let count @ 1.. = std::mem::take(&mut reader.unreadable) {
            notice!("millrace: skipped records of {AUDIT_TOPIC} that are not events: {count}");
        }
    }
}

fn iso8601(time_ms: i64) -> String {
    format!("{:.3}", utc(Duration::from_millis(time_ms.try_into().unwrap_or(0))))
}

fn check_topic(admin: &mut Admin) -> Outcome {
    let topic = admin.metadata(Some(&[AUDIT_TOPIC]))?.topics.remove(AUDIT_TOPIC);
    match topic.and_then(|it| it.failure()) {
        Some(error) if error.is_unknown_topic() => Err(Failure::line(
            "this cluster has no audit log; turn it on with `millrace configs alter \
             --broker-defaults --add-config millrace.audit.enable=true`",
        )),
        Some(error) => Err(error.during(&format!("topic {AUDIT_TOPIC}")).into()),
        None => Ok(()),
    }
}

/// The event of all `sources` that was stored first.
fn next(admin: &mut Admin, reader: &mut Reader, sources: &mut [Source]) -> Outcome<Option<Entry>> {
    for Source { partition, unread, fetched } in &mut *sources {
        while fetched.is_empty() && !unread.is_empty() {
            *fetched = reader.read(admin, *partition, unread)?.into();
        }
    }
    let waiting = sources.iter_mut().map(|it| &mut it.fetched).filter(|it| !it.is_empty());
    Ok(waiting.min_by_key(|it| it[0].written_ms).and_then(VecDeque::pop_front))
}

/// The widths of a table that is printed while it is read. A long cell widens its column.
struct Columns([usize; COLUMNS.len()]);

impl Columns {
    /// A longer cell shifts only its own line.
    const WIDTH_MAX: usize = 40;

    fn line(&mut self, cells: [String; COLUMNS.len()], details: &str) -> String {
        let cells = cells.iter().zip(&mut self.0).map(|(cell, width)| {
            *width = (*width).max(cell.chars().count().min(Self::WIDTH_MAX));
            format!("{cell:<0$} ", *width)
        });
        (String::from_iter(cells) + details).trim_end().to_owned()
    }

    /// Prints a line for each resource that matches, or one for an event without resources.
    fn print(&mut self, entry: &Entry, filter: &Filter, output: &mut Output) -> Outcome {
        let word =
            |text: &str| if text.is_empty() { NOTHING.into() } else { Entry::word(text).into() };
        let mut print = |status, resource: String, description: Option<String>| {
            let cells = [
                iso8601(entry.time_ms()),
                word(entry.node()),
                word(entry.user()),
                word(entry.address()),
                word(status),
                word(entry.operation()),
                resource,
            ];
            let details = description.into_iter().filter(|it| !it.is_empty());
            let details = Vec::from_iter(details.chain(entry.details())).join(" ");
            output.escaped_line(&self.line(cells, &details))
        };
        if entry.resources().next().is_none() {
            return print(entry.status(), NOTHING.to_owned(), None);
        }
        filter.resources(entry).try_for_each(|it| {
            let resource = format!("{}:{}", Entry::word(it.kind), Entry::word(it.name));
            print(it.status(), resource, Some(it.description()))
        })
    }
}
