//! One test of a suite: a process that is run to its end, or to the end of its time.

use std::{
    fmt, fs, io,
    process::{Command, Stdio},
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use millrace_tests::{kernel, transcript::Transcript};

/// How a test ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// As its authors want it to.
    Passed,
    /// Otherwise, or not at all.
    Failed,
    /// It found that it does not apply.
    Skipped,
}

impl Verdict {
    /// All of them.
    const ALL: [Self; 3] = [Self::Passed, Self::Failed, Self::Skipped];

    /// The word in files of results.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::Skipped => "skipped",
        }
    }

    /// The verdict that `word` stands for.
    pub(crate) fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|verdict| verdict.word() == word)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.word())
    }
}

/// One test, ready to run.
pub(crate) struct Case {
    /// Its name in its suite.
    pub name: String,
    /// What runs it and nothing else; any exit code but 0 is a failure.
    pub command: Command,
    /// How long it may take.
    pub limit: Duration,
    /// What it says of a test where its exit code is 0: a runner that found no such test, or one
    /// that does not apply, ends well too.
    pub read: fn(&str) -> Verdict,
}

impl Case {
    /// Tries it until the majority of `tries` is known; the verdict, and what was said last. All
    /// that it says goes into `transcript`.
    ///
    /// # Errors
    /// The transcript cannot be written.
    pub(crate) fn judge(
        &mut self,
        tries: usize,
        transcript: &Mutex<Transcript>,
    ) -> io::Result<(Verdict, String)> {
        let majority = tries / 2 + 1;
        let (mut passed, mut failed) = (0, 0);
        loop {
            let begun = Instant::now();
            let (verdict, said) = self.attempt();
            let (name, seconds) = (&self.name, begun.elapsed().as_secs_f64());
            let mut transcript = transcript.lock().unwrap_or_else(PoisonError::into_inner);
            transcript.add(&format!("{name}: {verdict}, {seconds:.1} s"), &self.command, &said)?;
            match verdict {
                Verdict::Skipped => return Ok((verdict, said)),
                Verdict::Passed => passed += 1,
                Verdict::Failed => failed += 1,
            }
            if passed >= majority || failed >= majority {
                return Ok((verdict, said));
            }
        }
    }

    fn attempt(&mut self) -> (Verdict, String) {
        match self.run() {
            Ok((true, said)) => ((self.read)(&said), said),
            Ok((false, said)) => (Verdict::Failed, said),
            Err(error) => (Verdict::Failed, error.to_string()),
        }
    }

    /// Whether it ended well in time, and what it said. Output goes through a file, which nobody
    /// has to empty while the test runs.
    fn run(&mut self) -> io::Result<(bool, String)> {
        let output = tempfile::NamedTempFile::new()?;
        let out = output.reopen()?;
        // Both write at one position: opened twice, the file would have one text over the other.
        let error = out.try_clone()?;
        kernel::end_with_parent(&mut self.command);
        let mut process = self.command.stdin(Stdio::null()).stdout(out).stderr(error).spawn()?;
        let ended = kernel::wait_within(self.limit, &mut process)?;
        let mut said = String::from_utf8_lossy(&fs::read(output.path())?).into_owned();
        if ended.is_none() {
            said.push_str(&format!("\nnot done within {} s\n", self.limit.as_secs()));
        }
        Ok((ended.is_some_and(|status| status.success()), said))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge(script: &str, limit_ms: u64, tries: usize) -> (Verdict, String) {
        let folder = tempfile::tempdir().expect("a folder");
        let transcript = Transcript::begin(folder.path().join("said")).expect("writable");
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        let limit = Duration::from_millis(limit_ms);
        let read =
            |said: &str| if said.contains("SKIP") { Verdict::Skipped } else { Verdict::Passed };
        let mut case = Case { name: "t".into(), command, limit, read };
        case.judge(tries, &Mutex::new(transcript)).expect("writable")
    }

    #[test]
    fn most_of_the_tries_decide() {
        let folder = tempfile::tempdir().expect("a folder");
        let count = folder.path().join("count").display().to_string();
        // Passes from the `n`th try on.
        let from = |n: usize| format!("echo x >> {count}; test $(wc -l < {count}) -ge {n}");
        assert_eq!(judge(&from(2), 9_000, 3).0, Verdict::Passed);
        fs::remove_file(&count).expect("made above");
        assert_eq!(judge(&from(3), 9_000, 3).0, Verdict::Failed);
    }

    #[test]
    fn a_skip_and_the_end_of_time_are_told() {
        assert_eq!(judge("echo SKIP", 9_000, 1).0, Verdict::Skipped);
        let (verdict, said) = judge("echo begun; sleep 600", 300, 1);
        assert_eq!(verdict, Verdict::Failed);
        assert!(said.contains("begun") && said.contains("not done within"), "{said}");
    }

    #[test]
    fn complaints_stand_between_the_lines_of_the_output() {
        let (_, said) = judge("echo first; echo second >&2; echo third", 9_000, 1);
        assert_eq!(said, "first\nsecond\nthird\n");
    }
}
