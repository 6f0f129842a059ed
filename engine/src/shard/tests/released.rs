//! Shards that are started from `Parts`, on queues of the released `Message`.

#![expect(deprecated, reason = "the released requests are under test")]

use super::*;
use crate::{
    group::call::{self, Refusal},
    io::{Spawn, mesh::Mesh},
    shard::{
        frame::{self, Frame, key_of},
        message::Message,
        query::{Query, QueryResponse},
    },
};

const SERVER: ShardId = ShardId(1);

/// Runs `client` on the first of two threads, and a shard on the second until the client has ended.
fn beside_a_shard<T: Future<Output = ()> + 'static>(
    client: impl Fn(ShardContext<Message>, PathBuf) -> T + Send + Sync + 'static,
) {
    let folder = tempfile::tempdir().expect("a directory");
    let (path, client) = (folder.path().to_owned(), Arc::new(client));
    let shards = run_shards(&RuntimeOptions::for_tests(2), move |context| {
        let (path, client) = (path.clone(), client.clone());
        async move {
            if context.id == SERVER {
                return start(context, path).await.stopped().await;
            }
            let stop = StopAtDrop(context.mesh.clone());
            client(context, path).await;
            drop(stop);
        }
    });
    shards.expect("starts").join().expect("ends");
}

/// Stops the server, also if the client panics.
struct StopAtDrop(Mesh<Message>);

impl Drop for StopAtDrop {
    fn drop(&mut self) {
        drop(self.0.try_send(SERVER, Message::Stop));
    }
}

async fn start(context: ShardContext<Message>, path: PathBuf) -> Shard<RealEnv> {
    let ShardContext { id, pool, mesh, env, .. } = context;
    let disk = RealDisk::open(&path).await.expect("opens");
    let directories = vec![LogDirectory::new(&env, &pool, path, disk, DiskHealth::new())];
    let (image, count) = (Arc::new(Image::empty()), 2);
    let (absent, offline, groups, quotas) = Default::default();
    let parts =
        Parts { id, count, env, pool, mesh, directories, absent, offline, image, groups, quotas };
    Shard::start(parts).await
}

/// The next message, other than the shard's announcements of the image that it has applied.
async fn next_response(mesh: &Mesh<Message>) -> Message {
    use frame::Header::{Applied, Retired};
    loop {
        match mesh.recv().await {
            Message::Data { frame, .. }
                if matches!(frame.decode(), Ok(Applied { .. } | Retired { .. })) => {}
            response => return response,
        }
    }
}

#[test]
fn more_typed_requests_than_the_queue_holds_all_get_their_responses() {
    beside_a_shard(async |context, path| {
        let (shard, count) = (start(context, path).await, 4 * limits::MAILBOX_DEPTH);
        let join = Join::new(count);
        for at in 0..count {
            let (asking, slot) = (shard.clone(), join.slot(at));
            shard.env().spawn(async move { slot.fulfil(asking.ask(SERVER, OpenLogs).await) });
        }
        let responses: Vec<_> = join.wait().await.into_iter().flatten().flatten().collect();
        assert_eq!(responses, vec![Vec::new(); count]);
    });
}

#[test]
fn requests_that_no_shard_sends_get_their_released_responses() {
    beside_a_shard(async |context, _| {
        let (from, mesh) = (context.id, &context.mesh);
        let ask = async |message| {
            assert!(mesh.send(SERVER, message).await.is_ok(), "the shard runs");
            next_response(mesh).await
        };
        let of = |index| TopicPartition { topic: TopicId::NONE, partition: PartitionIndex(index) };
        let partition = [0, 1].map(of).into_iter().find(|it| owner_of(*it, 2) == SERVER);
        let partition = partition.expect("consecutive partitions go to consecutive shards");

        let logs = ask(Message::Question { from, token: 1, question: Query::Logs }).await;
        let Message::Answer { token: 1, answer } = logs else { panic!("no answer") };
        assert!(matches!(*answer, QueryResponse::Logs(logs) if logs.is_empty()));

        let call = Box::new(call::Call::List);
        let groups = ask(Message::GroupCall { from, token: 2, partition, call }).await;
        let Message::GroupAnswer { token: 2, outcome } = groups else { panic!("no outcome") };
        assert!(matches!(*outcome, Err(Refusal::NotCoordinator)), "{outcome:?}");

        let (partition, call) = (key_of(partition), Call::Latest);
        let frame = Frame::encode(&frame::Header::Call { token: 3, partition, call, argument: 0 });
        let done = ask(Message::Data { from, frame, payload: Chain::new() }).await;
        let Message::Data { from: SERVER, frame, .. } = done else { panic!("no frame") };
        let Ok(frame::Header::CallDone { token: 3, result }) = frame.decode() else {
            panic!("no result")
        };
        assert_eq!(
            result.failure,
            failure::Failure::code_of::<()>(&Err(failure::Failure::NotOwner))
        );
    });
}
