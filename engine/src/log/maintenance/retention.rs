//! Advances the log start offset, by retention (time and size) and by `DeleteRecords`.
//!
//! Whole segments are deleted, oldest first. An expired active segment is rolled first. Each
//! segment is renamed durably before its space is freed, so a power failure leaves no gap: at
//! worst, a segment comes back. Records deleted by `DeleteRecords` do not come back, because the
//! new start offset is durable before the response.

use std::{io, rc::Rc, time::Duration};

use super::delete;
use crate::{
    error::{Error, Kind, Result},
    io::{Disk, Env, OpenMode},
    log::{
        format::{
            durable_end::OUTDATED_FILE_NAME,
            files,
            names::{LOG_SUFFIX, PRODUCERS_SUFFIX, file_name},
        },
        state::{
            FileOf, PathGuard, Shared, State,
            offsets::LogOffsets,
            segment::Segment,
            volume::{Volume, clock_guard::ClockJump},
        },
        write::{checkpoint, displaced, flush, producer_expiry, recycle, roll::roll_segment, seal},
    },
    types::Offset,
};

/// What a tiered log keeps on disk, in the units of `retention.ms` and `retention.bytes`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalRetention {
    pub(crate) ms: i64,
    pub(crate) bytes: i64,
    /// The bucket has the records below this offset. Age and size remove no others.
    pub(crate) below: Offset,
}

/// Which removals hold for all replicas once this one leads, as if DeleteRecords had asked for
/// them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Binding {
    pub(crate) by_age: bool,
    pub(crate) by_size: bool,
    pub(crate) leads: bool,
}

/// One check of retention.
#[derive(Clone, Copy)]
struct Check {
    now_ms: i64,
    jump: ClockJump,
    local: Option<LocalRetention>,
    binding: Binding,
}

impl Check {
    fn limits<E: Env>(self, state: &State<E>) -> LocalRetention {
        let (ms, bytes) = (state.settings.retention_ms, state.settings.retention_bytes);
        self.local.unwrap_or(LocalRetention { ms, bytes, below: Offset(i64::MAX) })
    }
}

/// Raises the start of the log to `to`; durable when it completes. Returns the start.
pub(crate) async fn delete_records<E: Env>(shared: &Rc<Shared<E>>, to: Offset) -> Result<Offset> {
    shared.volume.health().failure().map_or(Ok(()), Err)?;
    let start = {
        let mut state = shared.state.borrow_mut();
        if let Some(error) = state.status.refusal() {
            return Err(error.clone());
        }
        if to > state.offsets.high_watermark() || to.0 < 0 {
            let text = format!(
                "cannot delete records before offset {to}: the offset must be between 0 and the \
                 high watermark, {}",
                state.offsets.high_watermark()
            );
            return Err(Error::new(Kind::Invalid, text));
        }
        state.tasks.retention.request_start(to);
        if to > state.offsets.log_start() {
            state.offsets.set_log_start(to);
            shared.volume.read_ahead().forget_before(shared, to);
        }
        state.offsets.log_start()
    };
    let written = checkpoint::write(shared).await;
    let offsets = shared.state.borrow().offsets;
    // Also where something was short: it has moved all the same.
    shared.notify_listener(&offsets);
    written.map_err(|error| {
        if !Error::is_out_of_resources(&error) {
            shared.fail_io("store the new log start offset", &error);
        }
        Error::from_io(&shared.dir.display().to_string(), &error)
    })?;
    Ok(start)
}

/// Removes what `retention.ms`, `retention.bytes` and the start of the log allow, and forgets
/// silent producers. Returns the number of segments removed.
pub(crate) async fn apply_retention<E: Env>(
    shared: &Rc<Shared<E>>,
    now_ms: i64,
    local: Option<LocalRetention>,
    binding: Binding,
) -> Result<usize> {
    let check = Check { now_ms, jump: shared.volume.clock_jump(), local, binding };
    shared.volume.health().failure().map_or(Ok(()), Err)?;
    displaced::check(shared).await;
    producer_expiry::expire(shared, now_ms).await;
    let active = shared.state.borrow_mut().active().base;
    resolve_age(shared, active, check).await;
    let flush = {
        let mut state = shared.state.borrow_mut();
        if let Some(error) = state.status.refusal() {
            return Err(error.clone());
        }
        // Compaction has removed the aborted records before the first dirty offset.
        let first = state.segments.front().map_or(Offset(0), |segment| segment.base);
        let gone = first.max(state.tasks.cleaner.first_dirty());
        state.producers.transactions_mut().forget_aborted_before(gone);
        roll_when_aged(&mut state, check, &shared.volume)
    };
    if flush {
        flush::request(shared);
    }
    seal::start(shared);
    let Some(_paths) = PathGuard::begin(shared) else { return Ok(0) };
    let start = shared.state.borrow().offsets.log_start();
    let removed = remove_what_may_go(shared, check).await;
    note_overdue(&mut shared.state.borrow_mut(), check);
    let offsets = shared.state.borrow().offsets;
    // Also where something was short: the first of them are gone all the same.
    if offsets.log_start() > start {
        shared.notify_listener(&offsets);
    }
    removed
}

