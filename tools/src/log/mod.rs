//! `millrace log`: the files of partitions. Only restoring records connects to a broker.

mod import;
mod replay;
mod restore;
mod search;
mod set_aside;

use std::{
    collections::BTreeSet,
    io::{self, BufWriter, Write},
    path::{Path, PathBuf},
};

use clap::Subcommand;
use millrace_engine::{
    io::{Disk, file::ReadOnlyDisk},
    log::inspect::{self, Replayed, Stats, Verified},
    node_files,
};

use self::{
    replay::Replay,
    search::{Found, Partitions},
};
use crate::{
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
    table::Table,
};

/// The figures of a log, for people and for programs.
const FIGURES: [(&str, &str); 6] = [
    ("LOG-START", "log_start_offset"),
    ("DURABLE-END", "durable_end_offset"),
    ("LOG-END", "log_end_offset"),
    ("SEGMENTS", "segments"),
    ("BATCH-BYTES", "batch_bytes"),
    ("FILE-BYTES", "file_bytes"),
];

/// The actions on files of partitions.
#[derive(Debug, Subcommand)]
pub(crate) enum Log {
    /// Dump segment, index, producer snapshot and checkpoint files
    Dump {
        /// Files from a partition directory, or that directory for all its segments
        #[arg(required = true)]
        files: Vec<PathBuf>,
        /// Also print each record's key, value and headers
        #[arg(long)]
        records: bool,
    },
    /// Check batches, journals and metadata; exits with code 1 if any is corrupt or missing
    Verify(Partitions),
    /// Print the offsets and sizes of partitions; exits with code 1 if records are missing
    Stats {
        #[command(flatten)]
        partitions: Partitions,
        /// Print JSON instead of a table
        #[arg(long)]
        json: bool,
    },
    Import(Box<import::Import>),
    /// List, restore or discard the records that a broker has set aside instead of deleting them
    #[command(subcommand)]
    SetAside(set_aside::SetAside),
}

impl Log {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        match self {
            Self::Dump { files, records } => dump(&files, records),
            Self::Import(action) => action.run(),
            Self::SetAside(action) => action.run(),
            Self::Verify(partitions) => verify(&partitions.find()?),
            Self::Stats { partitions, json } => stats(&partitions.find()?, json),
        }
    }
}

fn at(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| match error.kind() {
        io::ErrorKind::BrokenPipe => Failure::ReaderGone,
        _ => Failure::line(format!("{}: {error}", path.display())),
    }
}

/// `None` for a partition that has been deleted or moved since it was found.
fn look<T>(dir: &Path, work: impl Future<Output = io::Result<T>>) -> Outcome<Option<T>> {
    match ReadOnlyDisk::wait(work) {
        Err(error) if error.kind() == io::ErrorKind::NotFound && !dir.exists() => Ok(None),
        seen => seen.map(Some).map_err(at(dir)),
    }
}

fn dump(paths: &[PathBuf], with_records: bool) -> Outcome {
    let mut replay = Replay::default();
    let mut out = BufWriter::new(io::stdout().lock());
    let mut undumped = BTreeSet::new();
    let mut dumped = BTreeSet::new();
    for path in paths {
        let parent = path.parent().filter(|it| *it != Path::new("")).unwrap_or(Path::new("."));
        let dir = if path.is_dir() { path } else { parent };
        let files = replay.open(dir).map_err(at(path))?;
        undumped.extend(files.renamed().map(|(_, segment)| dir.join(segment)));
        for name in names_to_dump(&files, path).map_err(at(path))? {
            let file = if path.is_dir() { path.join(&name) } else { path.with_file_name(&name) };
            writeln!(out, "Dumping {}", file.display()).map_err(at(path))?;
            let done = ReadOnlyDisk::wait(inspect::dump(&files, &file, with_records, &mut out));
            done.and_then(|()| out.flush()).map_err(at(&file))?;
            dumped.insert(dir.join(name));
        }
    }
    for segment in undumped.difference(&dumped) {
        millrace_engine::notice!(
            "millrace: {} is a segment too, although its file still ends in .next; pass the \
             partition's directory to dump all segments",
            segment.display()
        );
    }
    conclude(&replay.remarks, replay.damage)
}

/// The segments of a directory, or the name that a startup would give a file.
fn names_to_dump(files: &Replayed, path: &Path) -> io::Result<Vec<String>> {
    if !path.is_dir() {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let renamed = files.renamed().find(|(prepared, _)| *prepared == name);
        return Ok(vec![renamed.map_or(&*name, |(_, segment)| segment).to_owned()]);
    }
    let mut names = ReadOnlyDisk::wait(files.list(path))?;
    if !names.iter().any(|name| name == "partition.metadata" || inspect::is_segment(name)) {
        return Err(io::Error::other("not a partition directory; pass one, or files from one"));
    }
    names.retain(|name| inspect::is_segment(name));
    Ok(names)
}

