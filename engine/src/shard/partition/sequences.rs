//! A leader's additions to the log's check of sequence numbers.
//!
//! The first batch of a partition must have sequence 0 (KAFKA-15591), and the first batch of a
//! producer must not overtake one that was refused.
//!
//! A retry that is older than the five remembered batches counts as a duplicate if the log is known
//! to have stored all its sequence numbers.

use std::{cell::RefCell, collections::VecDeque, sync::Arc};

use super::{Partition, refused::Place};
use crate::{
    batch::{Accepted, Header},
    io::Env,
    limits::DELETED_TOPICS_REMEMBERED,
    log::{AppendError, Appended},
    shard::failure::Failure,
    types::{Offset, ProducerId},
};

/// The topics that were deleted last. Their producers continue their sequences in a new topic of
/// the same name, and librdkafka stops for good if such a batch is refused.
#[derive(Default)]
pub(in crate::shard) struct DeletedTopics {
    /// Each name with the first producer ID that had not been handed out then, oldest first.
    names: RefCell<VecDeque<(Arc<str>, i64)>>,
}

impl DeletedTopics {
    pub(in crate::shard) fn note(&self, name: Arc<str>, next_producer_id: i64) {
        let mut names = self.names.borrow_mut();
        if names.len() == DELETED_TOPICS_REMEMBERED {
            names.pop_front();
        }
        names.push_back((name, next_producer_id));
        assert!(names.len() <= DELETED_TOPICS_REMEMBERED, "the list is bounded");
    }

    /// Whether `producer` may have written to a deleted topic of this name.
    fn may_have_written(&self, producer: ProducerId, name: &str) -> bool {
        self.names
            .borrow()
            .iter()
            .any(|(deleted, next_id)| producer.0 < *next_id && **deleted == *name)
    }
}

impl<E: Env> Partition<E> {
    /// Appends a batch to the log, unless it is out of order or a duplicate.
    pub(super) fn append_in_sequence(
        &self,
        batch: &Accepted,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        let log = self.log();
        let result = log.append(batch, self.epoch(), now_ms);
        if let Err(AppendError::OutOfOrderSequence { .. }) = result
            && let Some(end) = log.stored_before(&batch.header)
        {
            assert!(end < log.offsets().log_end(), "the remembered batches follow it in the log");
            // The response waits for `end`, as that of any other batch waits for its own end.
            return Ok(Appended {
                base_offset: Offset(-1),
                last_offset: end.plus(-1),
                log_append_time_ms: -1,
                log_start: log.offsets().log_start(),
                duplicate: true,
            });
        }
        result
    }

    /// The error for a batch whose producer the log does not know, if an earlier one may be
    /// missing. A failed log gives its own error.
    pub(super) fn overtakes(&self, header: &Header) -> Option<Failure> {
        let log = self.log.borrow();
        let continues = header.is_idempotent() && header.base_sequence > 0;
        if !continues || log.knows_producer(header.producer_id) || log.failure().is_some() {
            return None;
        }
        match self.table.place_of(self.id, header) {
            _ if self.overtakes_first_batch(header) => Some(Failure::OutOfOrderSequence),
            Place::BehindRefused => Some(Failure::OutOfOrderSequence),
            // All clients retry this error, and know that the batch was not stored.
            Place::Unknown => Some(Failure::NotEnoughReplicas),
            Place::First => None,
        }
    }

    /// A log that never had a record cannot have forgotten a producer, so an earlier batch of this
    /// producer is missing.
    ///
    /// An unclean election or a power cut can also leave a log empty. Its producers must go on.
    fn overtakes_first_batch(&self, header: &Header) -> bool {
        if self.log().offsets().log_end() > Offset(0) {
            return false;
        }
        let (image, producer) = (self.context().image(), header.producer_id);
        let Some(topic) = image.topic_by_id(self.id.topic) else { return false };
        topic.partition(self.id.partition).is_some_and(|it| it.unclean_epoch.is_none())
            && !self.context().at_start().may_have_written(producer.0, self.id)
            && !self.table.deleted_topics().may_have_written(producer, &topic.name)
    }
}
