//! What consumers of the classic protocol say to each other: which topics one reads, and which
//! partitions it is given.
//!
//! Groups of type `consumer` speak Kafka's ConsumerProtocolSubscription and
//! ConsumerProtocolAssignment. Of other groups the bytes mean nothing here. Newer versions add
//! fields at the end, which are not read.

use std::collections::{BTreeMap, BTreeSet};

use crate::fields::Fields;

/// The first version that tells which partitions the member has, and the first with its rack.
const OWNED_SINCE: i16 = 1;
const RACK_SINCE: i16 = 3;

/// The newest version of an assignment; all are alike.
const ASSIGNMENT_VERSION: i16 = 3;

/// Partitions by the names of their topics.
pub(super) type Named = BTreeMap<String, BTreeSet<i32>>;

/// What a member reads and has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Subscription {
    pub(super) version: i16,
    pub(super) topics: BTreeSet<String>,
    pub(super) owned: Named,
    pub(super) rack_id: Option<String>,
}

impl Subscription {
    /// `None` if the bytes are of another form.
    pub(super) fn parse(metadata: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(metadata);
        let version = fields.i16().filter(|version| *version >= 0)?;
        let topics = (0..fields.i32()?).map(|_| fields.string().map(str::to_owned));
        let mut parsed =
            Self { version, topics: topics.collect::<Option<_>>()?, ..Self::default() };
        // Old clients and other makes end here, or before the fields of their version.
        if fields.nullable_bytes().is_none() {
            return Some(parsed);
        }
        if version >= OWNED_SINCE && !fields.rest().is_empty() {
            parsed.owned = read_partitions(&mut fields)?;
        }
        if version >= RACK_SINCE && !fields.rest().is_empty() {
            fields.i32()?;
            parsed.rack_id = fields.nullable_string()?.map(str::to_owned);
        }
        Some(parsed)
    }
}

/// The partitions of an assignment; `None` if the bytes are of another form, or hold more that only
/// its assignor understands.
pub(super) fn parse_assignment(assignment: &[u8]) -> Option<Named> {
    if assignment.is_empty() {
        return Some(Named::new());
    }
    let mut fields = Fields::new(assignment);
    fields.i16().filter(|version| *version >= 0)?;
    let partitions = read_partitions(&mut fields)?;
    let rest = fields.nullable_bytes().flatten().unwrap_or_default();
    rest.is_empty().then_some(partitions)
}

/// An assignment for a member that speaks that version.
pub(super) fn write_assignment(version: i16, partitions: &Named) -> Vec<u8> {
    let mut out = version.clamp(0, ASSIGNMENT_VERSION).to_be_bytes().to_vec();
    let count = |count: usize| i32::try_from(count).unwrap_or(i32::MAX).to_be_bytes();
    out.extend(count(partitions.len()));
    for (topic, partitions) in partitions {
        let length = i16::try_from(topic.len()).expect("a topic's name is short");
        out.extend(length.to_be_bytes());
        out.extend(topic.as_bytes());
        out.extend(count(partitions.len()));
        out.extend(partitions.iter().flat_map(|partition| partition.to_be_bytes()));
    }
    // Nothing that only an assignor understands.
    out.extend((-1_i32).to_be_bytes());
    out
}

/// Reads a list of topics with their partitions. A topic without partitions is left out.
fn read_partitions(fields: &mut Fields<'_>) -> Option<Named> {
    let mut named = Named::new();
    for _ in 0..fields.i32()? {
        let topic = fields.string()?.to_owned();
        let partitions: BTreeSet<i32> =
            (0..fields.i32()?).map(|_| fields.i32()).collect::<Option<_>>()?;
        if !partitions.is_empty() {
            named.entry(topic).or_default().extend(partitions);
        }
    }
    Some(named)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(topic: &str, partitions: &[i32]) -> Named {
        [(topic.to_owned(), partitions.iter().copied().collect())].into_iter().collect()
    }

    /// Version 3, topics "a" and "bc", no user data, partition 5 of "bc", generation 7, rack "r".
    const METADATA: &[u8] = b"\0\x03\0\0\0\x02\0\x01a\0\x02bc\xff\xff\xff\xff\
        \0\0\0\x01\0\x02bc\0\0\0\x01\0\0\0\x05\0\0\0\x07\0\x01r";

    #[test]
    fn what_a_member_says_is_understood_and_damage_is_not_taken_for_it() {
        let whole = Subscription::parse(METADATA).expect("well formed");
        assert_eq!(whole.topics.iter().collect::<Vec<_>>(), ["a", "bc"]);
        assert_eq!((whole.owned, whole.rack_id.as_deref()), (named("bc", &[5]), Some("r")));
        for length in 0..13 {
            assert_eq!(Subscription::parse(&METADATA[..length]), None, "{length}");
        }
        let front = Subscription::parse(&METADATA[..13]).expect("its topics are all there");
        assert_eq!((front.topics.len(), front.owned.len()), (2, 0));
        assert_eq!(Subscription::parse(b"\xff\xff\0\0\0\0"), None);
        assert_eq!(Subscription::parse(b"\0\0\x7f\xff\xff\xff\0\0"), None, "it does not end");
    }

    #[test]
    fn an_assignment_is_read_as_it_was_written() {
        let partitions = named("orders", &[0, 3]);
        for version in 0..=3 {
            assert_eq!(
                parse_assignment(&write_assignment(version, &partitions)),
                Some(partitions.clone())
            );
        }
        let bytes = write_assignment(9, &named("t", &[1]));
        assert_eq!(bytes, b"\0\x03\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\x01\xff\xff\xff\xff");
        assert_eq!(parse_assignment(b""), Some(Named::new()), "of one that has yet to sync");
        let custom = [&bytes[..bytes.len() - 4], b"\0\0\0\x01x"].concat();
        assert_eq!(parse_assignment(&custom), None, "its user data would be lost");
    }
}
