//! `millrace groups remove-members`: for one that hangs and still sends heartbeats, or a static
//! member that will not come back.

use clap::Args;
use millrace_net::client::group::Leaving;

use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    gaps::Gaps,
    output::print_lines,
};

/// Remove members from a group, so that their partitions are reassigned
#[derive(Debug, Args)]
pub(crate) struct RemoveMembers {
    #[command(flatten)]
    administration: Administration,
    /// Group ID
    #[arg(long, value_name = "ID")]
    group: String,
    #[command(flatten)]
    members: Members,
    /// Reason to send to the broker
    #[arg(long, default_value = "removed by an operator")]
    reason: String,
}

/// Whom.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct Members {
    /// Member ID, as shown by `groups describe --members`; may be repeated
    #[arg(long, value_name = "ID")]
    member: Vec<String>,
    /// group.instance.id of a static member; may be repeated
    #[arg(long, value_name = "ID")]
    instance: Vec<String>,
    /// Remove all members
    #[arg(long, conflicts_with_all = ["member", "instance"])]
    all: bool,
}

impl RemoveMembers {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let leaving: Vec<Leaving> = if self.members.all {
            let members = admin.describe_group(&self.group)?.members.into_iter();
            let leaving = members.map(|member| match member.instance_id {
                Some(instance_id) => Leaving::Static(instance_id),
                None => Leaving::Dynamic(member.member_id),
            });
            leaving.collect()
        } else {
            let dynamic = self.members.member.iter().cloned().map(Leaving::Dynamic);
            dynamic.chain(self.members.instance.iter().cloned().map(Leaving::Static)).collect()
        };
        if leaving.is_empty() {
            return Err(Failure::line(format!("group {} has no members", self.group)));
        }
        let results = admin.remove_members(&self.group, &leaving, &self.reason)?;
        let mut gaps = Gaps::default();
        let mut lines = Vec::new();
        for (member, result) in leaving.iter().zip(results) {
            let (Leaving::Dynamic(name) | Leaving::Static(name)) = member;
            match result {
                Ok(()) => lines.push(format!("Removed {name} from group {}.", self.group)),
                Err(error) => gaps.add(format_args!("member {name}"), error),
            }
        }
        gaps.fail(print_lines(&lines))
    }
}
