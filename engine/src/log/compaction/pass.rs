//! One pass over a log: learn the last offset of each dirty key, then write each group of segments
//! anew without what that makes superfluous, oldest first.
//!
//! The order matters: a tombstone's time counts from when nothing older of its key is left, and it
//! goes only in the segment behind all that it stands for. So a pass that ends early, in a crash or
//! on a full disk, leaves whole groups done and the rest as it was; the next one begins again.

use std::{rc::Rc, sync::Arc, time::Duration};

use super::{
    CleanerLimits, Halt,
    map::OffsetMap,
    output::{self, Output},
    piece::{self, Cleaned, Learned, Rules, Stop, Unmarked},
    plan::{self, Member, Reach},
    source::Source,
    swap,
    transactions::Outcomes,
};
use crate::{
    io::Env,
    limits::CLEAN_TRANSACTIONS_MAX,
    log::{
        format::cleaner_offset,
        pacing::throttler::Pace,
        state::{Naming, Shared},
        write::checkpoint,
    },
    types::Offset,
};

/// Longest sleep before a pass looks again whether it may go on.
const NAP: Duration = Duration::from_millis(100);

/// Cleans the log once. Returns whether it came further.
pub(super) async fn run<E: Env>(
    shared: &Rc<Shared<E>>,
    limits: &CleanerLimits,
) -> Result<bool, Halt> {
    let Some(_naming) = Naming::begin(shared) else { return Err(Halt::Over) };
    let pace = Pace::new(limits.bytes_per_second, shared.env.monotonic_ns());
    let mut pass = Pass { shared, pace, unmarked: Unmarked::new() };
    let reach = plan::reach(&shared.state.borrow(), shared.volume.guarded_wall_ms());
    if reach.dirty_bytes == 0 {
        return Ok(false);
    }
    let rules = pass.learn(&reach, limits).await?;
    let end = rules.end;
    assert!((reach.first_dirty..=reach.end).contains(&end), "what was learned is in reach");
    if end == reach.first_dirty {
        shared.state.borrow_mut().cleaner.blocked_at = Some(reach);
        return Ok(false);
    }
    let rules = Arc::new(rules);
    let cleaned = pass.clean_before(end, &rules).await;
    // The kernel takes milliseconds to have so much memory back.
    shared.env.run_long(move || drop(rules)).await;
    cleaned?;
    shared.clean_goes_on()?;
    cleaner_offset::write(shared.disk(), &shared.dir, end).await.map_err(Halt::of_write)?;
    let mut state = shared.state.borrow_mut();
    assert!(end >= state.cleaner.first_dirty, "what is clean stays clean");
    state.cleaner.first_dirty = end;
    Ok(true)
}

/// Makes gaps in the offsets before `end` legal, durably, before there are any.
async fn allow_gaps<E: Env>(shared: &Rc<Shared<E>>, end: Offset) -> Result<(), Halt> {
    {
        let mut state = shared.state.borrow_mut();
        assert!(end <= state.marks.durable_end(), "only durable records are cleaned");
        state.dense_from = state.dense_from.max(end);
    }
    // By the older record readers would take gaps for damage.
    checkpoint::write_both(shared).await.map_err(Halt::of_write)
}

struct Pass<'a, E: Env> {
    shared: &'a Rc<Shared<E>>,
    pace: Pace,
    unmarked: Unmarked,
}

/// What has been learned of the records before `end`.
struct Lesson {
    map: OffsetMap,
    outcomes: Outcomes,
    end: Offset,
    stop: Option<Stop>,
}

