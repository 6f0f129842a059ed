//! The limits that Kafka lacks and that growth can reach, and how much of each is in use.

use std::fmt;

/// From this share of a limit on, the log and `cluster health` name it. So does an alert rule.
const HIGH_RATIO: f64 = 0.8;

/// From this share on, large requests may already be refused.
const CRITICAL_RATIO: f64 = 0.95;

/// One kind of limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    name: &'static str,
    unit: &'static str,
    advice: &'static str,
    /// Whether it refuses producers or consumers, and not only an operator's changes.
    stops_clients: bool,
}

impl Limit {
    pub const PRODUCER_STATE: Self = Self {
        name: "producer_state",
        unit: "bytes of producer state",
        advice: "At the limit, new idempotent producers get KAFKA_STORAGE_ERROR and retry. Reuse \
                 producers, lower producer.id.expiration.ms, or raise \
                 millrace.producer.state.bytes and restart.",
        stops_clients: true,
    };
    pub const GROUP_MEMBERS: Self = Self {
        name: "group_members",
        unit: "bytes of group members",
        advice: "New members cannot join at the limit. Add memory or brokers, or raise \
                 millrace.group.members.bytes and restart.",
        stops_clients: true,
    };
    pub const GROUP_OFFSETS: Self = Self {
        name: "group_offsets",
        unit: "bytes of committed offsets",
        advice: "New groups cannot commit at the limit. Delete unused groups, lower \
                 offsets.retention.minutes, or raise millrace.group.offsets.bytes and restart.",
        stops_clients: true,
    };
    pub const GROUP_RECORD: Self = Self {
        name: "group_record",
        unit: "bytes in one group's record",
        advice: "A larger group cannot form. Split the group, or raise max.message.bytes of \
                 __consumer_offsets.",
        stops_clients: true,
    };
    pub const TRANSACTIONAL_IDS: Self = Self {
        name: "transactional_ids",
        unit: "transactional IDs",
        advice: "New IDs are refused at the limit. Lower transactional.id.expiration.ms, or \
                 raise millrace.transaction.max.ids and restart.",
        stops_clients: true,
    };
    pub const OPEN_TRANSACTIONS: Self = Self {
        name: "open_transactions",
        unit: "open transactions",
        advice: "New transactions wait at the limit. Raise millrace.transaction.max.open.",
        stops_clients: true,
    };
    pub const ABORTED_TRANSACTIONS: Self = Self {
        name: "aborted_transactions",
        unit: "aborted transactions",
        advice: "New transactions are refused at the limit. Shorten the topic's retention, or \
                 delete old records.",
        stops_clients: true,
    };
    pub const PARTITION_PRODUCERS: Self = Self {
        name: "partition_producers",
        unit: "idempotent producers",
        advice: "At the limit, new producers get KAFKA_STORAGE_ERROR and retry. Reuse producers, \
                 or spread them over more partitions.",
        stops_clients: true,
    };
    pub const PARTITION_TRANSACTIONS: Self = Self {
        name: "partition_transactions",
        unit: "open transactions",
        advice: "New transactions are refused at the limit. Spread them over more partitions.",
        stops_clients: true,
    };
    pub const PARTITIONS: Self = Self::of_metadata(
        "partitions",
        "partitions",
        "Delete unused ones, or raise millrace.max.partitions on all nodes and restart.",
    );
    pub const ACLS: Self = Self::of_metadata(
        "acls",
        "ACLs",
        "Delete unused ones, or raise millrace.max.acls on all nodes and restart.",
    );
    pub const ACL_BYTES: Self = Self::of_metadata(
        "acl_bytes",
        "bytes of ACLs",
        "Delete unused ones, or use prefixed ACLs. A millrace.max.acls above 233,000 allows more.",
    );
    pub const SCRAM_CREDENTIALS: Self = Self::of_metadata(
        "scram_credentials",
        "SCRAM credentials",
        "Delete unused ones, or raise millrace.max.scram.entries on all nodes and restart.",
    );
    pub const GROUP_SETTINGS: Self = Self::of_metadata(
        "group_settings",
        "groups with their own settings",
        "Delete unused ones, or raise millrace.max.group.settings on all nodes and restart.",
    );
    pub const QUOTAS: Self = Self::of_metadata(
        "quotas",
        "users, client IDs and addresses with quotas",
        "Delete unused ones, or raise millrace.max.quotas on all nodes and restart.",
    );

