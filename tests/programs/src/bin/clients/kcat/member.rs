//! kcat as a member of a group: one process, whose output becomes the dump.
//!
//! kcat prints records on its standard output and notes on the other which partitions it has.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{ChildStderr, Stdio};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use millrace_tests::kernel::{self, Signal};

use super::{FORMAT, end, kcat, parse};
use crate::Outcome;
use crate::client::end_file;
use crate::dump::{DumpWriter, Entry, Lane, Phase};
use crate::job::Job;

/// Reads as a member of a group until told to end. kcat commits by itself what it has read, or, for
/// a member with limits, nothing.
///
/// # Errors
/// kcat fails, or prints what its format string does not say.
pub(crate) fn share(job: &Job, dump: &Path) -> Outcome<()> {
    let membership = job.membership()?;
    let mut command = kcat(job);
    // Each record is printed at once.
    command.args(["-u", "-f", &format!("%t {FORMAT}"), "-X", "auto.offset.reset=earliest"]);
    command.args(["-X", "heartbeat.interval.ms=1000"]);
    command.args(["-X", &format!("session.timeout.ms={}", membership.session_timeout_ms)]);
    command.args(["-X", &format!("isolation.level={}", membership.isolation.name())]);
    if !membership.limits.is_empty() {
        // kcat takes `enable.auto.commit` for a setting of its topics, which says nothing in a
        // group.
        command.args(["-X", "enable.auto.offset.store=false"]);
    }
    command.args(["-G", &membership.group]).args(&job.topics);
    let mut process = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    end_when_told(process.id(), end_file(dump));
    let records = BufReader::new(process.stdout.take().ok_or("kcat has no output")?);
    let notes = process.stderr.take().ok_or("kcat has no error output")?;
    let report = Report { job, out: Mutex::new(DumpWriter::create(dump)?) };
    thread::scope(|scope| -> Outcome<()> {
        let told = scope.spawn(|| report.take_notes(notes));
        let read = report.take_records(records);
        if read.is_err() {
            process.kill()?;
        }
        read.and(told.join().map_err(|_| "the reader of kcat's notes panicked")?)
    })?;
    end(process)
}

/// Has kcat leave its group and end once the file `end` is there. Nobody waits for this: kcat may
/// end by itself.
fn end_when_told(pid: u32, end: PathBuf) {
    thread::spawn(move || {
        while !end.exists() {
            thread::sleep(Duration::from_millis(50));
        }
        let _gone = kernel::signal(pid, Signal::Terminate);
    });
}

/// The dump of a member, of which kcat prints the records and notes the partitions.
struct Report<'a> {
    job: &'a Job,
    out: Mutex<DumpWriter>,
}

impl Report<'_> {
    fn put(&self, entry: &Entry) -> Outcome<()> {
        let mut out = self.out.lock().unwrap_or_else(PoisonError::into_inner);
        out.put(entry)?;
        Ok(out.flush()?)
    }

    /// Records in [`FORMAT`] behind the names of their topics.
    fn take_records(&self, mut input: impl BufRead) -> Outcome<()> {
        let mut name = Vec::new();
        while input.read_until(b' ', &mut name)? > 0 {
            let topic = self.job.topic_index(std::str::from_utf8(&name)?.trim_end())?;
            let mut line = Vec::new();
            input.read_until(b'\n', &mut line)?;
            let (offset, record) = parse(&line, &mut input)?;
            self.put(&Entry::Read { phase: Phase::Beginning, topic, offset, record })?;
            name.clear();
        }
        Ok(())
    }

    fn take_notes(&self, notes: ChildStderr) -> Outcome<()> {
        for line in BufReader::new(notes).lines() {
            let line = line?;
            if let Some(lanes) = assignment(self.job, &line) {
                self.put(&Entry::Owns { lanes })?;
            } else if line.contains("ERROR") {
                eprintln!("{line}");
            }
        }
        Ok(())
    }
}

/// The partitions that a member has after a note such as `% Group g rebalanced (memberid m):
/// assigned: some-topic [0], other [3]`; none after one that they are revoked.
fn assignment(job: &Job, note: &str) -> Option<Vec<Lane>> {
    if note.contains("): revoked: ") {
        return Some(Vec::new());
    }
    let (_, assigned) = note.split_once("): assigned: ")?;
    let lane = |one: &str| {
        let (topic, partition) = one.strip_suffix(']')?.split_once(" [")?;
        Some((job.topic_index(topic).ok()?, partition.parse().ok()?))
    };
    assigned.trim_end().split(", ").filter(|one| !one.is_empty()).map(lane).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::corpus::{Corpus, Profile, Shape};

    #[test]
    fn notes_tell_the_partitions_of_a_member() {
        let shape = Shape { records: 20, seed: 1, now_ms: 1_800_000_000_000 };
        let corpus = Corpus::new(shape, Profile { kcat: true, ..Profile::FULL });
        let job = Job::new("127.0.0.1:9092", Path::new("/tmp/corpus"), "t", &corpus);
        let told =
            |note: &str| assignment(&job, &format!("% Group g rebalanced (memberid m): {note}"));
        assert_eq!(told("assigned: t-acked [0], t-unacked-2 [5]"), Some(vec![(0, 0), (2, 5)]));
        assert_eq!(told("assigned: "), Some(Vec::new()));
        assert_eq!(told("revoked: t-acked [0]"), Some(Vec::new()));
        assert_eq!(assignment(&job, "% Reached end of topic t-acked [0] at offset 3"), None);
    }
}
