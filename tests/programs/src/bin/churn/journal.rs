//! What one consumer went through, as lines of text: the time, what happened, and to which
//! partitions.
//!
//! Owns the format. Judges nothing. A line is written with one call as soon as it is true, so that
//! a kill takes none back. Times are microseconds of the host's clock since its start.

use std::{
    fmt::{self, Write as _},
    fs::{self, File},
    io::{self, Write as _},
    path::Path,
};

use millrace_tests::{install::Outcome, kernel::uptime_us};

/// What happened to a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// The group gave it these partitions.
    Assigned(Vec<i32>),
    /// It was told to give these back, and has.
    Revoked(Vec<i32>),
    /// It learned that these are not its own any more.
    Lost(Vec<i32>),
    /// It read records of a partition.
    Read {
        /// The partition.
        partition: i32,
        /// Offset of the first record.
        first: i64,
        /// Offset of the last one.
        last: i64,
    },
    /// The broker acknowledged a commit.
    Committed {
        /// When it was asked to.
        since_us: u64,
        /// The next offset of each partition.
        offsets: Vec<(i32, i64)>,
    },
    /// Something was wrong.
    Failed(String),
    /// It left its group and ended.
    Closed,
    /// Its process was killed.
    Died,
}

impl fmt::Display for Event {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Assigned(partitions) => list(out, "assigned", partitions),
            Self::Revoked(partitions) => list(out, "revoked", partitions),
            Self::Lost(partitions) => list(out, "lost", partitions),
            Self::Read { partition, first, last } => write!(out, "read {partition} {first} {last}"),
            Self::Committed { since_us, offsets } => {
                write!(out, "committed {since_us}")?;
                offsets.iter().try_for_each(|(partition, next)| write!(out, " {partition}:{next}"))
            }
            Self::Failed(text) => write!(out, "failed {}", text.replace('\n', " ")),
            Self::Closed => out.write_str("closed"),
            Self::Died => out.write_str("died"),
        }
    }
}

fn list(out: &mut fmt::Formatter<'_>, word: &str, partitions: &[i32]) -> fmt::Result {
    out.write_str(word)?;
    partitions.iter().try_for_each(|partition| write!(out, " {partition}"))
}

impl Event {
    fn parse(text: &str) -> Option<Self> {
        let (word, rest) = text.split_once(' ').unwrap_or((text, ""));
        let mut words = rest.split(' ').filter(|word| !word.is_empty());
        let numbers = || -> Option<Vec<i32>> {
            rest.split_whitespace().map(|word| word.parse().ok()).collect()
        };
        Some(match word {
            "assigned" => Self::Assigned(numbers()?),
            "revoked" => Self::Revoked(numbers()?),
            "lost" => Self::Lost(numbers()?),
            "read" => Self::Read {
                partition: words.next()?.parse().ok()?,
                first: words.next()?.parse().ok()?,
                last: words.next()?.parse().ok()?,
            },
            "committed" => {
                let since_us = words.next()?.parse().ok()?;
                let pair = |word: &str| {
                    let (partition, next) = word.split_once(':')?;
                    Some((partition.parse::<i32>().ok()?, next.parse::<i64>().ok()?))
                };
                Self::Committed { since_us, offsets: words.map(pair).collect::<Option<_>>()? }
            }
            "failed" => Self::Failed(rest.to_owned()),
            "closed" => Self::Closed,
            "died" => Self::Died,
            _ => return None,
        })
    }
}

/// The journal of a living consumer.
#[derive(Debug)]
pub(crate) struct Journal(File);

impl Journal {
    /// Begins one in a new file.
    ///
    /// # Errors
    /// The error of the file.
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        Ok(Self(File::create_new(path)?))
    }

    /// Writes a line about what has just happened.
    ///
    /// # Errors
    /// The error of the file.
    pub(crate) fn write(&mut self, event: &Event) -> io::Result<()> {
        write_at(&mut self.0, uptime_us(), event)
    }
}

