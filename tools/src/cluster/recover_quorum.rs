//! `millrace cluster recover-quorum`: shows what a survivor has, asks, and makes it the only voter.

use std::{collections::BTreeMap, io};

use clap::Args;
use millrace_engine::{cluster::QuorumRecovery, meta::Image, types::NodeId};

use crate::{
    failure::{Failure, Outcome},
    output::Output,
    serve::SettingsOrFile,
};

/// The partitions that one line names.
const NAMED_MAX: usize = 10;

const RISKS: &str = "\
What may be lost:
  - Changes of topics, settings, ACLs, users and assignments that this node had not received.
  - Records, if a replica left the ISR after that last entry and is elected.";

/// Rebuild the quorum from this stopped node, after the disks of most voters are lost
///
/// The node becomes the only voter, with the metadata that it has. The other nodes then join it.
/// Stop all nodes first, and run this on exactly one: the survivor with the newest last entry.
/// The node cancels the recovery at its next start if most of the old voters are running then.
#[derive(Debug, Args)]
pub(crate) struct RecoverQuorum {
    #[command(flatten)]
    settings: SettingsOrFile,
    /// Only show what this node has and what may be lost
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, conflicts_with = "dry_run")]
    yes: bool,
}

impl RecoverQuorum {
    pub(super) fn run(self) -> Outcome {
        let (recovery, mut output) = (QuorumRecovery::plan(self.settings.load()?)?, Output::new());
        let node = recovery.image().node_id().0;
        let shown = describe(&recovery).iter().try_for_each(|line| output.line(line));
        let shown = shown.and_then(|()| output.flush());
        if self.dry_run {
            return shown;
        }
        shown.map_err(|_| Failure::line("cannot write to standard output; nothing was changed"))?;
        if !self.yes && !confirm(&mut output, node) {
            return Err(Failure::line(
                "not confirmed, so nothing was changed; answer y, or pass --yes",
            ));
        }
        let copy = recovery.apply()?;
        output
            .line(&format!("Node {node} is the only voter. Its old file is {}.", copy.display()))?;
        output.line("Start it, wait until it is ready, and then start the other nodes.")?;
        output.flush()
    }
}

fn confirm(output: &mut Output, node: i32) -> bool {
    let (question, mut answer) =
        (format!("Make node {node} the only voter? [y/N] "), String::new());
    output.bytes(question.as_bytes()).and_then(|()| output.flush()).is_ok()
        && io::stdin().read_line(&mut answer).is_ok()
        && matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
}

fn describe(recovery: &QuorumRecovery) -> Vec<String> {
    let (image, (term, index)) = (recovery.image(), recovery.last_entry());
    let brokers: Vec<_> = image.brokers().map(|broker| broker.node).collect();
    let partitions: usize = image.topics().map(|topic| topic.partitions.len()).sum();
    let mut lines = vec![
        format!("Node:       {} of cluster {}", image.node_id().0, image.cluster_id()),
        format!("Last entry: term {term}, index {index}"),
        format!("Voters:     {}", list(recovery.voters())),
        format!("Brokers:    {}", list(&brokers)),
        format!("Topics:     {}, with {partitions} partitions", image.topics().count()),
        RISKS.to_owned(),
    ];
    for (nodes, names) in held_elsewhere(image) {
        let more = if names.len() > NAMED_MAX { ", ..." } else { "" };
        lines.push(format!(
            "  - Records of {} partition(s), unless one of the brokers [{}] has kept its disk: \
             {}{more}",
            names.len(),
            list(&nodes),
            names[..names.len().min(NAMED_MAX)].join(", ")
        ));
    }
    lines
}

/// The partitions that this node cannot lead after a clean election, by the brokers that can.
fn held_elsewhere(image: &Image) -> BTreeMap<Vec<NodeId>, Vec<String>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for topic in image.topics() {
        let partitions = topic.partitions.iter().enumerate();
        for (index, state) in partitions.filter(|(_, it)| !it.is_electable(image.node_id())) {
            let mut nodes: Vec<_> = state.isr.iter().chain(&state.eligible).copied().collect();
            nodes.sort_unstable();
            groups.entry(nodes).or_default().push(format!("{}-{index}", topic.name));
        }
    }
    groups
}

fn list(nodes: &[NodeId]) -> String {
    nodes.iter().map(|node| node.0.to_string()).collect::<Vec<_>>().join(", ")
}
