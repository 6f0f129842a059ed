//! What members of a group tell each other through the broker: Kafka's ConsumerProtocol, bytes that
//! only consumers read.
//!
//! Both structures start with a version. As in Kafka, a newer one is read as far as it is known,
//! and bytes behind are passed over. Nothing grows by a claimed count.

use std::{collections::BTreeSet, sync::Arc};

use millrace_base::fields::Fields;

use crate::error::{ClientError, Kind, Result};

/// Partitions of topics, in order.
pub type Partitions = BTreeSet<(Arc<str>, i32)>;

/// The version that is written: with a generation (2) and a rack (3).
const VERSION: i16 = 3;

/// From this version on a subscription says what its member owns.
const OWNED_SINCE: i16 = 1;

/// From this version on it says since which generation.
const GENERATION_SINCE: i16 = 2;

/// What a member wants, and has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Subscription {
    /// Topics it reads.
    pub(crate) topics: BTreeSet<Arc<str>>,
    /// What its way of assigning partitions wants to know, if anything.
    pub(crate) user_data: Option<Vec<u8>>,
    /// Partitions it reads now and would like to keep.
    pub(crate) owned: Partitions,
    /// The generation in which it got them; -1 if it has none or does not tell.
    pub(crate) generation: i32,
}

impl Subscription {
    /// As JoinGroup carries it.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = VERSION.to_be_bytes().to_vec();
        put_count(&mut out, self.topics.len());
        for topic in &self.topics {
            put_string(&mut out, topic);
        }
        put_data(&mut out, self.user_data.as_deref());
        put_partitions(&mut out, &self.owned);
        out.extend(self.generation.to_be_bytes());
        // No rack.
        out.extend((-1_i16).to_be_bytes());
        out
    }

    /// Reads what a member has sent.
    ///
    /// # Errors
    /// `Protocol` when it is of no such form.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self> {
        let read = || {
            let mut fields = Fields::new(bytes);
            let version = read_version(&mut fields)?;
            let mut topics = BTreeSet::new();
            for _ in 0..fields.i32()? {
                topics.insert(Arc::from(fields.string()?));
            }
            let user_data = fields.nullable_bytes()?.map(<[u8]>::to_vec);
            let owned = if version >= OWNED_SINCE {
                read_partitions(&mut fields)?
            } else {
                Partitions::new()
            };
            let generation = if version >= GENERATION_SINCE { fields.i32()? } else { -1 };
            Some(Self { topics, user_data, owned, generation })
        };
        read().ok_or_else(|| invalid_response("subscription"))
    }
}

/// The assignment of `partitions`, as SyncGroup carries it.
pub(crate) fn encode_assignment(partitions: &Partitions) -> Vec<u8> {
    let mut out = VERSION.to_be_bytes().to_vec();
    put_partitions(&mut out, partitions);
    put_data(&mut out, None);
    out
}

/// The partitions of an assignment; none where there are no bytes, as while a group rebalances.
///
/// # Errors
/// `Protocol` when it is of no such form.
pub(crate) fn decode_assignment(bytes: &[u8]) -> Result<Partitions> {
    if bytes.is_empty() {
        return Ok(Partitions::new());
    }
    let mut fields = Fields::new(bytes);
    read_version(&mut fields)
        .and_then(|_| read_partitions(&mut fields))
        .ok_or_else(|| invalid_response("assignment"))
}

fn invalid_response(what: &str) -> ClientError {
    ClientError::new(
        Kind::Protocol,
        format!("a group member's {what} is not in the consumer protocol format"),
    )
}

fn put_count(out: &mut Vec<u8>, count: usize) {
    out.extend(i32::try_from(count).unwrap_or(i32::MAX).to_be_bytes());
}

/// Names of topics have 249 bytes at most; what a caller made longer is refused by the broker.
fn put_string(out: &mut Vec<u8>, text: &str) {
    let length = i16::try_from(text.len()).unwrap_or(i16::MAX);
    out.extend(length.to_be_bytes());
    out.extend(text.bytes().take(usize::from(length.unsigned_abs())));
}

