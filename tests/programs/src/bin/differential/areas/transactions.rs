//! The transaction coordinator: InitProducerId with a transactional ID, AddPartitionsToTxn, EndTxn,
//! DescribeTransactions and ListTransactions.

use kafka_wire::{InitProducerIdRequest, ListTransactionsRequest};

use super::{
    Topic,
    transactional_producer::{
        FIRST, Producer, Protocol, SECOND, await_coordinator, describing, finding, initializing,
        is_final,
    },
};
use crate::{filled::filled, session::Session};

pub(super) fn run(session: &mut Session) {
    before_any(session);
    await_coordinator(session);
    session.call("find", 6, &finding());
    session.call("describe one that is not there", 0, &describing(&["a"]));
    let topic = Topic::make(session, "transacted", 4, &[]);
    list(session, &topic);
    initialize(session);
    add_partitions(session, &topic);
    end_in_old_versions(session, &topic);
    for protocol in [FIRST, SECOND] {
        end(session, &topic, protocol);
        end_nothing(session, protocol);
        fence(session, &topic, protocol);
        bump_while_open(session, &topic, protocol);
        time_out(session, &topic, protocol);
    }
}

/// Requests before `__transaction_state` exists.
fn before_any(session: &mut Session) {
    for version in 0..=2 {
        session.call("list", version, &ListTransactionsRequest::default());
    }
    let mut request = filled!(ListTransactionsRequest {
        state_filters: vec!["Ongoing".into(), "Asleep".into()],
        producer_id_filters: vec![7],
    });
    session.call("list by state and producer", 0, &request);
    request.duration_filter = 1_000;
    session.call("list by their time", 1, &request);
    request.transactional_id_pattern = Some("a.*".into());
    session.call("list by a pattern", 2, &request);
    request.transactional_id_pattern = Some("(".into());
    session.call("list by half a pattern", 2, &request);

    session.call("describe nothing", 0, &describing(&[]));
    session.call("describe one without a name", 0, &describing(&[""]));
    let empty = filled!(InitProducerIdRequest { transaction_timeout_ms: 60_000 });
    session.call("an id for a producer without a name", 4, &empty);
}

fn list(session: &mut Session, topic: &Topic) {
    let [idle, open, done] =
        ["idle", "open", "done"].map(|name| Producer::start(session, name, FIRST));
    session.ask(3, &open.adding(topic.name, &[0, 1]));
    session.ask(3, &done.adding(topic.name, &[0]));
    done.end(session, "commit without records", true);
    let names = [&*idle.name, &*open.name, &*done.name, "unknown"];
    session.call("describe several", 0, &describing(&names));
    for version in 0..=2 {
        session.call("list several", version, &ListTransactionsRequest::default());
    }
    let states = vec!["Ongoing".into(), "Empty".into()];
    session.call("list two states", 2, &filled!(ListTransactionsRequest { state_filters: states }));
    let unknown = filled!(ListTransactionsRequest { state_filters: vec!["Asleep".into()] });
    session.call("list an unknown state", 2, &unknown);
    let one = filled!(ListTransactionsRequest { producer_id_filters: vec![done.id] });
    session.call("list one producer", 2, &one);
    let old = filled!(ListTransactionsRequest { duration_filter: 3_600_000 });
    session.call("list those older than an hour", 2, &old);
    for (case, pattern) in [("a whole", "(open|done)-1"), ("a partial", "open"), ("an empty", "")] {
        let request =
            filled!(ListTransactionsRequest { transactional_id_pattern: Some(pattern.into()) });
        session.call(&format!("list by {case} pattern"), 2, &request);
    }
    open.end(session, "abort without records", false);
}

fn initialize(session: &mut Session) {
    for version in 0..=5 {
        session.call_until("initialize", version, &initializing("repeated"), is_final);
    }
    for timeout_ms in [-1, 0, 900_000, 900_001] {
        let mut request = initializing("timed");
        request.transaction_timeout_ms = timeout_ms;
        session.call(&format!("initialize with a timeout of {timeout_ms} ms"), 5, &request);
    }
    let first = Producer::start(session, "bumped", FIRST);
    session.call("bump the epoch", 5, &first.bumping());
    session.call("retry the bump", 5, &first.bumping());
    session.call("bump the next epoch", 5, &first.with_epoch(1).bumping());
    for version in 3..=5 {
        session.call("bump an old epoch", version, &first.bumping());
    }
    session.call("bump a future epoch", 5, &first.with_epoch(9).bumping());
    session.call("bump with a wrong ID", 5, &first.with_epoch(2).with_wrong_id().bumping());
    session.call("bump without an epoch", 5, &first.with_epoch(-1).bumping());
    first.describe(session, "after bumps");
    let forgotten = Producer { name: "forgotten".to_owned(), ..first.with_epoch(5) };
    session.call("bump a new transactional ID", 5, &forgotten.bumping());
}

