//! `millrace log set-aside`: lists and discards what a broker has kept instead of deleting it.

use std::{
    fs,
    hash::{BuildHasher, RandomState},
    io,
    path::{Path, PathBuf},
};

use clap::Subcommand;
use millrace_engine::{
    io::file::ReadOnlyDisk,
    log::inspect::set_aside::{Entry, Reader},
    types::lean::LeanSort,
};

use super::{at, look, restore::Restore};
use crate::{
    failure::{Failure, Outcome},
    json::Json,
    output::{Output, confirm},
    table::{Table, cell},
};

const COLUMNS: [&str; 7] =
    ["TOPIC", "PARTITION", "FIRST-OFFSET", "LAST-OFFSET", "BYTES", "REASON", "PATH"];

/// The actions on set-aside records.
#[derive(Debug, Subcommand)]
pub(crate) enum SetAside {
    /// Print the topic, partition, offsets, size and reason of all set-aside records
    List {
        /// Log directories; they may be in use by a running broker
        #[arg(required = true)]
        directories: Vec<PathBuf>,
        /// Print JSON instead of a table
        #[arg(long)]
        json: bool,
    },
    Restore(Box<Restore>),
    /// Delete set-aside records for good
    Discard {
        /// Paths that `list` has printed
        #[arg(required = true)]
        paths: Vec<PathBuf>,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

impl SetAside {
    pub(super) fn run(self) -> Outcome {
        match self {
            Self::List { directories, json } => list(&directories, json),
            Self::Restore(action) => action.run(&entry_at(action.directory())?),
            Self::Discard { paths, yes } => discard(&paths, yes),
        }
    }
}

/// The real name decides, so that a link cannot pass a live partition off as set aside.
fn entry_at(path: &Path) -> Outcome<Entry> {
    Entry::at(path.canonicalize().map_err(at(path))?).ok_or_else(|| {
        Failure::line(format!(
            "{} is not set aside; pass a path that `millrace log set-aside list` prints",
            path.display()
        ))
    })
}

fn list(directories: &[PathBuf], json: bool) -> Outcome {
    let mut entries = Vec::new();
    for dir in directories {
        let before = entries.len();
        match entry_at(dir) {
            Ok(entry) => entries.push(entry),
            Err(_) => {
                let found = ReadOnlyDisk::wait(Entry::all_in(&ReadOnlyDisk, dir));
                entries.extend(found.map_err(at(dir))?);
            }
        }
        if entries.len() == before && !dir.join("millrace.meta").exists() {
            let dir = dir.display();
            return Err(Failure::line(format!(
                "{dir} is not a log directory; pass one of log.dirs"
            )));
        }
    }
    print(&entries, json)
}

/// The first and the last offset. An unreadable directory must not hide the others.
fn offsets(entry: &Entry) -> Option<(i64, i64)> {
    entry.partition.as_ref()?;
    let read = async { Reader::open(&ReadOnlyDisk, &entry.path).await?.offsets().await };
    let read = look(&entry.path, read).inspect_err(|it| millrace_engine::notice!("millrace: {it}"));
    read.ok()??.map(|offsets| (offsets.start().0, offsets.end().0))
}

fn print(entries: &[Entry], json: bool) -> Outcome {
    let (mut table, mut objects) = (Table::new(&COLUMNS.map(|title| (title, 0))), Vec::new());
    for entry in entries {
        let (topic, index) = entry.partition.as_ref().map(|it| (it.0.as_str(), it.1)).unzip();
        let (first, last) = offsets(entry).unzip();
        let bytes = ReadOnlyDisk::wait(entry.bytes(&ReadOnlyDisk)).cast_signed();
        let (reason, path) = (entry.reason.word(), entry.path.display().to_string());
        objects.push(Json::Object(vec![
            ("topic", topic.into()),
            ("partition", index.into()),
            ("first_offset", first.into()),
            ("last_offset", last.into()),
            ("bytes", bytes.into()),
            ("reason", reason.into()),
            ("path", path.as_str().into()),
        ]));
        let [first, last, bytes] = [first, last, Some(bytes)].map(cell);
        table.row(vec![cell(topic), cell(index), first, last, bytes, reason.to_owned(), path]);
    }
    if json {
        return Json::List(objects).print();
    }
    table.print_alone()
}

fn discard(paths: &[PathBuf], is_confirmed: bool) -> Outcome {
    let mut entries = paths.iter().map(|path| entry_at(path)).collect::<Outcome<Vec<_>>>()?;
    entries.lean_sort_by(|one, other| one.path.cmp(&other.path));
    entries.dedup_by(|one, other| one.path == other.path);
    if !is_confirmed {
        let _reported_by_the_question = print(&entries, false);
        confirm("These may be the last copies of their records. Delete them?")?;
    }
    entries.iter().try_for_each(|entry| remove(entry).map_err(at(&entry.path)))?;
    let mut output = Output::new();
    for entry in &entries {
        output.escaped_line(&format!("Discarded {}.", entry.path.display()))?;
    }
    output.flush()
}

/// Renames a directory first, so that no broker takes half of a stray back.
fn remove(entry: &Entry) -> io::Result<()> {
    let Some(deleted) = entry.deleted_path(RandomState::new().hash_one(0)) else {
        return fs::remove_file(&entry.path);
    };
    fs::read_dir(&entry.path)?;
    fs::rename(&entry.path, &deleted)?;
    fs::File::open(deleted.with_file_name("."))?.sync_all()?;
    fs::remove_dir_all(deleted)
}