fn put_data(out: &mut Vec<u8>, data: Option<&[u8]>) {
    match data {
        Some(data) => {
            put_count(out, data.len());
            out.extend(data);
        }
        None => out.extend((-1_i32).to_be_bytes()),
    }
}

fn put_partitions(out: &mut Vec<u8>, partitions: &Partitions) {
    let topics: BTreeSet<&Arc<str>> = partitions.iter().map(|(topic, _)| topic).collect();
    put_count(out, topics.len());
    for topic in topics {
        put_string(out, topic);
        let first = (topic.clone(), i32::MIN);
        let of_topic: Vec<i32> = partitions
            .range(first..)
            .take_while(|(name, _)| name == topic)
            .map(|(_, partition)| *partition)
            .collect();
        put_count(out, of_topic.len());
        out.extend(of_topic.iter().flat_map(|partition| partition.to_be_bytes()));
    }
}

fn read_version(fields: &mut Fields<'_>) -> Option<i16> {
    fields.i16().filter(|version| *version >= 0)
}

fn read_partitions(fields: &mut Fields<'_>) -> Option<Partitions> {
    let mut partitions = Partitions::new();
    for _ in 0..fields.i32()? {
        let topic: Arc<str> = fields.string()?.into();
        for _ in 0..fields.i32()? {
            partitions.insert((topic.clone(), fields.i32()?));
        }
    }
    Some(partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partitions(list: &[(&str, i32)]) -> Partitions {
        list.iter().map(|(topic, partition)| (Arc::from(*topic), *partition)).collect()
    }

    #[test]
    fn subscriptions_are_those_of_kafka() {
        let subscription = Subscription {
            topics: ["a".into(), "bc".into()].into(),
            user_data: None,
            owned: partitions(&[("a", 1), ("a", 0)]),
            generation: 7,
        };
        let expected: &[u8] = b"\0\x03\0\0\0\x02\0\x01a\0\x02bc\xff\xff\xff\xff\
            \0\0\0\x01\0\x01a\0\0\0\x02\0\0\0\0\0\0\0\x01\0\0\0\x07\xff\xff";
        assert_eq!(subscription.encode(), expected);
        assert_eq!(Subscription::decode(expected), Ok(subscription));
        for length in 0..expected.len() - 2 {
            assert!(Subscription::decode(&expected[..length]).is_err(), "{length}");
        }
    }

    #[test]
    fn older_and_newer_versions_are_read_as_far_as_they_are_known() {
        let old = Subscription::decode(b"\0\0\0\0\0\x01\0\x01a\0\0\0\x01x").expect("version 0");
        let expected = (Some(b"x".to_vec()), Partitions::new(), -1);
        assert_eq!((old.user_data, old.owned, old.generation), expected);
        let newer = b"\0\x09\0\0\0\0\xff\xff\xff\xff\0\0\0\0\0\0\0\x05\xff\xffmore";
        assert_eq!(Subscription::decode(newer).expect("version 9").generation, 5);
        assert!(Subscription::decode(b"\xff\xff\0\0\0\0\xff\xff\xff\xff").is_err());
    }

    #[test]
    fn assignments_come_back_and_damage_does_not() {
        let assigned = partitions(&[("a", 2), ("b", 0), ("b", 5)]);
        let bytes = encode_assignment(&assigned);
        assert_eq!(decode_assignment(&bytes), Ok(assigned));
        assert_eq!(decode_assignment(b""), Ok(Partitions::new()));
        assert!(decode_assignment(&bytes[..bytes.len() - 5]).is_err());
        let endless = b"\0\0\x7f\xff\xff\xff\0\x01a\x7f\xff\xff\xff\0\0\0\0";
        assert!(decode_assignment(endless).is_err());
    }
}
