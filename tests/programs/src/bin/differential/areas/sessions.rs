//! Fetch sessions (KIP-227): what is told again, and which request comes next.

use kafka_wire::{FetchRequest, fetch_request::ForgottenTopic};

use super::{Topic, fetch::fetching, produce::producing};
use crate::{batches, filled::filled, session::Session};

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, "followed", 4, &[]);
    for (version, offset) in [(7, 0), (17, 1)] {
        follow(session, version, &topic, offset);
        refuse(session, version, &topic);
    }
}

/// Goes on with a session that has this id, in that epoch.
fn next(id: i32, epoch: i32, mut request: FetchRequest) -> FetchRequest {
    request.topics.retain(|topic| !topic.partitions.is_empty());
    (request.session_id, request.session_epoch) = (id, epoch);
    request
}

/// From one record to the next, which is that of `offset` in partitions 0 and 1.
fn follow(session: &mut Session, version: i16, topic: &Topic, offset: i64) {
    let nothing = || fetching(topic, &[]);
    let begun = next(0, 0, fetching(topic, &[(0, offset), (1, offset)]));
    let id = session.call("begin a session", version, &begun).session_id;
    session.call("go on without news", version, &next(id, 1, nothing()));
    for partition in [0, 1] {
        session.ask(12, &producing(topic, partition, batches::one("a")));
    }
    session.call("go on with news", version, &next(id, 2, nothing()));
    let read = fetching(topic, &[(0, offset + 1)]);
    session.call("go on behind what was read", version, &next(id, 3, read));
    session.call("take in another partition", version, &next(id, 4, fetching(topic, &[(2, 0)])));
    let strange = fetching(topic, &[(9, 0)]);
    session.call("take in what is not there", version, &next(id, 5, strange));
    let forgotten = filled!(ForgottenTopic {
        topic: topic.name.into(),
        topic_id: topic.id,
        partitions: vec![1, 9],
    });
    let mut request = next(id, 6, nothing());
    request.forgotten_topics_data = vec![forgotten];
    session.call("forget partitions", version, &request);
    let last = next(id, -1, fetching(topic, &[(0, offset)]));
    session.call("end the session", version, &last);
    session.call("go on with what has ended", version, &next(id, 7, nothing()));
}

fn refuse(session: &mut Session, version: i16, topic: &Topic) {
    let nothing = || fetching(topic, &[]);
    let id = session.ask(version, &next(0, 0, fetching(topic, &[(0, 0)]))).session_id;
    session.call("leave an epoch out", version, &next(id, 2, nothing()));
    session.call("go on nevertheless", version, &next(id, 1, nothing()));
    session.call("send one epoch again", version, &next(id, 1, nothing()));
    session.call("go on with no session", version, &next(0, 1, nothing()));
    session.call("go on with a session that is not there", version, &next(77, 1, nothing()));
    let again = next(id, 0, fetching(topic, &[(0, 0)]));
    session.call("begin another in its place", version, &again);
    session.call("go on with the one before", version, &next(id, 2, nothing()));
}
