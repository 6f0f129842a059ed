//! Whether an application kept up with a rate, and in which partitions it did not.
//!
//! An application that gets a share more records than it can handle falls behind by that share of a
//! second in each second. So a backlog is a delay that grows, however long the delay itself is. It
//! keeps up only if no delay grows: not that of most replies, of the slowest, or of any partition.

use std::{collections::BTreeSet, ops::Range};

use crate::{
    run::application::{Lag, Observed, Replies, SecondOfPartition, SecondOfReplies},
    scenario::{LAG_PART_MIN_S, PART_MIN_S},
};

/// A delay that grows by less than this share of the time is no backlog.
const GROWTH_MAX: f64 = 0.02;

/// By how many seconds a reply latency and a lag vary without a backlog. A lag is sampled each
/// second, at any point between two commits.
const REPLY_JITTER_S: f64 = 0.025;
const LAG_JITTER_S: f64 = 1.0;

/// A single latency varies more than a p90, by this many times the usual distance from the fastest
/// reply to the p90.
const SPREADS: f64 = 2.0;

/// A smaller fall of the reply latency is taken for an ordinary warm-up.
const EARLY_DELAY_MIN_S: f64 = 0.5;

/// Fewer seconds of a rising delay, or fewer unanswered records in a row, may be chance.
const RISE_MIN_S: usize = 4;
const STALLED_MIN: u64 = 3;

/// A partition must be late in so many seconds, because one slow reply can be all that it has.
const LATE_MIN_S: usize = 3;

/// With so many commits, each third of the time has one.
const COMMITS_MIN: usize = 3;

/// A topic and a partition.
pub(super) type Partition<'n> = (&'n str, i32);

/// What some seconds of one rate show.
#[derive(Debug, Default)]
pub(super) struct Judgement<'n> {
    /// `None` if they are too few to tell.
    pub(super) keeps_up: Option<bool>,
    pub(super) behind: BTreeSet<Partition<'n>>,
}

/// A delay in seconds for each second, where it is known.
type Delays = [Option<f64>];

pub(super) fn within<'a, T>(
    all: &'a [T],
    seconds: &Range<u64>,
) -> impl Iterator<Item = Option<&'a T>> + use<'a, T> {
    seconds.clone().map(|second| all.get(usize::try_from(second).ok()?))
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    values.get(values.len().saturating_sub(1) / 2).copied()
}

/// The least delay of the first and of the last third, and the seconds between those thirds.
fn ends(delays: &Delays) -> Option<(f64, f64, usize)> {
    let third = delays.len().div_ceil(3);
    let distance = Some(delays.len() - third).filter(|it| *it > 0)?;
    let least = |delays: &Delays| delays.iter().flatten().copied().reduce(f64::min);
    Some((least(&delays[..third])?, least(&delays[distance..])?, distance))
}

/// Comparing the least of the first third with the least of the last one leaves out pauses and the
/// waits for commits.
fn grows(delays: &Delays, jitter_s: f64) -> Option<bool> {
    let (first, last, distance) = ends(delays)?;
    Some(last.is_infinite() || last - first > jitter_s + GROWTH_MAX * distance as f64)
}

fn finite(delays: &Delays) -> impl Iterator<Item = f64> {
    delays.iter().flatten().copied().filter(|it| it.is_finite())
}

fn deepest_fall(delays: &Delays) -> f64 {
    let mut highest = 0.0_f64;
    let fall = |delay: f64| {
        highest = highest.max(delay);
        highest - delay
    };
    finite(delays).map(fall).fold(0.0, f64::max)
}

/// An application that replies in batches has a delay that falls between two of them. Only a growth
/// beyond that fall is a backlog.
fn outgrows_falls(delays: &Delays, jitter_s: f64) -> Option<bool> {
    grows(delays, jitter_s + deepest_fall(delays))
}

/// Whether `delays` grow, and do so from most seconds to the next. A pause or a batch does not.
fn rises(delays: &Delays, jitter_s: f64) -> bool {
    let steps = finite(delays).zip(finite(delays).skip(1)).map(|(before, after)| after - before);
    finite(delays).count() >= RISE_MIN_S
        && median(steps).is_some_and(|it| it > GROWTH_MAX)
        && outgrows_falls(delays, jitter_s) == Some(true)
}

/// The last third alone shows a backlog that began late, or that an early pause would hide.
fn last_third(delays: &Delays) -> &Delays {
    &delays[delays.len() - delays.len().div_ceil(3)..]
}

fn replies_grow(delays: &Delays, jitter_s: f64) -> Option<bool> {
    if rises(last_third(delays), jitter_s) { Some(true) } else { outgrows_falls(delays, jitter_s) }
}

/// Whether over a tenth of the records are unanswered.
fn are_too_many(unanswered: u64, answered: u64) -> bool {
    unanswered * 9 > answered
}

/// The p90 in seconds. An unanswered record takes for ever.
fn delay_s(second: &SecondOfReplies) -> Option<f64> {
    if are_too_many(second.unanswered, second.latencies.count()) {
        return Some(f64::INFINITY);
    }
    second.latencies.estimate_us(10).map(|us| us / 1e6)
}