/// The earliest wall time at which another check may find work in a log that does not change.
pub(crate) fn due_ms<E: Env>(shared: &Shared<E>) -> i64 {
    let state = shared.state.borrow();
    let (oldest, active) = (&state.segments[0], &state.segments[state.segments.len() - 1]);
    assert!(oldest.base <= active.base, "segments are in order");
    let keep_bytes = u64::try_from(state.settings.retention_bytes).ok();
    let has_records = oldest.size > 0 || oldest.base < active.base;
    let is_unfinished = state.tasks.retention.is_overdue()
        || state.tasks.retention.removing().is_some()
        || state.first_unsealed().is_some()
        || (has_records && oldest.end <= state.offsets.log_start())
        || (active.size > 0 && active.guard.is_some())
        || keep_bytes.is_some_and(|keep| is_enough_without_oldest(&state, keep))
        || shared.volume.producer_budget().is_nearly_full(&shared.counted_producers);
    if is_unfinished {
        return i64::MIN;
    }
    let retention_ms = state.settings.retention_ms;
    let expiring = [has_records.then_some(oldest), (active.size > 0).then_some(active)];
    let expiring = expiring.into_iter().flatten().filter(|_| retention_ms >= 0);
    let producers_ms = match state.producers.len() {
        0 => i64::MAX,
        _ => shared.counted_producers.first_expiry_ms(state.settings.producer_id_expiration_ms),
    };
    expiring.map(|it| newest_ms(it).saturating_add(retention_ms)).fold(producers_ms, i64::min)
}

fn note_overdue<E: Env>(state: &mut State<E>, check: Check) {
    let limits = check.limits(state);
    let oldest = state.segments.front().filter(|it| it.size > 0 && it.end <= limits.below);
    let is_overdue = oldest.is_some_and(|it| is_expired(it, limits.ms, check));
    let is_emptied = oldest.is_some_and(|it| is_emptied(it, &state.offsets));
    state.tasks.retention.set_overdue(is_overdue || is_emptied);
}

/// Whether the segment has committed records, and all that the leader can delete are deleted.
fn is_emptied<F>(segment: &Segment<F>, offsets: &LogOffsets) -> bool {
    segment.base < offsets.log_start() && offsets.starts_at_commit()
}

/// The right to remove segments. Two checks at once could rename them out of order, and a power
/// cut would then leave a gap.
struct RemovalLock<'a, E: Env>(&'a Shared<E>);

impl<'a, E: Env> RemovalLock<'a, E> {
    async fn acquire(shared: &'a Shared<E>) -> Self {
        let try_lock = || shared.state.borrow_mut().tasks.retention.try_lock().then_some(());
        shared.changed.wait_for(try_lock).await;
        Self(shared)
    }
}

impl<E: Env> Drop for RemovalLock<'_, E> {
    fn drop(&mut self) {
        self.0.state.borrow_mut().tasks.retention.unlock();
        self.0.changed.notify();
    }
}

/// Removes one segment after the other. Returns how many.
async fn remove_what_may_go<E: Env>(shared: &Rc<Shared<E>>, check: Check) -> Result<usize> {
    let _lock = RemovalLock::acquire(shared).await;
    let mut removed = 0;
    while let Some(base) = find_next_to_remove(shared, check).await {
        let gone = remove_oldest(shared, base).await;
        gone.map_err(|error| {
            // The next round retries. Retention must keep working on a full disk.
            if !Error::is_out_of_resources(&error) {
                shared.fail_io("delete a segment", &error);
            }
            Error::from_io(&shared.dir.display().to_string(), &error)
        })?;
        removed += 1;
        shared.env.yield_now().await;
    }
    Ok(removed)
}

