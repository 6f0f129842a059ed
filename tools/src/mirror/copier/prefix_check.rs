//! Checks that a copy is still a prefix of the source's log, before anything is appended to it.
//!
//! The source's leader epochs vouch for the records below the checkpoint. The records after it are
//! compared, and so is the last batch, because not every loss of records changes the epoch.

use std::time::Duration;

use millrace_engine::types::ProducerIdAndEpoch;
use millrace_net::client::{
    error::Result,
    mirror::{Appended, Connection, Leader},
};

use super::{
    context::{Context, Route},
    cursor::Cursor,
};
use crate::{
    groups::now_ms,
    mirror::{
        checkpoints::Checkpoint,
        compare::{Comparer, Comparison, Obstacle},
        inventory::COPY_AGAIN,
        planted::is_planted,
    },
};

/// How many offsets are compared if there is no checkpoint.
const OFFSETS_WITHOUT_CHECKPOINT: i64 = 1_000;

/// A partition that cannot commit holds up the others of its lane for this long.
const END_TIMEOUT: Duration = Duration::from_secs(2);

type Verdict<T = ()> = std::result::Result<T, Obstacle>;

struct Candidate<'a> {
    route: &'a Route,
    /// It is read before `end`, so it can exceed that only if the target has lost records.
    checkpoint: Option<Checkpoint>,
    /// The end of the copy.
    end: i64,
    is_out_of_range: bool,
    source_start: i64,
    /// The open transactions of a copy that ends below the source's log start.
    overtaken: Vec<ProducerIdAndEpoch>,
    comparison: Comparison,
    verdict: Verdict,
}

/// Returns for each route where its copy continues. The routes are sorted by topic.
pub(crate) fn check(
    context: &Context,
    mut comparer: Comparer<'_>,
    routes: &[&Route],
) -> Result<Vec<Verdict<Cursor>>> {
    let mut all = Vec::from_iter(routes.iter().map(|route| Candidate::new(route)));
    let [source, target] = &mut comparer.connections;
    check_identity(source, &context.source_id, &mut all)?;
    let ends = |it: &[&mut Candidate<'_>]| {
        let sent =
            target.send_append(it.iter().map(|it| it.route.append()).collect(), END_TIMEOUT)?;
        target.receive_append(sent)
    };
    step(all.iter_mut(), "target", ends, Candidate::set_end)?;
    let probes = |it: &[&mut Candidate<'_>]| {
        let wanted = Vec::from_iter(it.iter().map(|it| (&it.route.source, it.end, 1)));
        let (sent, mut memory) = (source.send_fetch(&wanted, 1, 0)?, None);
        source.receive_fetch(sent, |bytes| drop(memory.replace(context.budget.reserve(bytes))))
    };
    step(all.iter_mut(), "source", probes, |it, chunk| {
        it.is_out_of_range = chunk.is_out_of_range;
        let is_answered = chunk.is_out_of_range || chunk.offsets.is_some();
        is_answered
            .then_some(())
            .ok_or_else(|| Obstacle::retriable("the source's quota is used up"))
    })?;
    let starts = |it: &[&mut Candidate<'_>]| {
        source.log_starts(&Vec::from_iter(it.iter().map(|it| &it.route.source)))
    };
    step(all.iter_mut(), "source", starts, Candidate::set_source_start)?;
    let open = |it: &[&mut Candidate<'_>]| {
        target.open_transactions(&Vec::from_iter(it.iter().map(|it| &it.route.target)))
    };
    let overtaken = all.iter_mut().filter(|it| (1..it.source_start).contains(&it.end));
    step(overtaken, "target", open, |it, open| {
        it.overtaken = open;
        Ok(())
    })?;
    if !is_planted("skip-epoch-check") {
        let epoch_ends = |it: &[&mut Candidate<'_>]| {
            let wanted = it.iter().filter_map(|it| Some((&it.route.source, it.epoch()?)));
            source.epoch_ends(&Vec::from_iter(wanted))
        };
        let with_epoch = all.iter_mut().filter(|it| it.epoch().is_some());
        step(with_epoch, "source", epoch_ends, Candidate::check_epoch)?;
    }
    if !is_planted("skip-comparison") {
        let passed = all.iter_mut().filter(|it| it.verdict.is_ok());
        let jobs = passed
            .map(|it| ([it.route.source.clone(), it.route.target.clone()], &mut it.comparison));
        comparer.run(&mut Vec::from_iter(jobs), &mut None)?;
    }
    Ok(all.into_iter().map(Candidate::conclude).collect())
}

