//! Which records of a tiered partition are due for upload, and which may be deleted where.

use super::{TieredLog, shared::Access};
use crate::{
    config::{Limits, TierSettings},
    error::{Error, Kind, Result},
    io::Env,
    limits::TIER_HEAD_START_MS,
    log::{LocalRetention, SegmentSpan},
    planted::{Bug, is_planted},
    shard::partition::settings,
    tier::Manifest,
    types::Offset,
};

/// The age of records whose largest timestamp may be missing or in the future.
fn age_ms(max_timestamp_ms: i64, complete_ms: i64, now_ms: i64) -> u64 {
    let newest_ms = Some(max_timestamp_ms).filter(|ms| (0..=complete_ms).contains(ms));
    now_ms.saturating_sub(newest_ms.unwrap_or(complete_ms)).max(0).unsigned_abs()
}

/// Applies the retention settings of a topic to one partition.
pub(in crate::shard) struct Retention<'a, E: Env>(TieredLog<'a, E>);

impl<'a, E: Env> Retention<'a, E> {
    pub(super) fn new(log: TieredLog<'a, E>) -> Self {
        Self(log)
    }

    /// `None` if the topic is not tiered. As for a local log, a closed mirror has no retention.
    pub(in crate::shard) fn settings(&self) -> Option<TierSettings> {
        let image = self.0.context().image();
        let topic = image.topic_by_id(self.0.id.topic).filter(|topic| image.is_tiered(topic))?;
        let mut settings = image.config().tier_settings(&topic.overrides);
        let log = settings::in_force(self.0.context(), topic);
        let limit = |own: Option<u64>, in_force: i64| Some(own?.max(in_force.try_into().ok()?));
        settings.retention.ms = limit(settings.retention.ms, log.retention_ms);
        settings.retention.bytes = limit(settings.retention.bytes, log.retention_bytes);
        if topic.is_to_be_tiered() == Some(true) {
            settings.copy_lag.ms = Some(0);
        }
        Some(settings)
    }

    /// The rolled segments that are due for upload, oldest first.
    pub(in crate::shard) fn backlog(&self, settings: &TierSettings) -> Vec<SegmentSpan> {
        let end = self.0.remote().and_then(|it| it.manifest()).map_or(Offset(0), |it| it.end());
        let (mut segments, now_ms) =
            (self.0.log().segments_from(end), self.0.context().env().wall_ms());
        let mut later_bytes: u64 = segments.iter().map(|segment| segment.bytes).sum();
        let is_due = |segment: &&SegmentSpan| {
            later_bytes -= segment.bytes;
            let Limits { ms, bytes } = settings.copy_lag;
            segment.rolled_ms.is_some_and(|rolled_ms| {
                ms.is_some_and(|ms| age_ms(segment.max_timestamp_ms, rolled_ms, now_ms) >= ms)
                    || bytes.is_some_and(|bytes| later_bytes >= bytes)
            })
        };
        let due = segments.iter().take_while(is_due).count();
        segments.truncate(if settings.is_copy_disabled { 0 } else { due });
        segments
    }

    /// The first offset that `retention.ms` and `retention.bytes` keep, in the bucket or on disk.
    ///
    /// No offset counts twice (KAFKA-20732): a segment that is partly uploaded counts only with
    /// that part, which errs on the side of keeping records.
    pub(in crate::shard) fn retained_start(&self, manifest: &Manifest, limits: Limits) -> Offset {
        let (log, mut start) = (self.0.log(), manifest.start());
        if limits == Limits::default() {
            return start;
        }
        let ranges = manifest.ranges().iter();
        let ranges = ranges.map(|it| (it.end, it.bytes, it.max_timestamp_ms, Some(it.uploaded_ms)));
        let segments = log.segments_from(manifest.end());
        let segments = segments.iter().map(|it| {
            let bytes = if it.base < manifest.end() { 0 } else { it.bytes };
            (it.end, bytes, it.max_timestamp_ms, it.rolled_ms)
        });
        let pieces = ranges.chain(segments);
        let mut total: u64 = limits.bytes.map_or(0, |_| pieces.clone().map(|it| it.1).sum());
        let (now_ms, committed) = (log.guarded_wall_ms(), log.offsets().high_watermark());
        let jump = log.clock_jump();
        for (end, bytes, max_timestamp_ms, complete_ms) in pieces {
            let Some(complete_ms) = complete_ms.filter(|_| end <= committed) else { break };
            total = total.saturating_sub(bytes);
            let is_old = |ms: u64| {
                let since_upload_ms =
                    age_ms(-1, complete_ms, now_ms + jump.accepted_ms(ms.cast_signed()));
                age_ms(max_timestamp_ms, complete_ms, now_ms) > ms
                    || (end <= manifest.end() && since_upload_ms > ms)
            };
            if !limits.ms.is_some_and(is_old) && limits.bytes.is_none_or(|keep| total < keep) {
                break;
            }
            start = end;
        }
        assert!(start >= manifest.start(), "retention never brings records back");
        start
    }

    /// Deletes the local segments that retention allows. A tiered leader keeps what its manifest
    /// lacks (rule 4), and a follower deletes only what its leader has.
    pub(in crate::shard) async fn apply(&self) -> Result<usize> {
        let _change = self.0.replica.append_pause().change().await;
        let (log, now_ms) = (self.0.log(), self.0.log().guarded_wall_ms());
        settings::refresh(self.0.context(), self.0.id.topic, &log);
        let Some((remote, settings)) = self.0.remote_records().zip(self.settings()) else {
            let (replica, topic) = (self.0.replica, self.0.id.topic);
            let binding = replica
                .is_replicated()
                .then(|| settings::binding(self.0.context(), topic, replica.leads()));
            return log.apply_binding_retention(now_ms, binding.unwrap_or_default()).await;
        };
        if !self.0.has_bucket() {
            let name = self.0.context().directory_name(self.0.id).unwrap_or_default();
            let error = Error::new(Kind::Invalid, "this broker has no millrace.tier.url");
            self.0.shared.report(format_args!("use the bucket for {name}"), &error);
        }
        let Limits { ms, bytes } =
            if self.0.replica.leads() { settings.local_retention } else { Limits::default() };
        let below = match is_planted(Bug::DeleteBeforeUpload) {
            true => log.offsets().log_end(),
            false if self.0.shared.writer().is_some() => remote.uploaded_end.get(),
            false => Offset(0),
        };
        let [ms, bytes] = [ms, bytes].map(|it| it.map_or(-1, u64::cast_signed));
        log.apply_local_retention(now_ms, LocalRetention { ms, bytes, below }).await
    }

    /// Whether compaction must wait. It never runs on a log that continues in the bucket. A backup
    /// gets a head start, because all of it is uploaded again if compaction passes its end.
    pub(in crate::shard) fn delays_compaction(&self) -> bool {
        let Some(remote) = self.0.remote() else { return false };
        let is_uploading = self.0.replica.leads()
            && remote.problem.borrow().is_none()
            && self.0.shared.access() != Access::Denied;
        let is_recent = |segment: &SegmentSpan| {
            let since_ms = self.0.context().env().wall_ms().saturating_sub(TIER_HEAD_START_MS);
            segment.rolled_ms.is_some_and(|rolled_ms| rolled_ms > since_ms)
        };
        let backlog = || self.settings().map(|it| self.backlog(&it)).unwrap_or_default();
        !remote.tier.is_backup || (is_uploading && backlog().first().is_some_and(is_recent))
    }
}