/// Kafka rolls a segment that would be removed were it not the active one. Returns whether it waits
/// for a flush: one is due though the topic's own settings may never ask for it.
///
/// A full log never stores its last batches by itself. If it has headroom to store them in, it
/// rolls first, so that no new record joins the expired ones.
fn roll_when_aged<E: Env>(state: &mut State<E>, check: Check, volume: &Volume<E>) -> bool {
    let has_headroom = volume.keeps_headroom();
    let (retention_ms, now_ms) = (check.limits(state).ms, check.now_ms);
    let end = state.offsets.log_end();
    let settled = state.offsets.durable_end() == end && state.offsets.high_watermark() == end;
    let is_stuck = has_headroom && state.tasks.out_of_space.is_active();
    let offsets = state.offsets;
    let segment = state.active();
    // Nothing else ends the last segment of a tiered follower, or of a log on a full disk.
    let is_deleted = (check.local.is_some() || has_headroom || volume.is_out_of_space())
        && (offsets.log_start() == end || (is_stuck && is_emptied(segment, &offsets)));
    let is_due = is_deleted
        || is_expired(segment, retention_ms, check)
        || recycle::has_lingered(segment, now_ms);
    let aged = segment.size > 0 && is_due;
    if aged && (settled || is_stuck) {
        roll_segment(state, now_ms + check.jump.ahead_ms());
    }
    aged && state.has_unflushed()
}

/// The segment's largest timestamp, or -1. Batches that compaction has emptied count if no other
/// batch has one.
fn newest_ms<F>(segment: &Segment<F>) -> i64 {
    let known = [Some(segment.max_timestamp_ms()), segment.first_timestamp_ms()];
    known.into_iter().flatten().find(|newest| *newest >= 0).unwrap_or(-1)
}

/// The wall time before which records expire; `None` if they are kept for ever.
fn cutoff_ms(retention_ms: i64, now_ms: i64) -> Option<i64> {
    (retention_ms >= 0).then(|| now_ms.saturating_sub(retention_ms))
}

fn is_expired<F>(segment: &Segment<F>, retention_ms: i64, check: Check) -> bool {
    let Some(cutoff_ms) = cutoff_ms(retention_ms, check.now_ms) else { return false };
    let (age, newest_ms) = (segment.age, newest_ms(segment));
    age.is_expired(newest_ms, cutoff_ms)
        || age.is_idle_since(newest_ms, cutoff_ms + check.jump.accepted_ms(retention_ms))
}

/// Reads from disk what decides whether the segment at `base` has expired, if that is in doubt.
/// After an I/O error the segment counts as young, and the next check tries again.
async fn resolve_age<E: Env>(shared: &Shared<E>, base: Offset, check: Check) {
    let in_doubt = || {
        let mut state = shared.state.borrow_mut();
        let cutoff_ms = cutoff_ms(check.limits(&state).ms, check.now_ms)?;
        let segment = state.segment(base).filter(|it| it.size > 0 && !it.is_pinned())?;
        let is_in_doubt = segment.age.is_in_doubt(newest_ms(segment), cutoff_ms);
        is_in_doubt.then_some((segment.age, segment.generation, cutoff_ms))
    };
    let Some((before, generation, cutoff_ms)) = in_doubt() else { return };
    let path = shared.dir.join(file_name(base, LOG_SUFFIX));
    let Ok(read) = before.read(shared.disk(), &path, base, cutoff_ms).await else { return };
    // Appends and compaction may have changed the segment meanwhile.
    let mut state = shared.state.borrow_mut();
    if let Some(segment) =
        state.segment(base).filter(|it| it.generation == generation && !it.is_pinned())
    {
        segment.age.merge(read);
    }
}

/// As [`next_to_remove`], but first resolves the oldest segment's age if that stands in the way.
async fn find_next_to_remove<E: Env>(shared: &Shared<E>, check: Check) -> Option<Offset> {
    if let Some(base) = next_to_remove(shared, check) {
        return Some(base);
    }
    let oldest = shared.state.borrow().segments.front()?.base;
    resolve_age(shared, oldest, check).await;
    next_to_remove(shared, check)
}

