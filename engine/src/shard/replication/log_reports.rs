//! Tells the controller about the logs of partitions without a leader, so that it elects the best.

use std::cell::{Cell, RefCell};

use super::{ControllerRequests, hosted};
use crate::{
    io::Env,
    limits::{LOG_REPORT_EPOCHS, LOG_REPORT_INTERVAL},
    log::Log,
    meta::{Image, NO_LEADER},
    peer::control::{LogReport, ReportedLog},
    types::TopicPartition,
};

/// The reports of one shard. They are sent when they change, and repeated for a new controller.
#[derive(Default)]
pub(super) struct LogReports {
    collected: RefCell<Vec<LogReport>>,
    sent: RefCell<Vec<LogReport>>,
    since_sent_ms: Cell<u64>,
}

impl LogReports {
    /// Adds a replica's log to this round, unless its partition has a leader.
    pub(super) fn add(&self, image: &Image, id: TopicPartition, log: ReportedLog) {
        if let Some(state) = hosted(image, id).filter(|state| state.leader == NO_LEADER) {
            let (topic, partition, leader_epoch) =
                (id.topic.0, id.partition.0, state.leader_epoch.0);
            self.collected.borrow_mut().push(LogReport { topic, partition, leader_epoch, log });
        }
    }

    pub(super) fn add_open<E: Env>(
        &self,
        image: &Image,
        id: TopicPartition,
        log: &Log<E>,
        has_intact_tail: Option<bool>,
    ) {
        let (offsets, last_epoch) = (log.offsets(), log.latest_epoch().map(|epoch| epoch.0));
        let (end, committed) = (offsets.ack_end().0, offsets.high_watermark().0);
        let (start, epochs) = (offsets.log_start().0, log.epoch_starts(LOG_REPORT_EPOCHS + 1));
        let earlier_epochs =
            std::array::from_fn(|at| Some((epochs.get(at)?.0.0, epochs.get(at + 1)?.1.0)));
        let report = ReportedLog::Present {
            last_epoch,
            start,
            requested_start: log.requested_start().0,
            end,
            committed,
            earlier_epochs,
            has_intact_tail,
            has_recorded_start: log.has_recorded_start(),
        };
        self.add(image, id, report);
    }

    pub(super) fn end_round(&self, elapsed_ms: u64, requests: &mut ControllerRequests) {
        let collected = self.collected.take();
        self.since_sent_ms.update(|before| before + elapsed_ms);
        let is_due = u128::from(self.since_sent_ms.get()) >= LOG_REPORT_INTERVAL.as_millis();
        if is_due || collected != *self.sent.borrow() {
            requests.logs.clone_from(&collected);
            self.sent.replace(collected);
            self.since_sent_ms.set(0);
        }
    }
}
