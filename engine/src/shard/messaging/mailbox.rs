//! Receives the messages of a shard in order and dispatches each to its handler.

use crate::{
    batch::{self, Accepted},
    io::{Env, buf::Chain},
    shard::{
        Shard,
        groups::Requester,
        messaging::{frame::Header, message::Message},
        partition::{Partition, ProduceReply},
        partition_of,
    },
    types::ShardId,
};

impl<E: Env> Shard<E> {
    /// Takes messages in order for as long as the shard lives.
    pub(in crate::shard) async fn run_mailbox(self) {
        loop {
            match self.inner.mesh.recv().await {
                Message::Data { from, frame, payload } => {
                    let header = frame.decode().expect("frames are made in this process");
                    self.take(from, header, payload);
                }
                Message::Image(image) => self.receive_image(image),
                Message::Follower(socket) => self.accept_follower(socket),
                Message::Connection(arrival) => self.connection_came(arrival),
                Message::GroupCall { from, token, partition, call } => {
                    self.take_group_call(partition, *call, Requester::There(from, token));
                }
                Message::GroupAnswer { token, outcome } => self.group_answered(token, *outcome),
                Message::Claimed { from, token, batch } => {
                    self.take_claimed(*batch, ProduceReply::Remote(from, token))
                }
                Message::TransactionRequest { from, token, partition, request } => {
                    self.take_transaction_request(from, token, partition, *request)
                }
                Message::TransactionResponse { token, response } => {
                    self.take_transaction_response(token, *response)
                }
                Message::Question { from, token, question } => {
                    self.handle_query(from, token, question);
                }
                Message::Answer { token, answer } => self.handle_query_response(token, *answer),
                Message::Usage(used) => self.learn_usage(&used),
                Message::Stop => self.begin_stop(),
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
                    None => self.post_produced(from, token, &Err(self.absence(partition))),
                }
            }
            Header::Produced { token, result } => self.produced(token, result),
            Header::Read { token, partition, read, counts, watch } => {
                self.answer_read(from, token, partition_of(partition), read, counts, watch);
            }
            Header::ReadDone { token, result } => self.read_done(token, result, payload),
            Header::Moved { watch } => self.moved(watch),
            Header::Unwatch { watch, partition } => {
                if let Some(found) = self.find(partition_of(partition)) {
                    Partition::unwatch(&found, from, watch);
                }
            }
            Header::Call { token, partition, call, argument } => {
                self.answer_call(from, token, partition_of(partition), call, argument);
            }
            Header::CallDone { token, result } => self.call_done(token, result),
            Header::Drained { shard } => self.other_drained(ShardId(shard)),
            Header::Retired { shard, version } => self.other_retired(ShardId(shard), version),
            Header::Applied { shard, version } => self.other_applied(ShardId(shard), version),
        }
    }
}