fn add_partitions(session: &mut Session, topic: &Topic) {
    Producer::start(session, "adding", FIRST);
    let producer = Producer::start(session, "adding", FIRST);
    session.call("add no partition", 3, &producer.adding(topic.name, &[]));
    producer.describe(session, "after adding no partition");
    for version in 0..=3 {
        let partitions = [i32::from(version % 2)];
        session.call("add a partition", version, &producer.adding(topic.name, &partitions));
        let old = producer.with_epoch(-1).adding(topic.name, &partitions);
        session.call("add with an old epoch", version, &old);
    }
    session.call("add an unknown partition", 3, &producer.adding(topic.name, &[2, 9]));
    session.call("add an unknown topic", 3, &producer.adding("nobodys", &[0]));
    for (case, sender) in wrong_senders(&producer) {
        session.call(&format!("add with {case}"), 3, &sender.adding(topic.name, &[3]));
    }
    producer.describe(session, "after adding");
    producer.end(session, "abort what was added", false);
}

/// Producers that the coordinator does not know.
fn wrong_senders(producer: &Producer) -> [(&'static str, Producer); 4] {
    [
        ("a future epoch", producer.with_epoch(2)),
        ("a wrong producer ID", producer.with_wrong_id()),
        ("an unknown transactional ID", producer.with_unknown_name()),
        ("an empty transactional ID", Producer { name: String::new(), ..producer.clone() }),
    ]
}

fn end_in_old_versions(session: &mut Session, topic: &Topic) {
    Producer::start(session, "versions", FIRST);
    let producer = Producer::start(session, "versions", FIRST);
    for version in 0..FIRST.end {
        session.ask(3, &producer.adding(topic.name, &[0]));
        session.call("commit with an old epoch", version, &producer.with_epoch(-1).ending(true));
        session.call("commit", version, &producer.ending(true));
        producer.await_markers(session);
    }
}

fn end(session: &mut Session, topic: &Topic, protocol: Protocol) {
    let first = Producer::start(session, "ending", protocol);
    first.write(session, topic, 0, 0);
    first.describe(session, "an open transaction");
    for (case, sender) in wrong_senders(&first) {
        sender.end(session, &format!("commit with {case}"), true);
    }
    let second = first.end(session, "commit", true);
    first.describe(session, "a committed transaction");
    first.end(session, "repeat the commit", true);
    first.end(session, "abort after the commit", false);
    first.describe(session, "after the late abort");

    second.write(session, topic, 1, 0);
    let third = second.end(session, "abort", false);
    second.describe(session, "an aborted transaction");
    second.end(session, "repeat the abort", false);
    second.end(session, "commit after the abort", true);

    // Only the second protocol can tell this request from the third transaction's own.
    third.write(session, topic, 2, 0);
    second.end(session, "repeat the abort during the next transaction", false);
    third.describe(session, "after the repeated abort");
    third.end(session, "commit after the repeated abort", true);
}

fn end_nothing(session: &mut Session, protocol: Protocol) {
    let first = Producer::start(session, "empty", protocol);
    first.end(session, "commit nothing", true);
    let second = first.end(session, "abort nothing", false);
    first.describe(session, "after aborting nothing");
    first.end(session, "repeat the abort of nothing", false);
    second.end(session, "commit nothing after an abort", true);
    second.end(session, "abort nothing after an abort", false);
    second.describe(session, "after aborting nothing twice");
}

/// A new instance of a producer aborts the old one's transaction.
fn fence(session: &mut Session, topic: &Topic, protocol: Protocol) {
    let old = Producer::start(session, "fenced", protocol);
    old.write(session, topic, 0, 0);
    let case = old.case("initialize during a transaction");
    session.call_until(&case, 5, &initializing(&old.name), is_final);
    old.describe(session, "after fencing");
    old.end(session, "commit when fenced", true);
    old.end(session, "abort when fenced", false);
    session.call(&old.case("bump when fenced"), 5, &old.bumping());
    session.call(&old.case("produce when fenced"), protocol.produce, &old.producing(topic, 0, 1));
    let elsewhere = old.producing(topic, 1, 0);
    session.call(&old.case("produce elsewhere when fenced"), protocol.produce, &elsewhere);
}

fn bump_while_open(session: &mut Session, topic: &Topic, protocol: Protocol) {
    let producer = Producer::start(session, "recovering", protocol);
    producer.write(session, topic, 0, 0);
    let case = producer.case("bump during a transaction");
    session.call_until(&case, 5, &producer.bumping(), is_final);
    producer.describe(session, "after a bump during a transaction");
}

fn time_out(session: &mut Session, topic: &Topic, protocol: Protocol) {
    let producer = Producer::start_with_timeout(session, "slow", protocol, 500);
    producer.write(session, topic, 3, 0);
    let case = producer.case("describe after the timeout");
    session.call_until(&case, 0, &describing(&[&producer.name]), |response| {
        response.transaction_states.iter().all(|it| &*it.transaction_state == "CompleteAbort")
    });
    producer.end(session, "commit after the timeout", true);
    producer.end(session, "abort after the timeout", false);
    session.call(&producer.case("bump after the timeout"), 5, &producer.bumping());
}
