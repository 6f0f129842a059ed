//! The accumulator of a transactional producer.
//!
//! Only the coordinator may raise a transactional producer's epoch, so a gap in the sequence
//! numbers cannot be closed here. The first batch that fails stops all sending until
//! [`Accumulator::restart`] brings a new epoch.

use super::{Accumulator, Done};
use crate::error::ClientError;

impl<O> Accumulator<O> {
    /// Sends transactional batches under this producer ID and epoch, from sequence number 0.
    pub(crate) fn restart(&mut self, producer_id: i64, epoch: i16) {
        assert!(self.incomplete.is_empty(), "every batch of the previous epoch has its result");
        for slot in std::mem::take(&mut self.numbered) {
            self.queues[slot].sequences.restart();
        }
        self.is_transactional = true;
        self.transaction_failure = None;
        self.producer = Some((producer_id, epoch));
    }

    /// The first failure since the last restart.
    pub(crate) fn transaction_failure(&self) -> Option<&ClientError> {
        self.transaction_failure.as_ref()
    }

    /// Stops sending and retrying. Has no effect on a producer without transactions.
    pub(crate) fn fail_transaction(&mut self, error: &ClientError) {
        if self.is_transactional {
            self.producer = None;
            self.transaction_failure.get_or_insert_with(|| error.clone());
        }
    }

    /// If the transaction has failed, fails the queued batches too and adds them to `done`.
    pub(crate) fn fail_rest_of_transaction(&mut self, done: &mut Vec<Done<O>>) {
        if let Some(cause) = &self.transaction_failure {
            let error = cause.during("the record's transaction cannot commit");
            done.extend(self.abort(&error));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use millrace_base::batch::{Codec, Header, NewRecord};

    use super::{super::Verdict, *};
    use crate::{
        config::ProducerConfig,
        producer::batch::{Appended, Batch},
        wire::ErrorCode,
    };

    const RECORD: NewRecord<'static> =
        NewRecord { timestamp_ms: 0, key: None, value: Some(b"v"), headers: &[] };

    fn send(queues: &mut Accumulator<()>, now: Instant) -> Batch<()> {
        queues.add(now, 0, &RECORD, &mut Some(())).expect("the buffer is empty");
        let mut batches = Vec::new();
        queues.drain(now + Duration::from_secs(1), &[0], &mut batches);
        batches.pop().expect("the batch is due")
    }

    #[test]
    fn a_failed_batch_stops_the_transaction_until_the_next_epoch() {
        let (mut queues, now) = (Accumulator::new(&ProducerConfig::new("a:1")), Instant::now());
        queues.add_partition("t".into(), 0);
        queues.restart(7, 2);
        // The partition knows the producer from an earlier epoch, so two batches can be in flight.
        let earlier = send(&mut queues, now);
        let stored = queues.settle(now, earlier, Verdict::Appended(Appended::UNKNOWN_OFFSET));
        queues.told(stored.expect("it is complete").serial());
        queues.restart(7, 3);
        let (first, second) = (send(&mut queues, now), send(&mut queues, now));
        // Without a transaction, this batch would be resent under an epoch of the producer's own.
        let error = ClientError::refused(ErrorCode::UnknownProducerId, None);
        let mut done = Vec::from_iter(queues.settle(now, first, Verdict::Refused(error.clone())));
        done.extend(queues.settle(now, second, Verdict::Lost(error.clone())));
        assert_eq!((queues.sendable_at(0), queues.wants_producer_id()), (None, false));
        assert_eq!(queues.add(now, 0, &RECORD, &mut Some(())), Err(error));
        queues.fail_rest_of_transaction(&mut done);
        assert_eq!(done.len(), 2);
        done.iter().for_each(|done| queues.told(done.serial()));

        queues.restart(7, 4);
        let bytes = send(&mut queues, now).seal(Codec::None, &mut Vec::new()).expect("sealed");
        let header = Header::from_chain(&bytes, 0).expect("a batch");
        assert_eq!((header.producer_epoch, header.base_sequence), (4, 0));
        assert!(header.is_transactional());
    }
}
