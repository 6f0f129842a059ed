//! What a benchmark says and asks before it writes. A script is never asked, and is refused only if
//! records could be lost.

use std::io::{self, IsTerminal};

use clap::Args;
use millrace_bench::{preflight::Preflight, scenario::Scenario};
use millrace_engine::{notice, text::escape_controls};

use crate::{
    failure::{Failure, Outcome},
    output::Output,
};

/// The answers that can be given beforehand.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Consent {
    /// Check the permissions and the topic, print how much would be written and the first templated
    /// records, and write nothing; hosts are not contacted or checked
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask on a terminal, for example before a running cluster is saturated
    #[arg(long, short = 'y')]
    yes: bool,
    /// Write to a --topic that holds other records; its consumers get the invented records, and
    /// retention or compaction may delete the real ones
    #[arg(long)]
    allow_used_topic: bool,
}

impl Consent {
    /// States what was `found`, and returns whether to write. Fails if the user does not agree.
    pub(crate) fn obtain(self, found: &Preflight) -> Outcome<bool> {
        let volume = escape_controls(&found.volume);
        if self.dry_run {
            let mut output = Output::new();
            output.line(&format!("Without --dry-run, this command {volume}"))?;
            output.flush()?;
        } else {
            notice!("millrace: {volume}");
        }
        for line in &found.warnings {
            notice!("millrace: {}", escape_controls(line));
        }
        if let Some(used) = found.used_topic.as_ref().filter(|_| !self.allow_used_topic) {
            let risk = format!(
                "{}; its consumers would get invented records, and retention or compaction may \
                 delete the real ones",
                escape_controls(used)
            );
            if !self.may_ask() {
                return Err(Failure::line(format!(
                    "{risk}; choose another --topic, or pass --allow-used-topic"
                )));
            }
            confirm(&format!("{risk}. Write to it anyway?"), "--allow-used-topic")?;
        }
        if self.may_ask() && found.saturates {
            confirm("This saturates the cluster, which slows its other clients. Go on?", "--yes")?;
        } else if self.may_ask() && !found.warnings.is_empty() {
            confirm("Go on?", "--yes")?;
        }
        Ok(!self.dry_run)
    }

    /// Asks how many producers share the load of a payload topic, or else returns a notice.
    pub(crate) fn ask_for_producers(
        self,
        scenario: &mut Scenario,
        ids: usize,
    ) -> Outcome<Option<String>> {
        let hint = format!("its newest records have {ids} producer IDs");
        if !self.may_ask() {
            return Ok(Some(format!(
                "one producer sends the load, and more would send smaller batches; pass \
                 --producers with the number that write to --payload-topic ({hint})"
            )));
        }
        let answer = ask(&format!("How many producers write to --payload-topic ({hint})? [1]"))?;
        if !answer.is_empty() {
            scenario.producers = answer
                .parse()
                .map_err(|_| Failure::line("expected a number of producers, such as 4"))?;
        }
        Ok(None)
    }

    fn may_ask(self) -> bool {
        !self.yes
            && !self.dry_run
            && io::stdin().is_terminal()
            && io::stdout().is_terminal()
            && io::stderr().is_terminal()
    }
}

fn ask(question: &str) -> Outcome<String> {
    millrace_engine::notice::flush();
    let (mut output, mut answer) = (Output::new(), String::new());
    output.bytes(format!("{question} ").as_bytes())?;
    output.flush()?;
    io::stdin()
        .read_line(&mut answer)
        .map_err(|error| Failure::line(format!("cannot read the answer: {error}")))?;
    Ok(answer.trim().to_ascii_lowercase())
}

fn confirm(question: &str, flag: &str) -> Outcome {
    if matches!(&*ask(&format!("{question} [y/N]"))?, "y" | "yes") {
        return Ok(());
    }
    Err(Failure::line(format!("not confirmed, so nothing was written; answer y, or pass {flag}")))
}