/// Whether a partition's delay grows, or its last records all lack a reply.
fn is_behind(all: &[SecondOfPartition], seconds: &Range<u64>, jitter_s: f64) -> bool {
    let own = Vec::from_iter(within(all, seconds));
    let silent = own.iter().rev().flatten().take_while(|it| it.least_us.is_none());
    let delays = own.iter().map(|it| Some(f64::from(it.as_ref()?.least_us?) / 1e6));
    let delays = Vec::from_iter(delays);
    let least = finite(&delays).fold(f64::INFINITY, f64::min);
    let late_s = finite(&delays).filter(|it| *it > least + jitter_s).count();
    silent.map(|it| u64::from(it.unanswered)).sum::<u64>() >= STALLED_MIN
        || replies_grow(&delays, jitter_s) == Some(true)
            && late_s >= LATE_MIN_S.min(delays.len() - 1)
}

/// `topics` has the name of each of the load's topics.
fn by_replies<'n>(replies: &Replies, topics: &'n [String], seconds: &Range<u64>) -> Judgement<'n> {
    let own = || within(&replies.seconds, seconds);
    let spread =
        |it: &SecondOfReplies| Some(it.latencies.estimate_us(10)? - it.latencies.min_us()?);
    let first_third = own().take(own().count().div_ceil(3));
    let spread_s = median(first_third.flatten().filter_map(spread)).unwrap_or(0.0) / 1e6;
    let jitter_s = REPLY_JITTER_S + SPREADS * spread_s;
    let mut behind = BTreeSet::new();
    for (name, partitions) in topics.iter().zip(&replies.partitions) {
        let found = (0..).zip(partitions).filter(|it| is_behind(&it.1.seconds, seconds, jitter_s));
        behind.extend(found.map(|it| (name.as_str(), it.0)));
    }
    let answered = own().flatten().map(|it| it.latencies.count()).sum();
    let unanswered = own().flatten().map(|it| it.unanswered).sum();
    let slowest = Vec::from_iter(own().map(|it| Some(it?.latencies.max_us()? / 1e6)));
    let most = Vec::from_iter(own().map(|it| delay_s(it?)));
    let growth = outgrows_falls(&most, REPLY_JITTER_S);
    let has_backlog = growth == Some(true)
        || !behind.is_empty()
        || are_too_many(unanswered, answered)
        || [&slowest[..], last_third(&most)].iter().any(|it| rises(it, jitter_s))
        // A few seconds alone do not show how much the slowest replies vary.
        || rises(last_third(&slowest), jitter_s + deepest_fall(&slowest));
    // A short part can show a steep backlog, but cannot rule out a slow one.
    let is_clear = has_backlog || growth.is_some() && seconds.end - seconds.start >= PART_MIN_S;
    Judgement { keeps_up: is_clear.then_some(!has_backlog), behind }
}

impl Observed {
    /// Whether the reply latency has fallen by over half within `seconds`.
    pub(super) fn starts_behind(&self, seconds: &Range<u64>) -> bool {
        let Some(replies) = &self.replies else { return false };
        let delays = Vec::from_iter(within(&replies.seconds, seconds).map(|it| delay_s(it?)));
        ends(&delays).is_some_and(|(first, last, _)| first > 2.0 * last + EARLY_DELAY_MIN_S)
    }

    fn by_lag(&self, seconds: &Range<u64>) -> Judgement<'_> {
        if seconds.end - seconds.start < LAG_PART_MIN_S {
            return Judgement::default();
        }
        let delays = |lags: &[Option<Lag>]| {
            Vec::from_iter(within(lags, seconds).map(|it| it?.as_ref()?.seconds))
        };
        let all = delays(&self.group.lags);
        let usual_s = ends(&all).map_or(0.0, |it| it.0);
        // A partition that was empty has not shown its usual delay, so it gets the group's.
        let is_behind = |own: &Delays| {
            let unseen_s = if finite(own).any(|it| it <= 0.0) { usual_s } else { 0.0 };
            grows(own, LAG_JITTER_S + unseen_s) == Some(true)
        };
        let behind = self.group.partitions.iter().filter(|it| is_behind(&delays(&it.lags)));
        let behind = BTreeSet::from_iter(behind.map(|it| (it.topic.as_str(), it.partition)));
        let has_backlog = if behind.is_empty() { grows(&all, LAG_JITTER_S) } else { Some(true) };
        Judgement { keeps_up: has_backlog.map(|it| !it), behind }
    }

    /// Whether the group commits so often that a growing lag is no wait for the next commit.
    fn commits_often(&self, seconds: &Range<u64>) -> bool {
        self.group.partitions.iter().any(|it| {
            let commits = within(&it.lags, seconds).flatten().flatten();
            commits.filter(|it| it.has_committed).count() >= COMMITS_MIN
        })
    }

    /// The replies are more exact, so beside them the lag can only show a further backlog.
    pub(super) fn judge<'n>(&'n self, topics: &'n [String], seconds: &Range<u64>) -> Judgement<'n> {
        let lag = self.by_lag(seconds);
        let Some(replies) = &self.replies else { return lag };
        let mut all = by_replies(replies, topics, seconds);
        if lag.keeps_up == Some(false) && self.commits_often(seconds) {
            all.keeps_up = Some(false);
            all.behind.extend(lag.behind);
        }
        all
    }
}

#[cfg(test)]
mod tests;
