//! One member of a group: a process of a client, and what it reports while it runs.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use millrace_tests::kernel;

use crate::Outcome;
use crate::client::{self, Task};
use crate::corpus::Record;
use crate::dump::{DumpReader, Entry, Lane};

/// A client leaves its group and ends within this time.
const END_LIMIT: Duration = Duration::from_secs(60);

/// A running member; killed when dropped.
pub(crate) struct Member {
    process: Child,
    dump: DumpReader,
    /// See [`client::end_file`].
    end: PathBuf,
    /// Its partitions, as it says.
    pub owned: BTreeSet<Lane>,
    is_killed: bool,
}

impl Member {
    /// Starts `command` with this task sheet and dump.
    ///
    /// # Errors
    /// Those of files and processes.
    pub(crate) fn start(command: &mut Command, sheet: &Path, dump: &Path) -> Outcome<Self> {
        // There before its writer, for the reader.
        File::create(dump)?;
        let (reader, end) = (DumpReader::open(dump)?, client::end_file(dump));
        let process = client::start(command, sheet, Task::Share, dump)?;
        Ok(Self { process, dump: reader, end, owned: BTreeSet::new(), is_killed: false })
    }

    /// The next record that it has read, with its topic and offset; `None` where there is none yet.
    ///
    /// # Errors
    /// A dump that is not one of a member.
    pub(crate) fn next_record(&mut self) -> Outcome<Option<(u8, i64, Record)>> {
        while let Some(entry) = self.dump.next_whole_entry()? {
            match entry {
                Entry::Read { topic, offset, record, .. } => {
                    return Ok(Some((topic, offset, record)));
                }
                Entry::Owns { lanes } => self.owned = lanes.into_iter().collect(),
                Entry::Acked { .. } | Entry::Ends { .. } => {
                    return Err("a member of a group only reads".into());
                }
            }
        }
        Ok(None)
    }

    /// Makes sure that it runs, unless it was killed.
    ///
    /// # Errors
    /// It has ended by itself.
    pub(crate) fn check(&mut self) -> Outcome<()> {
        match self.process.try_wait()? {
            Some(status) if !self.is_killed => Err(format!("a member ended with {status}").into()),
            _ => Ok(()),
        }
    }

    /// Ends its process without a chance to do anything.
    ///
    /// # Errors
    /// It cannot be waited for.
    pub(crate) fn kill(&mut self) -> Outcome<()> {
        self.is_killed = true;
        kernel::end_tree(self.process.id());
        self.process.wait()?;
        Ok(())
    }

    /// Tells it to leave the group and to end.
    ///
    /// # Errors
    /// Those of files.
    pub(crate) fn tell_to_end(&self) -> Outcome<()> {
        File::create(&self.end)?;
        Ok(())
    }

    /// Waits for its end, unless it was killed.
    ///
    /// # Errors
    /// It does not end in time, or not with exit code 0.
    pub(crate) fn wait(&mut self) -> Outcome<()> {
        if self.is_killed {
            return Ok(());
        }
        match kernel::wait_within(END_LIMIT, &mut self.process)? {
            Some(status) if status.success() => Ok(()),
            Some(status) => Err(format!("a member ended with {status}").into()),
            None => Err("a member does not leave its group".into()),
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // Once it was waited for, its id may be another's.
        if matches!(self.process.try_wait(), Ok(None)) {
            kernel::end_tree(self.process.id());
            let _ = self.process.wait();
        }
    }
}