    const ALL: &[Self] = &[
        Self::PRODUCER_STATE,
        Self::GROUP_MEMBERS,
        Self::GROUP_OFFSETS,
        Self::GROUP_RECORD,
        Self::TRANSACTIONAL_IDS,
        Self::OPEN_TRANSACTIONS,
        Self::ABORTED_TRANSACTIONS,
        Self::PARTITION_PRODUCERS,
        Self::PARTITION_TRANSACTIONS,
        Self::PARTITIONS,
        Self::ACLS,
        Self::ACL_BYTES,
        Self::SCRAM_CREDENTIALS,
        Self::GROUP_SETTINGS,
        Self::QUOTAS,
    ];

    const fn of_metadata(name: &'static str, unit: &'static str, advice: &'static str) -> Self {
        Self { name, unit, advice, stops_clients: false }
    }

    /// Its use in `place`, such as a shard or a partition.
    pub fn at(self, place: &str, (used, max): (usize, usize)) -> LimitUse {
        LimitUse { limit: self, place: place.to_owned(), used, max }
    }
}

/// How much of one limit is in use. It displays as a clause for an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitUse {
    limit: Limit,
    place: String,
    used: usize,
    max: usize,
}

impl LimitUse {
    /// The limit's name, which is the label of its metric.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.limit.name
    }

    /// What happens at the limit and what to do, in whole sentences.
    #[must_use]
    pub fn advice(&self) -> &'static str {
        self.limit.advice
    }

    /// The share that is in use. It can exceed 1, for example after a failover.
    #[must_use]
    pub fn ratio(&self) -> f64 {
        if self.max == 0 { 1.0 } else { self.used as f64 / self.max as f64 }
    }

    /// Whether an operator should be warned.
    #[must_use]
    pub fn is_high(&self) -> bool {
        self.ratio() >= HIGH_RATIO
    }

    /// Whether producers or consumers are refused, or will be soon.
    #[must_use]
    pub fn is_critical(&self) -> bool {
        self.limit.stops_clients && self.ratio() >= CRITICAL_RATIO
    }

    /// The highest use of each limit.
    pub fn highest(all: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut highest = Vec::<Self>::new();
        for next in all {
            match highest.iter_mut().find(|it| it.name() == next.name()) {
                Some(known) if known.ratio() < next.ratio() => *known = next,
                Some(_) => {}
                None => highest.push(next),
            }
        }
        highest
    }

    /// The name, the use, the limit and the place, separated by spaces, as a broker sends them.
    #[must_use]
    pub fn to_line(&self) -> String {
        format!("{} {} {} {}", self.name(), self.used, self.max, self.place)
    }

    /// Reads [`LimitUse::to_line`]. `None` if the line is malformed or the limit is unknown.
    #[must_use]
    pub fn from_line(line: &str) -> Option<Self> {
        let mut fields = line.splitn(4, ' ');
        let name = fields.next()?;
        let limit = Limit::ALL.iter().find(|it| it.name == name)?;
        let numbers = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        Some(limit.at(fields.next()?, numbers))
    }
}

impl fmt::Display for LimitUse {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { limit: Limit { name, unit, .. }, place, used, max } = self;
        let percent = self.ratio() * 100.0;
        write!(out, "the limit {name} is {percent:.0} % used: {place} has {used} of {max} {unit}")
    }
}