/// Makes one request for the candidates that have passed so far, and judges each result.
fn step<'a, 'r: 'a, T>(
    candidates: impl Iterator<Item = &'a mut Candidate<'r>>,
    side: &'static str,
    request: impl FnOnce(&[&mut Candidate<'r>]) -> Result<Vec<Result<T>>>,
    judge: impl Fn(&mut Candidate<'r>, T) -> Verdict,
) -> Result<()> {
    let passed = Vec::from_iter(candidates.filter(|it| it.verdict.is_ok()));
    if !passed.is_empty() {
        for (result, candidate) in request(&passed)?.into_iter().zip(passed) {
            candidate.verdict =
                result.map_err(Obstacle::at(side)).and_then(|it| judge(candidate, it));
        }
    }
    Ok(())
}

/// Another cluster or topic may have taken the address or the name since the routes were made.
fn check_identity(
    source: &mut Connection,
    source_id: &str,
    all: &mut [Candidate<'_>],
) -> Result<()> {
    let mut topics = Vec::from_iter(all.iter().map(|it| &*it.route.source.topic));
    topics.dedup();
    let cluster = source.metadata(&topics)?;
    let is_same_cluster = cluster.cluster_id.as_deref().unwrap_or_default() == source_id;
    for candidate in all {
        let expected = &candidate.route.source;
        let found = Leader::of(&cluster, &(expected.topic.clone(), expected.partition));
        if !is_same_cluster || found.as_ref() != Some(expected) {
            candidate.verdict = Err(Obstacle::retriable("the source's leader has changed"));
        }
    }
    Ok(())
}

fn diverged(what: &str) -> Obstacle {
    Obstacle::Difference(format!(
        "the source has diverged from the copy, as after an unclean leader election: {what}; to \
         keep the copy, force a cut-over; {COPY_AGAIN}"
    ))
}

impl<'a> Candidate<'a> {
    fn new(route: &'a Route) -> Self {
        Self {
            route,
            checkpoint: route.progress.checkpoint(),
            end: 0,
            is_out_of_range: false,
            source_start: 0,
            overtaken: Vec::new(),
            comparison: Comparison::new(0..0, false),
            verdict: Ok(()),
        }
    }

    fn epoch(&self) -> Option<i32> {
        self.checkpoint.as_ref()?.epoch
    }

    fn is_compacted(&self) -> bool {
        self.checkpoint
            .as_ref()
            .and_then(|it| it.tombstone_ms)
            .or(self.route.tombstone_ms)
            .is_some()
    }

    fn set_end(&mut self, appended: Appended) -> Verdict {
        let Appended::Committed(end @ 0..) = appended else {
            return Err(Obstacle::retriable("the target's topic is being cut over, or has been"));
        };
        self.end = end;
        self.checkpoint.take_if(|it| it.offset > end);
        Ok(())
    }

    fn set_source_start(&mut self, start: i64) -> Verdict {
        if self.is_out_of_range && start <= self.end {
            return Err(diverged(&format!("its log ends before offset {}", self.end)));
        }
        self.source_start = start.max(0);
        let vouched = self.checkpoint.as_ref().map(|it| it.offset - 1);
        self.compare_from(vouched.unwrap_or(self.end - OFFSETS_WITHOUT_CHECKPOINT));
        Ok(())
    }

    fn compare_from(&mut self, offset: i64) {
        let offsets = offset.max(self.source_start)..self.end;
        self.comparison = Comparison::new(offsets, self.is_compacted());
    }

    fn check_epoch(&mut self, found: Option<(i32, i64)>) -> Verdict {
        let (Some(Checkpoint { offset, epoch: Some(epoch), .. }), Some((known, end))) =
            (&self.checkpoint, found)
        else {
            return Ok(());
        };
        if end < *offset {
            return Err(diverged(&format!(
                "its leader epoch {epoch} ends at offset {end}, but was copied up to {offset}"
            )));
        }
        if known < *epoch && *offset > self.source_start {
            if !self.is_compacted() {
                return Err(diverged(&format!("it lacks the records of leader epoch {epoch}")));
            }
            // A replica that was built from a compacted log can lack an epoch without any loss.
            self.compare_from(0);
        }
        Ok(())
    }

    fn conclude(mut self) -> Verdict<Cursor> {
        self.verdict?;
        let findings = self.comparison.take_result().map_err(|obstacle| match obstacle {
            Obstacle::Difference(what) => diverged(&what),
            error @ Obstacle::Error(_) => error,
        })?;
        // Without a checkpoint, the newest copied record tells since when the mirror is behind.
        let guess =
            Checkpoint { safe_ms: findings.newest_ms.min(now_ms()), ..Checkpoint::default() };
        let mut checkpoint = self.checkpoint.unwrap_or(guess);
        if self.end <= self.source_start {
            (checkpoint.safe_ms, checkpoint.tombstone_ms) = (now_ms(), None);
        }
        // Raising the setting brings no tombstone back. Each change of it leads to a check.
        checkpoint.tombstone_ms =
            checkpoint.tombstone_ms.into_iter().chain(self.route.tombstone_ms).min();
        let unchanged = checkpoint.epoch.filter(|_| checkpoint.offset == self.end);
        (checkpoint.offset, checkpoint.epoch) = (self.end, findings.last_epoch.or(unchanged));
        checkpoint.source_end = checkpoint.source_end.max(self.end);
        Ok(Cursor::new(checkpoint, self.source_start, self.overtaken))
    }
}
