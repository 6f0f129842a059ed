//! The state object: the producers at the manifest's end, and the outcome of each transaction
//! that is open there. Only stable records are uploaded, so every outcome is known.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    batch::Marker,
    fields::Fields,
    log::{AbortedIndex, Format, OpenTransaction, ProducerSnapshot},
    types::Offset,
};

const FORMAT: Format = Format { magic: *b"MRTS", version: 1 };

#[derive(Clone, Default)]
pub(crate) struct EndState {
    producers: ProducerSnapshot,
    /// By the first offset of each open transaction.
    outcomes: BTreeMap<Offset, Marker>,
}

impl EndState {
    pub(crate) fn producers(&self) -> &ProducerSnapshot {
        &self.producers
    }

    /// The state at `end`, where the log has `producers`. `aborted` is the log's index.
    pub(crate) fn advanced(
        &self,
        mut producers: ProducerSnapshot,
        end: Offset,
        aborted: &AbortedIndex,
    ) -> Self {
        producers.trim(end);
        let aborting: BTreeSet<_> = aborted.overlapping(end..end).map(|it| it.producer).collect();
        let outcome = |open: OpenTransaction| {
            let is_aborted = aborting.contains(&open.producer.id);
            // A replica that started without the state may not know an older transaction.
            let known = self.outcomes.get(&open.first_offset).copied();
            let found = if is_aborted { Marker::Abort } else { Marker::Commit };
            (open.first_offset, known.unwrap_or(found))
        };
        let outcomes = producers.open_transactions().into_iter().map(outcome).collect();
        Self { producers, outcomes }
    }

    /// The open transactions with their outcomes.
    pub(crate) fn open_transactions(&self) -> Vec<(OpenTransaction, Marker)> {
        let outcome = |open: OpenTransaction| Some((open, *self.outcomes.get(&open.first_offset)?));
        self.producers.open_transactions().into_iter().filter_map(outcome).collect()
    }

    pub(crate) fn encode(&self, end: Offset) -> Vec<u8> {
        let count = u32::try_from(self.outcomes.len()).expect("open transactions are bounded");
        let mut out = count.to_be_bytes().to_vec();
        for (first_offset, outcome) in &self.outcomes {
            out.extend(first_offset.0.to_be_bytes());
            out.push(u8::from(*outcome == Marker::Commit));
        }
        out.extend(self.producers.encode(end));
        FORMAT.encode(&out)
    }

    /// `None` unless `bytes` are a state at `end`.
    pub(super) fn decode(bytes: &[u8], end: Offset) -> Option<Self> {
        let mut fields = Fields::new(FORMAT.decode(bytes)?);
        let mut outcomes = BTreeMap::new();
        for _ in 0..fields.u32()? {
            let first_offset = Offset(fields.i64()?);
            let outcome = [Marker::Abort, Marker::Commit].get(usize::from(fields.u8()?)).copied();
            outcomes.insert(first_offset, outcome?);
        }
        let (producers, at) = ProducerSnapshot::decode(fields.rest())?;
        let is_complete = producers.open_transactions().len() == outcomes.len();
        (at == end && is_complete).then_some(Self { producers, outcomes })
    }
}