fn write_at(file: &mut File, at_us: u64, event: &Event) -> io::Result<()> {
    let mut line = String::new();
    // Writing to a String cannot fail.
    let _ = writeln!(line, "{at_us} {event}");
    file.write_all(line.as_bytes())
}

/// Ends the journals of a process that was alive at `at_us` and was killed then: those in `folder`
/// whose names begin with its own and that have no end.
///
/// # Errors
/// Those of files.
pub(crate) fn bury(folder: &Path, process: &str, at_us: u64) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if !entry.file_name().to_string_lossy().starts_with(process) {
            continue;
        }
        let text = fs::read_to_string(entry.path())?;
        if text.ends_with(" closed\n") {
            continue;
        }
        // The kill may have cut the last line.
        let whole = text.rfind('\n').map_or(0, |end| end + 1);
        let mut file = File::options().append(true).open(entry.path())?;
        file.set_len(whole as u64)?;
        write_at(&mut file, at_us, &Event::Died)?;
    }
    Ok(())
}

/// The life of one consumer.
#[derive(Clone, Debug)]
pub(crate) struct Life {
    /// The name of its journal.
    pub name: String,
    /// What happened, with the time, in order.
    pub events: Vec<(u64, Event)>,
}

impl Life {
    /// Reads a journal.
    ///
    /// # Errors
    /// A line that no journal has.
    pub(crate) fn parse(name: &str, text: &str) -> Outcome<Self> {
        let mut events = Vec::new();
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let event = parse_line(line);
            events.push(event.ok_or_else(|| format!("the journal {name} has the line {line:?}"))?);
        }
        Ok(Self { name: name.to_owned(), events })
    }
}

fn parse_line(line: &str) -> Option<(u64, Event)> {
    let (at_us, event) = line.split_once(' ')?;
    Some((at_us.parse().ok()?, Event::parse(event)?))
}

/// All journals in `folder` whose names begin with `prefix`, by name.
///
/// # Errors
/// Those of files, and a line that no journal has.
pub(crate) fn read_all(folder: &Path, prefix: &str) -> Outcome<Vec<Life>> {
    let mut lives = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with(prefix) {
            lives.push(Life::parse(&name, &fs::read_to_string(entry.path())?)?);
        }
    }
    lives.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(lives)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_read_as_they_were_written() {
        let events = [
            Event::Assigned(vec![3, 41]),
            Event::Revoked(Vec::new()),
            Event::Lost(vec![0]),
            Event::Read { partition: 3, first: 0, last: 17 },
            Event::Committed { since_us: 12, offsets: vec![(3, 18), (41, 1)] },
            Event::Failed("it was\nwrong".to_owned()),
            Event::Closed,
            Event::Died,
        ];
        for event in events {
            let text = event.to_string();
            assert_eq!(Event::parse(&text).map(|read| read.to_string()), Some(text));
        }
        for wrong in ["", "assigned x", "read 1 2", "committed 1 2", "slept"] {
            assert_eq!(Event::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_kill_ends_the_journals_of_its_process() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = |name: &str| folder.path().join(name);
        let mut killed = Journal::create(&path("a-1-0")).expect("a file");
        killed.write(&Event::Assigned(vec![1])).expect("written");
        io::Write::write_all(&mut killed.0, b"77 read 1 0").expect("a cut line");
        let mut closed = Journal::create(&path("a-1-1")).expect("a file");
        closed.write(&Event::Closed).expect("written");
        Journal::create(&path("a-2-0")).expect("a file of another process");
        bury(folder.path(), "a-1-", 99).expect("written");

        let lives = read_all(folder.path(), "a").expect("no unknown line");
        let ends: Vec<_> = lives.iter().map(|life| life.events.last().map(|it| &it.1)).collect();
        assert_eq!(ends, [Some(&Event::Died), Some(&Event::Closed), None]);
        assert_eq!(lives[0].events.len(), 2, "the cut line is gone");
    }
}
