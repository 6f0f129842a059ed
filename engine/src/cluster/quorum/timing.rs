//! How much time the quorum's elections get. It does no I/O.
//!
//! The library's timeouts are fixed. On slow disks, each voter would start a new election before
//! the others have stored their votes. A voter that has voted therefore holds its own campaigns
//! back, for longer if its disk is slow or elections have failed.

use std::{cell::Cell, time::Duration};

use crate::{
    config::ClusterConfig,
    limits::{CAMPAIGN_DELAY, ELECTION_BACKOFF_MAX, ELECTION_TIMEOUT_MS, PEER_IDLE_MS},
};

/// The defaults of `controller.quorum.election.timeout.ms` and of its `fetch.timeout.ms`.
const DEFAULT_MS: (u64, u64) = (1_000, 2_000);

/// What Kafka's quorum timeouts mean here. Values below their defaults change nothing.
#[derive(Clone, Copy)]
pub(in crate::cluster) struct Timeouts {
    /// Added to both the lease and the election timeout, which a follower waits for in turn.
    extra_ms: u64,
    election: Duration,
    request: Duration,
}

impl Timeouts {
    pub(super) fn of(config: &ClusterConfig) -> Self {
        let election_ms = Some(config.quorum_election_ms).filter(|ms| *ms > DEFAULT_MS.0);
        Self {
            extra_ms: config.quorum_fetch_ms.saturating_sub(DEFAULT_MS.1) / 2,
            election: Duration::from_millis(election_ms.unwrap_or(0)),
            request: Duration::from_millis(config.quorum_request_ms.max(PEER_IDLE_MS)),
        }
    }

    /// The range of the library's election timeout.
    pub(super) fn range_ms(self) -> (u64, u64) {
        (ELECTION_TIMEOUT_MS.0 + self.extra_ms, ELECTION_TIMEOUT_MS.1 + self.extra_ms)
    }

    /// How long a member waits for the response to an append.
    pub(super) fn request(self) -> Duration {
        self.request
    }

    /// For how long after its leader's last message a voter refuses other candidates.
    pub(in crate::cluster) fn lease(self) -> Duration {
        Duration::from_millis(self.range_ms().1)
    }

    /// Whether the operator has given a silent leader more time.
    pub(in crate::cluster) fn is_patient(self) -> bool {
        self.extra_ms > 0
    }
}

/// When this voter may start an election.
#[derive(Default)]
pub(super) struct Backoff {
    is_voting: Cell<bool>,
    /// The elections in which it has voted since it last knew a leader.
    rounds: Cell<u32>,
    /// When it stored its vote in an undecided election, and the time that this election gets.
    open: Cell<Option<(Duration, Duration)>>,
}

impl Backoff {
    pub(super) fn begin_vote(&self) {
        self.is_voting.set(true);
    }

    /// Whether Raft waits for a vote to become durable.
    pub(super) fn is_voting(&self) -> bool {
        self.is_voting.get()
    }

    /// The other voters and then the winner need about as long as this vote `took`.
    pub(super) fn voted(&self, now: Duration, took: Duration, random: u64) {
        let failed = self.rounds.replace(self.rounds.get().saturating_add(1));
        let first = (took * 2).max(CAMPAIGN_DELAY);
        let time = first.saturating_mul(2_u32.saturating_pow(failed)).min(ELECTION_BACKOFF_MAX);
        self.open.set(Some((now, time + time * u32::from(random.to_le_bytes()[0]) / 256)));
        self.is_voting.set(false);
    }

    pub(super) fn found_leader(&self) {
        self.is_voting.set(false);
        self.rounds.set(0);
        self.open.set(None);
    }

    pub(super) fn may_campaign(&self, now: Duration, timeouts: Timeouts) -> bool {
        let is_over = |(at, time)| now >= at + timeouts.election + time;
        !self.is_voting() && self.open.get().is_none_or(is_over)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BrokerConfig;

    #[test]
    fn each_failed_election_doubles_the_wait_until_there_is_a_leader() {
        let (backoff, mut config) = (Backoff::default(), BrokerConfig::default().cluster);
        let wait_s = |config: &ClusterConfig| {
            backoff.voted(Duration::ZERO, Duration::from_secs(1), 0);
            (0..99).find(|s| backoff.may_campaign(Duration::from_secs(*s), Timeouts::of(config)))
        };
        assert_eq!([(); 4].map(|()| wait_s(&config)), [2, 4, 8, 8].map(Some));
        backoff.found_leader();
        config.quorum_election_ms = 20_000;
        assert_eq!(wait_s(&config), Some(22));
    }
}
