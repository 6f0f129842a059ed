//! The steps of recovery that apply only to a replica: it must notice and record that it may have
//! lost acknowledged records (rule 6).

use std::{collections::VecDeque, io};

use super::{Recovery, inventory::Inventory, torn_tail::TornTail, witness};
use crate::{
    io::Env,
    log::{
        format::{durable_end::Witness, loss_marker::LossMarker},
        state::{FileOf, State, segment::Segment},
    },
    types::Offset,
};

impl<E: Env> Recovery<'_, E> {
    /// Notices a missing last segment, and rebuilds leader epochs that are lost or corrupt.
    pub(super) async fn check_replica(
        &mut self,
        inventory: &mut Inventory,
        segments: &VecDeque<Segment<FileOf<E>>>,
        durable: Offset,
    ) -> io::Result<()> {
        let log_end = segments.back().map_or(inventory.checkpoint.log_start, |last| last.end);
        if self.broken || log_end < durable {
            return Ok(());
        }
        if witness::lacks_last_segment(inventory, log_end) {
            self.suspect("the file of its last segment is missing").await?;
        }
        if witness::has_wrong_epochs(inventory) {
            let dir = self.dir.display();
            crate::notice!(
                "millrace: {dir}: leader-epoch-checkpoint is missing or corrupt; rebuilding it \
                 from all segments"
            );
            let dense_from = inventory.dense_from;
            match witness::read_epochs(self.disk, self.dir, segments.iter(), dense_from).await? {
                Some(epochs) => inventory.epochs = epochs,
                None => self.broken = true,
            }
        }
        Ok(())
    }

    /// Records durably that a replica may have lost acknowledged records.
    pub(super) async fn suspect(&mut self, reason: &str) -> io::Result<()> {
        if self.volume.interruption().is_none() || std::mem::replace(&mut self.is_suspect, true) {
            return Ok(());
        }
        crate::notice!(
            error: "millrace: {}: {reason}, so this replica may have lost acknowledged records; \
             check the disk",
            self.dir.display()
        );
        LossMarker::Any.store(self.disk, self.dir.parent().unwrap_or(self.dir)).await
    }

    /// Calls [`Recovery::suspect`] unless a torn write explains the end of a replica's segment.
    pub(super) async fn check_tail(&mut self, file: &FileOf<E>, tail: TornTail) -> io::Result<()> {
        match self.volume.interruption() {
            Some(interruption) if tail.is_corrupt(file, interruption).await? => {
                self.suspect("a batch near the end of the log is corrupt").await
            }
            _ => Ok(()),
        }
    }

    /// Passes the findings on to the opened log. `found` is from its `durable-end` file.
    pub(super) fn mark_replica(&self, state: &mut State<E>, found: Option<Witness>) {
        if self.volume.interruption().is_some() {
            state.offsets.hold_stored_high_watermark();
        }
        let named = found.and_then(|witness| witness.last_segment);
        if self.volume.interruption().is_some() && named != state.last_segment_file() {
            state.tasks.checkpointer.note_outdated();
        }
        if self.is_suspect {
            state.status.mark_suspect();
        }
    }
}