/// What an earlier try could not remove, else the oldest segment, if it may go now; it is taken out
/// of the log at once.
fn next_to_remove<E: Env>(shared: &Shared<E>, check: Check) -> Option<Offset> {
    let mut state = shared.state.borrow_mut();
    if state.status.has_failed() || state.tasks.retention.removing().is_some() {
        return state.tasks.retention.removing().filter(|_| !state.status.has_failed());
    }
    if state.segments.len() < 2 || state.tasks.cleaner.is_swapping() {
        return None;
    }
    assert!(!state.status.is_corrupt(), "a corrupt log keeps all it has");
    let limits = check.limits(&state);
    let oldest = state.segments.front()?;
    let too_old = is_expired(oldest, limits.ms, check);
    let keep_bytes = u64::try_from(limits.bytes).ok();
    let too_much = || keep_bytes.is_some_and(|keep| is_enough_without_oldest(&state, keep));
    let deleted = oldest.end <= state.offsets.log_start();
    let visible = oldest.end <= state.offsets.high_watermark();
    let is_spare = (too_old || too_much()) && oldest.end <= limits.below;
    if !oldest.is_sealed() || !visible || !(is_spare || deleted) {
        return None;
    }
    let is_binding = (check.binding.by_age && too_old) || (check.binding.by_size && too_much());
    let base = oldest.base;
    let oldest = state.segments.pop_front()?;
    let start = state.segments.front().map_or(state.offsets.log_end(), |segment| segment.base);
    assert!(start >= base, "the log starts at or behind what was removed");
    let start = start.max(state.offsets.log_start());
    state.offsets.set_log_start(start);
    // Only the leader of a tiered topic applies retention, so it always does so for all replicas.
    if (is_binding && check.binding.leads) || check.local.is_some() {
        state.tasks.retention.request_start(start);
    } else if is_binding {
        state.tasks.retention.raise_undisputed_start(start);
    }
    shared.volume.read_ahead().forget_before(shared, start);
    shared.forget_cached(base..oldest.end);
    state.epochs.start_at(start);
    state.tasks.retention.begin_removal(base);
    recycle::offer(&mut state, &oldest);
    Some(base)
}

/// Whether the segments after the oldest have `keep_bytes`. It visits only those that are kept.
fn is_enough_without_oldest<E: Env>(state: &State<E>, keep_bytes: u64) -> bool {
    let mut bytes = 0;
    state.segments.range(1..).rev().any(|segment| {
        bytes += segment.size;
        bytes >= keep_bytes
    })
}

async fn remove_oldest<E: Env>(shared: &Rc<Shared<E>>, base: Offset) -> io::Result<()> {
    let is_free =
        || (shared.state.borrow().tasks.reindexer.replacing() != Some(base)).then_some(());
    shared.changed.wait_for(is_free).await;
    store_log_start(shared).await?;
    files::rename_segment_files(shared.disk(), &shared.dir, base).await?;
    shared.state.borrow_mut().tasks.retention.finish_removal();
    let snapshot = shared.dir.join(file_name(base, PRODUCERS_SUFFIX));
    let _may_be_gone = shared.disk().remove_file(&snapshot).await;
    let delay_ms = shared.state.borrow().settings.file_delete_delay_ms;
    let delay = Duration::from_millis(u64::try_from(delay_ms).unwrap_or(0));
    delete::unlink_later(shared, base, delay);
    Ok(())
}

/// Recovery takes a missing first segment for a loss, unless the stored log start explains it.
async fn store_log_start<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
    assert!(shared.state.borrow().tasks.retention.removing().is_some(), "the start has moved");
    // Without a segment's file the durable-end record is all that says where the log goes on. The
    // segments that are left may all be too young to have one.
    let named = |segment: &Segment<FileOf<E>>| segment.is_sealed() || segment.file.is_some();
    let may_skip =
        shared.state.borrow().segments.iter().any(named) && shared.volume.interruption().is_none();
    let (disk, marker) = (shared.disk(), shared.dir.join(OUTDATED_FILE_NAME));
    match checkpoint::write(shared).await {
        // Another program may have taken all space, and a snapshot makes this overwrite need some.
        Err(error) if may_skip && Error::is_out_of_resources(&error) => {
            disk.open(&marker, OpenMode::Write).await?;
            disk.sync_dir(&shared.dir).await
        }
        Ok(()) => match disk.file_length(&marker).await {
            Ok(_) => disk.remove_file(&marker).await,
            Err(error) => files::ignore_missing(Err(error)),
        },
        written => written,
    }
}
