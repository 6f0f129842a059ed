//! One member with a file that can hang. The tests act as its leader.

use std::{cell::Cell, io, path::Path};

use super::*;
use crate::{
    io::{
        fake::Sim,
        link::{Destination, Link, LocalFuture, Network},
    },
    meta::State,
    peer::control::{Entry, EntryId, Heartbeat, Members, Payload, Snapshot, Stored, Vote},
    types::NodeId,
};

const LEADER: MemberId = MemberId { node: 2, disk: 2 };
const VOTE: Vote = Vote { term: 1, candidate: LEADER, is_committed: true };

/// It stores nothing. A write waits for as long as the flag is set.
struct HangingFile(Rc<Cell<bool>>);

impl QuorumFile for HangingFile {
    fn path(&self) -> &Path {
        Path::new("quorum")
    }

    fn read(&self) -> LocalFuture<'_, io::Result<Vec<Stored>>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn replace(&self, records: Vec<Stored>) -> LocalFuture<'_, io::Result<()>> {
        self.append(records)
    }

    fn append(&self, _records: Vec<Stored>) -> LocalFuture<'_, io::Result<()>> {
        Box::pin(async {
            while self.0.get() {
                Runtime::current().sleep(Duration::from_secs(1)).await;
            }
            Ok(())
        })
    }
}

struct NoNetwork;

impl Network for NoNetwork {
    fn connect<'a>(
        &'a self,
        _address: &'a str,
        _destination: Destination,
    ) -> LocalFuture<'a, io::Result<Rc<dyn Link>>> {
        Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) })
    }
}

/// Runs `test` with a new member, and the flag that makes its file hang.
fn with_member(test: impl AsyncFnOnce(&Quorum, &Cell<bool>) + 'static) {
    let sim = Sim::new(0);
    let runtime = Runtime::new(sim.env());
    let own = Heartbeat {
        node: 1,
        incarnation: 1,
        cluster_id: None,
        voters: Vec::new(),
        is_controller: true,
        max_level: 0,
        log_end: 0,
    };
    let peers = Peers::new(runtime.clone(), Rc::new(NoNetwork), Duration::MAX, "one".into(), own);
    let state = State::replicated(Arc::default(), "cluster", NodeId(1));
    let metadata = Rc::new(Metadata::new(runtime.clone(), state, Box::new(|_| {})));
    sim.block_on(runtime.enter(Box::pin(async move {
        let hangs = Rc::new(Cell::new(false));
        let file = Box::new(HangingFile(hangs.clone()));
        let quorum =
            Quorum::start(file, None, None, &[], peers, metadata).await.expect("it starts");
        test(&quorum, &hangs).await;
    })));
}

fn id(index: u64) -> EntryId {
    EntryId { term: 1, index }
}

fn append(previous: Option<u64>, indexes: &[u64], commit: Option<u64>) -> RaftRequest {
    let entries = indexes.iter().map(|it| Entry { id: id(*it), payload: Payload::Blank }).collect();
    RaftRequest::Append { vote: VOTE, previous: previous.map(id), entries, commit: commit.map(id) }
}

/// A snapshot of empty metadata that ends with the entry `last`.
fn snapshot(last: u64) -> RaftRequest {
    let state = State::replicated(Arc::default(), "cluster", NodeId(2));
    let (version, records) = Metadata::new(Runtime::current(), state, Box::new(|_| {})).snapshot();
    let members = Members { voters: Vec::new(), addresses: Vec::new() };
    let (last, members_entry) = (Some(id(last)), None);
    let snapshot = Snapshot { last, members_entry, members, version, records };
    RaftRequest::Snapshot { vote: VOTE, snapshot }
}

/// The outer `None` means that the member has not finished with the request in 5 s.
async fn ask(quorum: &Quorum, request: RaftRequest) -> Option<Option<RaftResponse>> {
    Runtime::current().within(Duration::from_secs(5), quorum.handle(request)).await
}

async fn assert_appends(quorum: &Quorum, request: RaftRequest) {
    let response = ask(quorum, request).await;
    assert!(matches!(response, Some(Some(RaftResponse::Done))), "{response:?}");
}

async fn applied(quorum: &Quorum) -> Option<u64> {
    Runtime::current().sleep(Duration::from_secs(2)).await;
    quorum.store.applied().map(|it| it.id.index)
}

#[test]
fn entries_that_would_leave_a_gap_are_refused() {
    with_member(async |quorum, _| {
        assert!(matches!(ask(quorum, append(None, &[1], None)).await, Some(None)));
        assert_appends(quorum, append(None, &[0, 1], None)).await;
        for indexes in [&[3][..], &[2, 4], &[1]] {
            let response = ask(quorum, append(Some(1), indexes, None)).await;
            assert!(matches!(response, Some(None)), "{indexes:?}: {response:?}");
        }
        assert_eq!(quorum.store.last(), Some(id(1)));
        assert_appends(quorum, append(Some(1), &[2, 3], None)).await;
    });
}

#[test]
fn a_member_recovers_after_its_vote_has_waited_two_hours_for_the_disk() {
    for stops_ticks in [false, true] {
        with_member(async move |quorum, hangs| {
            hangs.set(true);
            assert!(ask(quorum, append(None, &[0], None)).await.is_none());
            for _ in 0..2 * 3_600 {
                Runtime::current().sleep(Duration::from_secs(1)).await;
                stops_ticks.then(|| quorum.pace_elections());
            }
            assert!(quorum.store.blocked_for() > TICKS_STOP_AFTER);
            hangs.set(false);
            assert_appends(quorum, append(Some(0), &[1], Some(1))).await;
            assert_eq!(applied(quorum).await, Some(1));
            assert_eq!(quorum.store.blocked_for(), Duration::ZERO);
        });
    }
}

#[test]
fn entries_after_a_snapshot_that_ends_inside_the_log_are_applied() {
    with_member(async |quorum, _| {
        assert_appends(quorum, append(None, &[0, 1, 2, 3, 4], None)).await;
        let response = ask(quorum, snapshot(2)).await;
        assert!(matches!(response, Some(Some(RaftResponse::CurrentVote(VOTE)))), "{response:?}");
        assert_eq!(applied(quorum).await, Some(2));
        assert_appends(quorum, append(Some(2), &[3, 4], Some(4))).await;
        assert_eq!(applied(quorum).await, Some(4));
    });
}

#[test]
fn a_second_snapshot_is_refused_until_the_first_is_saved() {
    for has_voted in [false, true] {
        with_member(async move |quorum, hangs| {
            if has_voted {
                assert_appends(quorum, append(None, &[0], None)).await;
            }
            hangs.set(true);
            assert!(ask(quorum, snapshot(5)).await.is_none());
            assert!(matches!(ask(quorum, snapshot(9)).await, Some(None)));
            hangs.set(false);
            assert_eq!(applied(quorum).await, Some(5));
            assert!(matches!(ask(quorum, snapshot(9)).await, Some(Some(_))));
            assert_eq!(applied(quorum).await, Some(9));
        });
    }
}
