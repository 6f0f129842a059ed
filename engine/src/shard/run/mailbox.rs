//! Receives the messages of a shard in order and dispatches each to its handler.

use crate::{
    batch::{self, Accepted},
    io::{Env, buf::Chain},
    shard::{
        Shard,
        messaging::{
            frame::{Header, partition_of},
            message::Message,
        },
        partition::{Partition, reply::ProduceReply},
        requests::Stop,
    },
    types::ShardId,
};

impl<E: Env> Shard<E> {
    /// Takes messages in order for as long as the shard lives.
    pub(in crate::shard) async fn run_mailbox(self) {
        loop {
            match self.postbox().receive().await {
                Message::Data { from, frame, payload } => {
                    let header = frame.decode().expect("frames are made in this process");
                    self.take(from, header, payload);
                }
                Message::Image(image) => self.receive_image(image),
                Message::Follower(socket) => self.accept_follower(socket),
                Message::Connection(arrival) => self.inner.connections.add(arrival),
                Message::Claimed { from, token, batch } => {
                    self.take_claimed(*batch, ProduceReply::Remote(from, token))
                }
                Message::TransactionRequest { from, token, request, .. } => {
                    self.take_request(from, token, *request)
                }
                Message::TransactionResponse { token, response } => {
                    self.take_response(token, *response)
                }
                Message::Usage(used) => self.learn_usage(&used),
                Message::Stop => self.begin_stop(),
                #[expect(deprecated, reason = "released requests are still served")]
                Message::GroupCall { from, token, partition, call } => {
                    self.serve_released_group_call(from, token, partition, *call);
                }
                #[expect(deprecated, reason = "released requests are still served")]
                Message::Question { from, token, question } => {
                    self.serve_released_query(from, token, question);
                }
                #[expect(deprecated, reason = "no request of a shard waits for these responses")]
                Message::GroupAnswer { .. } | Message::Answer { .. } => {}
            }
        }
    }

    fn take(&self, from: ShardId, header: Header, payload: Chain) {
        assert_ne!(from, self.id(), "a shard sends no data to itself");
        match header {
            Header::Produce { token, partition, acks, now_ms, batch } => {
                let reply = ProduceReply::Remote(from, token);
                let batch = Accepted { header: batch::Header::parse(&batch), payload };
                let partition = partition_of(partition);
                match self.find(partition) {
                    Some(found) => found.produce(batch, acks, now_ms, reply),
                    None => reply.send(self.postbox(), Err(self.absence(partition))),
                }
            }
            Header::Produced { token, result } => self.produced(token, result),
            Header::Read { token, partition, read, counts, watch } => {
                self.answer_read(from, token, partition_of(partition), read, counts, watch);
            }
            Header::ReadDone { token, result } => self.read_done(token, result, payload),
            Header::Moved { watch } => self.inner.partitions.watches().wake(watch),
            Header::Unwatch { watch, partition } => {
                if let Some(found) = self.find(partition_of(partition)) {
                    Partition::unwatch(&found, from, watch);
                }
            }
            Header::Call { token, partition, call, argument } => {
                self.serve_released_call(from, token, partition_of(partition), call, argument);
            }
            Header::CallDone { .. } => {}
            Header::Drained { shard } => self.other_drained(ShardId(shard)),
            Header::Retired { shard, version } => self.other_retired(ShardId(shard), version),
            Header::Applied { shard, version } => self.other_applied(ShardId(shard), version),
        }
    }
}
