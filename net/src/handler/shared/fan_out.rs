//! Runs one query for each of many partitions or groups, several at a time. The queries go to other
//! shards, and concurrent ones can share an fsync.

use std::{
    cell::{Cell, RefCell},
    future::{Future, poll_fn},
    pin::pin,
    task::Poll,
};

use futures_util::{FutureExt, StreamExt, future::LocalBoxFuture, stream};

use crate::limits::{
    DESCRIBED_AT_A_TIME, ENTRIES_PER_STEP, GROUPS_ASKED_AT_ONCE, PARTITIONS_ASKED_AT_ONCE,
};

/// Queries whose types are erased, so that the code that polls them is compiled once. Each query
/// stores its own result.
type Queries<'a, 'b> = &'a mut dyn Iterator<Item = LocalBoxFuture<'b, ()>>;

/// Asks about each partition of each of `topics`, a topic's name and what the request says of each
/// of its partitions. Returns the answers by topic, in the order of the request.
pub(in crate::handler) async fn by_topic<'a, P: 'a, A, F>(
    topics: impl Iterator<Item = (&'a str, &'a [P])> + Clone,
    ask: impl FnMut((&'a str, &'a P)) -> F,
) -> impl Iterator<Item = Vec<A>>
where
    F: Future<Output = A>,
{
    let named = topics
        .clone()
        .flat_map(|(topic, partitions)| partitions.iter().map(move |partition| (topic, partition)));
    let mut answers = answers(named, ask).await.into_iter();
    topics.map(move |(_, partitions)| answers.by_ref().take(partitions.len()).collect())
}

/// Asks about each of `named`, [`PARTITIONS_ASKED_AT_ONCE`] at a time. Returns the answers in the
/// order of what was named.
pub(in crate::handler) async fn answers<N, A, F>(
    named: impl IntoIterator<Item = N>,
    ask: impl FnMut(N) -> F,
) -> Vec<A>
where
    F: Future<Output = A>,
{
    in_order(named.into_iter().map(ask), PARTITIONS_ASKED_AT_ONCE).await
}

/// Runs `queries`, `at_once` at a time. Returns their results in the same order.
pub(in crate::handler) async fn in_order<A>(
    queries: impl Iterator<Item = impl Future<Output = A>>,
    at_once: usize,
) -> Vec<A> {
    let results = &RefCell::new(Vec::new());
    let mut queries = queries.enumerate().map(|(place, query)| {
        results.borrow_mut().push(None);
        query.map(move |result| results.borrow_mut()[place] = Some(result)).boxed_local()
    });
    run_in_order(&mut queries, at_once).await;
    results.take().into_iter().map(|it| it.expect("each query has completed")).collect()
}

async fn run_in_order(queries: Queries<'_, '_>, at_once: usize) {
    let mut completions = pin!(stream::iter(queries).buffered(at_once));
    let mut completed = 0_usize;
    while completions.next().await.is_some() {
        completed += 1;
        if completed.is_multiple_of(ENTRIES_PER_STEP) {
            pause().await;
        }
    }
}

/// Asks about each of `named`, [`GROUPS_ASKED_AT_ONCE`] at a time, and hands each answer to `take`
/// as it comes, with the place of its question, until that returns `false`: nothing more is asked
/// then. Returns whether it took them all.
pub(in crate::handler) async fn while_taken<N, A, F>(
    named: impl IntoIterator<Item = N>,
    ask: impl Fn(N) -> F,
    mut take: impl FnMut(usize, A) -> bool,
) -> bool
where
    F: Future<Output = A>,
{
    // The stream yields as soon as one query has completed, so one cell is enough.
    let latest = &Cell::new(None);
    let mut asked = named.into_iter().enumerate().map(|(place, one)| {
        ask(one).map(move |answer| latest.set(Some((place, answer)))).boxed_local()
    });
    let asked: Queries<'_, '_> = &mut asked;
    let mut completions = pin!(stream::iter(asked).buffer_unordered(GROUPS_ASKED_AT_ONCE));
    let mut taken = 0_usize;
    while completions.next().await.is_some() {
        let (place, answer) = latest.take().expect("a query has just completed");
        if !take(place, answer) {
            return false;
        }
        taken += 1;
        if taken.is_multiple_of(DESCRIBED_AT_A_TIME) {
            pause().await;
        }
    }
    true
}

/// Waits for all of `waits` at once, so that a slow one holds back no other.
pub(in crate::handler) async fn all(waits: impl Iterator<Item = impl Future<Output = ()>>) {
    stream::iter(waits).for_each_concurrent(None, |wait| wait).await;
}

/// Lets other tasks have their turn: answers of the own shard are there at once.
async fn pause() {
    let mut has_paused = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_paused, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[cfg(test)]
mod tests {
    use std::{
        cell::Cell,
        task::{Context, Poll, Waker},
    };

    use super::*;

    #[test]
    fn many_are_asked_at_once_and_answered_in_their_order() {
        let (open, most) = (Cell::new(0), Cell::new(0));
        let ask = async |number: usize| {
            open.set(open.get() + 1);
            most.set(open.get().max(most.get()));
            let mut permits = number % 7;
            std::future::poll_fn(|context| {
                context.waker().wake_by_ref();
                permits = permits.saturating_sub(1);
                if permits == 0 { Poll::Ready(()) } else { Poll::Pending }
            })
            .await;
            open.set(open.get() - 1);
            number
        };
        let mut asked = Box::pin(answers(0..1_000, ask));
        let mut context = Context::from_waker(Waker::noop());
        let answered = loop {
            if let Poll::Ready(answered) = asked.as_mut().poll(&mut context) {
                break answered;
            }
        };
        assert!(answered.into_iter().eq(0..1_000));
        // Those that are answered before an earlier one count too.
        let at_once = PARTITIONS_ASKED_AT_ONCE / 2..=PARTITIONS_ASKED_AT_ONCE;
        assert!(at_once.contains(&most.get()), "{}", most.get());
    }
}
