//! A coordinator that hears no follower may have been replaced, so it sends no response that its
//! successor could contradict.

use std::{net::SocketAddr, time::Duration};

use millrace_net::wire::{ErrorCode, typed::find_coordinator::FindCoordinatorRequest};
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::ask,
    suspend::Suspended,
    transactions::init_producer,
    wire::{ApiKey, Connection, Writer},
};

const ID: &str = "a";
const TOPIC: &str = "t";
const OFFSETS: &str = "__consumer_offsets";
const TRANSACTIONS: &str = "__transaction_state";

/// How long a test watches for a response that must not come.
const QUIET: Duration = Duration::from_millis(300);

/// A request in a version whose response ends with its error code.
struct Request(ApiKey, i16, Writer);

impl Request {
    fn end_transaction((id, epoch): (i64, i16), commits: bool) -> Self {
        let mut body = Writer::default();
        body.string(ID).i64(id).i16(epoch).u8(commits.into());
        Self(ApiKey::EndTxn, 2, body)
    }

    fn add_partition((id, epoch): (i64, i16)) -> Self {
        let mut body = Writer::default();
        body.string(ID).i64(id).i16(epoch).i32(1).string(TOPIC).i32(1).i32(0);
        Self(ApiKey::AddPartitionsToTxn, 2, body)
    }

    fn fetch_offset() -> Self {
        let mut body = Writer::default();
        body.string(ID).i32(1).string(TOPIC).i32(1).i32(0);
        Self(ApiKey::OffsetFetch, 2, body)
    }

    /// OffsetCommit from a member of a group that does not exist.
    fn commit_offset() -> Self {
        let mut body = Writer::default();
        body.string(ID)
            .i32(7)
            .string("member")
            .i32(1)
            .string(TOPIC)
            .i32(1)
            .i32(0)
            .i64(1)
            .string("");
        Self(ApiKey::OffsetCommit, 5, body)
    }

    /// The error code, unless the broker is silent for `patience` or asks for a retry.
    fn send(&self, broker: SocketAddr, patience: Option<Duration>) -> Option<ErrorCode> {
        let mut link = Connection::open(broker).expect("a connection");
        if patience.is_some() {
            link.stream().set_read_timeout(patience).expect("a timeout");
        }
        let response = link.call(self.0, self.1, &self.2.bytes).ok()?;
        let code = ErrorCode::from_i16(i16::from_be_bytes(*response.last_chunk().expect("a code")));
        let retries = [
            ErrorCode::NotCoordinator,
            ErrorCode::CoordinatorLoadInProgress,
            ErrorCode::CoordinatorNotAvailable,
            ErrorCode::ConcurrentTransactions,
        ];
        (!retries.contains(&code)).then_some(code)
    }

    fn result(&self, broker: SocketAddr) -> ErrorCode {
        eventually("the coordinator responds", || self.send(broker, None))
    }
}

/// A cluster, and the leader of the only partition of an internal topic.
fn start(internal_topic: &str, key_type: i8) -> (Cluster, i32) {
    let mut cluster = Cluster::start_steady(&[("transaction.state.log.num.partitions", "1")]);
    cluster.create_topic(TOPIC, &[&[1, 2, 3]], &[]);
    let mut find = FindCoordinatorRequest::default();
    (find.key, find.key_type) = (ID.into(), key_type);
    let broker = cluster.node(1).address();
    eventually("the topic exists", || {
        ask(broker, 3, &find, |it| (it.error_code == 0).then_some(()))
    });
    let leader = cluster.wait_for_isr(internal_topic, &[1, 2, 3]).leader;
    (cluster, leader)
}

/// The request has this result, but only while the coordinator hears its followers.
fn assert_needs_followers(cluster: &mut Cluster, leader: i32, request: &Request, code: ErrorCode) {
    let coordinator = cluster.node(leader).address();
    assert_eq!(request.result(coordinator), code);
    let others = (1..=3).filter(|id| *id != leader);
    let suspended: Vec<_> =
        others.map(|id| Suspended::new(cluster.node(id).pid()).expect("it runs")).collect();
    assert_eq!(request.send(coordinator, Some(QUIET)), None);
    drop(suspended);
    assert_eq!(request.result(coordinator), code);
}

#[test]
fn a_transaction_coordinator_neither_confirms_nor_rejects_a_commit_alone() {
    let (mut cluster, leader) = start(TRANSACTIONS, 1);
    let coordinator = cluster.node(leader).address();
    let (id, epoch) = init_producer(coordinator, ID).expect("a producer ID");
    let add = Request::add_partition((id, epoch));
    assert_needs_followers(&mut cluster, leader, &add, ErrorCode::None);
    let commit = Request::end_transaction((id, epoch), true);
    assert_eq!(commit.result(coordinator), ErrorCode::None);
    // Each request could be about a later transaction, which only a successor knows.
    for (request, code) in [
        (commit, ErrorCode::None),
        (Request::end_transaction((id, epoch), false), ErrorCode::InvalidTxnState),
        (Request::end_transaction((id, epoch + 1), true), ErrorCode::ProducerFenced),
        (Request::end_transaction((id + 1, epoch), true), ErrorCode::InvalidProducerIdMapping),
    ] {
        assert_needs_followers(&mut cluster, leader, &request, code);
    }
}

#[test]
fn a_group_coordinator_neither_tells_a_position_nor_denies_a_group_alone() {
    let (mut cluster, leader) = start(OFFSETS, 0);
    assert_needs_followers(&mut cluster, leader, &Request::fetch_offset(), ErrorCode::None);
    let commit = Request::commit_offset();
    assert_needs_followers(&mut cluster, leader, &commit, ErrorCode::IllegalGeneration);
}