impl<E: Env> Pass<'_, E> {
    /// Learns the keys of what is dirty, as many as there is memory for.
    async fn learn(&mut self, reach: &Reach, limits: &CleanerLimits) -> Result<Rules, Halt> {
        let env = &self.shared.env;
        let records = reach.end.distance_from(reach.first_dirty);
        let records = u64::try_from(records).expect("what is dirty ends behind its begin");
        let secret = [env.next_u64(), env.next_u64()];
        let map = OffsetMap::new(records, limits.keys_bytes, limits.load_factor, secret);
        let mut lesson =
            Lesson { map, outcomes: Outcomes::default(), end: reach.first_dirty, stop: None };
        lesson = self.learn_on(lesson, reach).await?;
        // Most logs have no transaction, and are not read for their markers.
        if lesson.stop == Some(Stop::Undecided) {
            lesson.outcomes = self.survey(lesson.end, reach).await?;
            lesson = self.learn_on(lesson, reach).await?;
        }
        self.rules(lesson).await
    }

    async fn learn_on(&mut self, mut lesson: Lesson, reach: &Reach) -> Result<Lesson, Halt> {
        for member in self.segments_from(lesson.end, reach) {
            let mut source = Source::open(self.shared, member).await?;
            while let Some(piece) = source.next().await? {
                let bytes = piece.len();
                let work = move || {
                    let Learned { end, stop } =
                        piece::learn(&mut lesson.map, &lesson.outcomes, &piece, lesson.end)?;
                    assert!(end >= lesson.end, "learning goes on where it ended");
                    Ok(Lesson { end, stop, ..lesson })
                };
                lesson = self.shared.env.run_long(work).await.map_err(Halt::Unreadable)?;
                if lesson.stop.is_some() {
                    return Ok(lesson);
                }
                self.keep_pace(bytes).await?;
            }
            lesson.end = lesson.end.max(member.end);
        }
        Ok(lesson)
    }

    /// How the transactions from offset `from` on end, as far as they do within reach.
    async fn survey(&mut self, from: Offset, reach: &Reach) -> Result<Outcomes, Halt> {
        let mut outcomes = Outcomes::new(CLEAN_TRANSACTIONS_MAX);
        for member in self.segments_from(from, reach) {
            let mut source = Source::open(self.shared, member).await?;
            while let Some(piece) = source.next().await? {
                let bytes = piece.len();
                let work = move || piece::survey(&mut outcomes, &piece, from).map(|()| outcomes);
                outcomes = self.shared.env.run_long(work).await.map_err(Halt::Unreadable)?;
                self.keep_pace(bytes).await?;
            }
        }
        Ok(outcomes)
    }

    fn segments_from(&self, from: Offset, reach: &Reach) -> Vec<Member> {
        let members = plan::groups(&self.shared.state.borrow(), reach.end).into_iter().flatten();
        members.filter(|member| member.end > from).collect()
    }

    async fn rules(&self, lesson: Lesson) -> Result<Rules, Halt> {
        let Lesson { map, outcomes, end, .. } = lesson;
        let (producers, delete_retention_ms) = {
            let state = self.shared.state.borrow();
            (state.producers.clone(), state.settings.delete_retention_ms)
        };
        let named = self.shared.env.run_long(move || producers.named_before(end)).await;
        Ok(Rules {
            map,
            outcomes,
            end,
            now_ms: self.shared.volume.guarded_wall_ms(),
            delete_retention_ms,
            named,
        })
    }

    /// Cleans all segments that begin before `end`.
    async fn clean_before(&mut self, end: Offset, rules: &Arc<Rules>) -> Result<(), Halt> {
        allow_gaps(self.shared, end).await?;
        let groups = plan::groups(&self.shared.state.borrow(), end);
        for group in groups {
            self.clean_group(&group, rules).await?;
        }
        Ok(())
    }

    /// Makes one segment of a group, and gives it the group's place. One that would stay as it is
    /// is only read: in a large log most are.
    async fn clean_group(&mut self, group: &[Member], rules: &Arc<Rules>) -> Result<(), Halt> {
        if let [only] = group
            && !self.changes(*only, rules).await?
        {
            return Ok(());
        }
        let made = match self.write_group(group, rules).await {
            Ok(output) => output.finish().await,
            Err(halt) => Err(halt),
        };
        match made {
            Ok(made) => swap::commit(self.shared, group, made).await,
            Err(halt) => {
                output::discard(self.shared, group[0].base).await;
                Err(halt)
            }
        }
    }

    /// Whether a segment loses anything by `rules`.
    async fn changes(&mut self, member: Member, rules: &Arc<Rules>) -> Result<bool, Halt> {
        let before = self.unmarked.clone();
        let mut source = Source::open(self.shared, member).await?;
        while let Some(piece) = source.next().await? {
            let cleaned = self.clean_piece(piece, rules, member.end).await?;
            if cleaned.changed {
                // It is read again from its start.
                self.unmarked = before;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Writes what is left of a group's batches.
    async fn write_group(
        &mut self,
        group: &[Member],
        rules: &Arc<Rules>,
    ) -> Result<Output<E>, Halt> {
        let end = group.last().expect("a group has a segment").end;
        let mut output = Output::create(self.shared, group[0].base).await?;
        for member in group {
            let mut source = Source::open(self.shared, *member).await?;
            while let Some(piece) = source.next().await? {
                let cleaned = self.clean_piece(piece, rules, end).await?;
                output.write(&cleaned).await?;
                self.keep_pace(cleaned.bytes.len()).await?;
            }
        }
        Ok(output)
    }

    /// What is left of a piece that was read, of a segment that ends at `end` when it is made.
    async fn clean_piece(
        &mut self,
        piece: Vec<u8>,
        rules: &Arc<Rules>,
        end: Offset,
    ) -> Result<Cleaned, Halt> {
        let (rules, read) = (rules.clone(), piece.len());
        let mut unmarked = std::mem::take(&mut self.unmarked);
        let work =
            move || piece::clean(&rules, &mut unmarked, &piece, end).map(|it| (it, unmarked));
        let cleaned;
        (cleaned, self.unmarked) =
            self.shared.env.run_long(work).await.map_err(Halt::Unreadable)?;
        self.keep_pace(read).await?;
        Ok(cleaned)
    }

    /// Waits until so many bytes more keep within the rate.
    async fn keep_pace(&mut self, bytes: usize) -> Result<(), Halt> {
        let env = &self.shared.env;
        self.pace.count(bytes, env.monotonic_ns());
        self.shared.clean_goes_on()?;
        while let Some(pause) = self.pace.wait(env.monotonic_ns()) {
            env.sleep(pause.min(NAP)).await;
            self.shared.clean_goes_on()?;
        }
        env.yield_now().await;
        Ok(())
    }
}
