//! The outcome of an election, its effect on the partition, and its wording for operators.

use crate::{
    meta::records::partition::{NO_LEADER, PartitionState, Replicas},
    types::{ElectionWait, LeaderEpoch, NodeId},
};

/// Who leads and why, or which replicas the partition waits for and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Lead(NodeId, Basis),
    Wait(Replicas, Reason),
}

/// Why a replica may lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Basis {
    InSync,
    Eligible,
    /// Its log contains that of a complete replica, and is longer.
    LongerLog,
    /// It was the last complete replica, had lost its log, and has it again.
    Returned,
    Unclean,
}

/// Why a partition waits. The numbers are part of the peer protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reason {
    /// Running brokers have not reported their logs yet.
    Unreported = 0,
    /// The replica with the best log is still reading its tail, or cannot lead yet.
    BestNotReady = 1,
    /// All replicas that are known to be complete are offline.
    CompleteOffline = 2,
    /// The last complete log may have lost records, which the awaited replicas may still have.
    Comparison = 3,
    /// The last complete log is missing, unusable, too short or an old copy.
    LostLog = 4,
}

impl Reason {
    pub(crate) const ALL: [Self; 5] = [
        Self::Unreported,
        Self::BestNotReady,
        Self::CompleteOffline,
        Self::Comparison,
        Self::LostLog,
    ];

    /// Whether a disk has lost records, unlike in a mere stop or crash.
    pub(crate) fn follows_damage(self) -> bool {
        matches!(self, Self::Comparison | Self::LostLog)
    }

    pub(crate) fn explain(self, awaited: &[NodeId]) -> ElectionWait {
        let ids: Vec<_> = awaited.iter().map(|node| node.0.to_string()).collect();
        let joined = ids.join(if self == Self::CompleteOffline { " or " } else { ", " });
        let is_plural = ids.len() > 1 && self != Self::CompleteOffline;
        let brokers = format!("broker{} {joined}", if is_plural { "s" } else { "" });
        let text = match self {
            Self::Unreported => format!(
                "waiting for {brokers} to finish starting, because the election compares the logs"
            ),
            Self::BestNotReady => {
                format!("waiting for {brokers} to be ready, because the best log may be there")
            }
            Self::CompleteOffline => format!(
                "waiting for {brokers} to come back, because no other replica is known to have \
                 all committed records"
            ),
            Self::Comparison => format!(
                "waiting for {brokers} to come back, because the last complete log was corrupt or \
                 missing, and must be compared with all others"
            ),
            Self::LostLog => format!(
                "waiting for {brokers} to start with the latest disk, because the last complete \
                 log was there, and is now missing, unreadable, too short or an old copy"
            ),
        };
        ElectionWait { brokers: awaited.iter().map(|node| node.0).collect(), text }
    }
}

/// All that an election has found.
#[derive(Debug)]
pub(crate) struct Decision {
    /// The eligible replicas that another log has shown to be incomplete.
    disqualified: Replicas,
    verdict: Verdict,
}

impl Decision {
    pub(super) fn new(disqualified: Replicas, verdict: Verdict) -> Self {
        Self { disqualified, verdict }
    }

    /// Sets the leader, which is [`NO_LEADER`] if the partition must wait. The caller raises the
    /// leader epoch.
    pub(crate) fn apply(self, state: &mut PartitionState) -> Verdict {
        self.disqualified.iter().for_each(|node| state.mark_incomplete(*node));
        match self.verdict {
            Verdict::Wait(..) => state.leader = NO_LEADER,
            Verdict::Lead(leader, basis) => {
                assert!(state.replicas.contains(&leader), "only a replica leads");
                assert_eq!(state.isr.contains(&leader), basis == Basis::InSync);
                state.leader = leader;
                if basis != Basis::InSync {
                    begin_isr(state, basis);
                }
            }
        }
        self.verdict
    }
}

/// Makes the leader the only in-sync replica.
fn begin_isr(state: &mut PartitionState, basis: Basis) {
    let (leader, truncated) = (state.leader, state.suspect());
    state.eligible.extend(state.isr.drain(..));
    state.eligible.retain(|node| *node != leader && Some(*node) != truncated);
    state.emptied.retain(|node| *node != leader);
    state.isr.push(leader);
    if basis == Basis::Unclean {
        state.eligible.clear();
        state.unclean_epoch = Some(LeaderEpoch(state.leader_epoch.0 + 1));
    }
}
