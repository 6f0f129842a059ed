//! Who may commit offsets for a classic group, and which of them are in use.

use std::collections::BTreeSet;

use super::{
    super::{
        call::{Caller, Refusal},
        offsets::Use,
        state::State,
        subscription::Subscription,
    },
    Context, Group,
};

/// Type of the groups whose metadata names topics.
pub(super) const CONSUMER: &str = "consumer";

impl Group {
    /// Whether this caller may commit offsets now; if so, it was heard of.
    pub(in super::super) fn check_commit(
        &mut self,
        caller: &Caller,
        context: &Context<'_>,
    ) -> Result<(), Refusal> {
        // Tools, and consumers that assign themselves, are no members: they may while there are
        // none.
        if caller.generation < 0 && self.state == State::Empty {
            return Ok(());
        }
        self.check_caller(caller)?;
        if self.state == State::CompletingRebalance {
            return Err(Refusal::RebalanceInProgress);
        }
        self.member_mut(&caller.member_id).heard_of(context.now.monotonic_ms);
        Ok(())
    }

    /// Whether a producer may commit offsets for this consumer. It may during a rebalance too.
    pub(in super::super) fn check_transactional_commit(
        &self,
        caller: &Caller,
    ) -> Result<(), Refusal> {
        let is_unmanaged = caller.generation < 0 && self.state == State::Empty;
        if is_unmanaged { Ok(()) } else { self.check_caller(caller) }
    }

    /// Offsets can be deleted while there are no members, or their topics are known.
    pub(in super::super) fn check_delete_offsets(&self) -> Result<(), Refusal> {
        let is_open = self.members.is_empty() || self.is_of_consumers();
        if is_open { Ok(()) } else { Err(Refusal::NotEmpty) }
    }

    pub(in super::super) fn is_of_consumers(&self) -> bool {
        self.protocol_type.as_deref() == Some(CONSUMER)
    }

    /// The topics that its members read; `None` where that cannot be told.
    fn subscribed_topics(&self) -> Option<BTreeSet<String>> {
        let mut topics = BTreeSet::new();
        let protocol = self.protocol.as_deref().unwrap_or_default();
        for member in self.members.values() {
            if !self.is_of_consumers() {
                return None;
            }
            topics.extend(Subscription::parse(&member.metadata(protocol))?.topics);
        }
        Some(topics)
    }

    /// Offsets are kept for some time: of a group without members since they left, of one that only
    /// ever had offsets since each was committed, and of consumers since then too, where nobody
    /// reads the topic any more.
    pub(in super::super) fn use_of_offsets(&self) -> Use {
        let had_members = self.protocol_type.is_some();
        let since_ms = (had_members && self.state_timestamp_ms != -1)
            .then_some(self.state_timestamp_ms)
            .filter(|_| self.state == State::Empty);
        Use {
            topics: self.subscribed_topics(),
            is_settled: matches!(self.state, State::Empty | State::Stable),
            unused_since_ms: since_ms,
        }
    }
}