/// Reports on standard error what the output lacks, and fails if there is `damage`.
fn conclude(remarks: &BTreeSet<String>, mut damage: BTreeSet<String>) -> Outcome {
    let last = damage.pop_last();
    for line in remarks.iter().chain(&damage) {
        millrace_engine::notice!("millrace: {line}");
    }
    last.map_or(Ok(()), |line| Err(Failure::line(line)))
}

fn verify(found: &Found) -> Outcome {
    let (mut output, mut damaged, mut torn, mut records) = (Output::new(), 0, 0, 0);
    // Whoever reads the first lines alone still wants the exit code.
    let mut print = |line: &String| match output.escaped_line(line).and_then(|()| output.flush()) {
        Err(Failure::ReaderGone) => Ok(()),
        printed => printed,
    };
    let node = node_files::check(&found.log_dirs);
    node.damage.iter().chain(&node.absent).try_for_each(&mut print)?;
    let is_intact = |it: &Verified| it.damage.is_empty() && it.invalid_batches.is_empty();
    let mut replay = Replay::default();
    for dir in &found.partitions {
        let work = async |files: &Replayed| inspect::verify(files, dir).await;
        let seen = match replay.read(dir, work, |it| is_intact(it) && it.remarks.is_empty()) {
            Ok(None) => continue,
            Ok(Some(seen)) => seen,
            Err(error) => {
                print(&format!("{}: {error}; the partition is unchecked", dir.display()))?;
                damaged += 1;
                continue;
            }
        };
        let mut lines = seen.damage.iter().chain(&seen.invalid_batches).chain(&seen.remarks);
        lines.try_for_each(&mut print)?;
        damaged += usize::from(!is_intact(&seen));
        torn += usize::from(!seen.remarks.is_empty());
        records += seen.records;
        let doubt = replay.doubt(dir, &seen.stats);
        replay.damage.extend(doubt);
    }
    replay.damage.iter().chain(&replay.remarks).try_for_each(&mut print)?;
    let (count, caveat) = (found.partitions.len(), found.caveat());
    let scope = if caveat.is_some() { " in these files" } else { "" };
    match node.damage.iter().chain(&node.absent).chain(&replay.damage).next() {
        _ if damaged > 0 => {
            Err(Failure::line(format!("{damaged} of {count} partitions are corrupt")))
        }
        Some(first) => Err(Failure::line(format!("files are missing or corrupt: {first}"))),
        None if torn > 0 || !replay.remarks.is_empty() => {
            print(&format!("Partitions as a crash leaves them: {torn} of {count}."))
        }
        None => print(&format!("No damage{scope}. Partitions: {count}, records: {records}.")),
    }?;
    caveat.map_or(Ok(()), |line| print(&line.to_owned()))
}

fn stats(found: &Found, json: bool) -> Outcome {
    let columns = ["DIRECTORY"].into_iter().chain(FIGURES.map(|(title, _)| title));
    let mut table = Table::new(&columns.map(|title| (title, 0)).collect::<Vec<_>>());
    let mut objects = Vec::new();
    let node_files::Findings { mut damage, absent } = node_files::check(&found.log_dirs);
    let mut replay = Replay::default();
    for dir in &found.partitions {
        let work = async |files: &Replayed| inspect::stats(files, dir).await;
        let seen = replay.read(dir, work, |it| it.missing_from.is_none());
        let Some(stats) = seen.map_err(at(dir))? else { continue };
        let doubt = replay.doubt(dir, &stats);
        replay.damage.extend(doubt);
        let (name, figures) = (dir.display().to_string(), figures(&stats));
        damage.extend(stats.missing_from.map(|offset| {
            format!(
                "{name}: records from offset {offset} on are missing; run `millrace log verify`"
            )
        }));
        let fields = FIGURES.iter().zip(figures).map(|((_, key), it)| (*key, it.into()));
        objects.push(Json::Object(
            [("directory", Json::from(&*name))].into_iter().chain(fields).collect(),
        ));
        table.row([name].into_iter().chain(figures.map(|it| it.to_string())).collect());
    }
    let printed = match json {
        true => Json::List(objects).print(),
        false => table.print_alone(),
    };
    damage.extend(replay.damage);
    replay.remarks.extend(found.caveat().map(str::to_owned));
    // The figures of one disk are of use without the others.
    conclude(&(&absent | &replay.remarks), damage).and(printed)
}

fn figures(stats: &Stats) -> [i64; FIGURES.len()] {
    let [segments, batch_bytes, file_bytes] =
        [stats.segments as u64, stats.batch_bytes, stats.file_bytes].map(u64::cast_signed);
    [stats.log_start.0, stats.durable_end.0, stats.log_end.0, segments, batch_bytes, file_bytes]
}
