//! Tells operators what the elections have decided. The controller logs its verdicts, and sends
//! the waits to all nodes, so that each can describe a partition without a leader.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    limits::ELECTION_WAITS_MAX,
    meta::{
        Image, Replicas,
        controller::Verdicts,
        election::{Basis, Reason, Verdict},
    },
    types::{ElectionWait, NodeId, PartitionIndex, TopicId, TopicPartition},
};

/// The first byte of encoded waits.
const VERSION: u8 = 1;

/// The most partitions that one log line names.
const NAMED_MAX: usize = 10;

/// The partitions without a leader, and what each waits for. Clones share the table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Waits(Arc<BTreeMap<TopicPartition, (Replicas, Reason)>>);

impl Waits {
    pub(super) fn of(verdicts: &Verdicts) -> Self {
        let mut table = BTreeMap::new();
        for (id, verdict) in verdicts {
            if let Verdict::Wait(nodes, reason) = verdict {
                table.insert(*id, (nodes.clone(), *reason));
            }
        }
        Self(Arc::new(table))
    }

    pub(super) fn explain(&self, id: TopicPartition) -> Option<ElectionWait> {
        self.0.get(&id).map(|(nodes, reason)| reason.explain(nodes))
    }

    /// docs/design/format-peer.md has the layout.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        for (id, (nodes, reason)) in self.0.iter().take(ELECTION_WAITS_MAX) {
            let count = u8::try_from(nodes.len()).unwrap_or(u8::MAX);
            bytes.extend(id.topic.0);
            bytes.extend(id.partition.0.to_le_bytes());
            bytes.extend([*reason as u8, count]);
            bytes.extend(nodes.iter().take(count.into()).flat_map(|node| node.0.to_le_bytes()));
        }
        bytes
    }

    /// Leaves out the reasons that a later release has added.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (mut bytes, mut table) = (bytes.strip_prefix(&[VERSION])?, BTreeMap::new());
        while !bytes.is_empty() && table.len() < ELECTION_WAITS_MAX {
            let (topic, rest) = bytes.split_first_chunk()?;
            let (index, rest) = rest.split_first_chunk()?;
            let (&[code, count], rest) = rest.split_first_chunk()?;
            let (nodes, rest) = rest.split_at_checked(usize::from(count) * 4)?;
            let partition = PartitionIndex(i32::from_le_bytes(*index));
            let nodes = nodes.as_chunks().0.iter().map(|id| NodeId(i32::from_le_bytes(*id)));
            if let Some(reason) = Reason::ALL.into_iter().find(|it| *it as u8 == code) {
                let id = TopicPartition { topic: TopicId(*topic), partition };
                table.insert(id, (nodes.collect(), reason));
            }
            bytes = rest;
        }
        Some(Self(Arc::new(table)))
    }

    /// Logs the waits that differ from `before`, with one line for all partitions of a verdict.
    pub(super) fn log_changes(&self, before: &Self, image: &Image) {
        let mut news = BTreeMap::<_, Vec<_>>::new();
        for (id, wait) in self.0.iter().filter(|(id, wait)| before.0.get(id) != Some(wait)) {
            news.entry(wait).or_default().push(*id);
        }
        for ((nodes, reason), ids) in news {
            let (names, text) = (names(image, &ids), reason.explain(nodes).text);
            if reason.follows_damage() {
                crate::notice!(
                    error: "millrace: no leader for {names}: {text}; if a disk is gone for good, \
                     elect the best running replica, and lose the records that it lacks, with \
                     `millrace topics elect-leaders --election-type unclean --topic T \
                     --partition N`"
                );
            } else {
                crate::notice!(info: "millrace: no leader for {names}: {text}");
            }
        }
    }
}

fn names(image: &Image, ids: &[TopicPartition]) -> String {
    let name = |id: &TopicPartition| {
        Some(format!("{}-{}", image.topic_by_id(id.topic)?.name, id.partition.0))
    };
    let shown = ids.iter().take(NAMED_MAX).filter_map(name).collect::<Vec<_>>().join(", ");
    match ids.len().saturating_sub(NAMED_MAX) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Logs why each leader was elected that was not in sync.
pub(super) fn log_leaders(verdicts: &Verdicts, image: &Image) {
    let mut eligible = BTreeMap::<_, Vec<_>>::new();
    for (id, verdict) in verdicts {
        let Verdict::Lead(NodeId(leader), basis) = *verdict else { continue };
        let leads = || format!("broker {leader} leads {}", names(image, &[*id]));
        match basis {
            Basis::InSync => {}
            Basis::Eligible => eligible.entry(leader).or_default().push(*id),
            Basis::LongerLog => crate::notice!(
                "millrace: {} although it was not in sync, because its log extends that of the \
                 last in-sync replica; that is normal after crashes, but if a broker was restored \
                 from a snapshot, its later records may be lost",
                leads()
            ),
            Basis::Returned => crate::notice!(
                "millrace: {}, because it has its log again, and no other replica has more \
                 committed records",
                leads()
            ),
            Basis::Unclean => crate::notice!(
                error: "millrace: unclean election: {} although it was not in sync, so records may \
                 be lost",
                leads()
            ),
        }
    }
    for (leader, ids) in eligible {
        crate::notice!(
            info: "millrace: broker {leader} leads {}, because it is an eligible replica",
            names(image, &ids)
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_survive_their_encoding_and_a_cut_entry_is_refused() {
        let wait = |(index, reason)| {
            let id = TopicPartition { topic: TopicId([7; 16]), partition: PartitionIndex(index) };
            (id, Verdict::Wait([NodeId(3), NodeId(index)][..].into(), reason))
        };
        let waits = Waits::of(&(0..).zip(Reason::ALL).map(wait).collect());
        let bytes = waits.encode();
        assert_eq!(Waits::decode(&bytes), Some(waits));
        for length in 0..bytes.len() {
            assert_eq!(Waits::decode(&bytes[..length]).is_some(), length % 30 == 1);
        }
    }
}
