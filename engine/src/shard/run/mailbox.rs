//! Receives the messages of a shard in order and dispatches each to its handler.

use crate::{
    batch::{self, Accepted},
    io::{Env, buf::Chain, mesh::Mesh},
    limits::{MAILBOX_FRAME_BYTES_MIN, MAILBOX_TURN_BYTES},
    shard::{
        Shard,
        messaging::{
            frame::{Header, partition_of},
            message::Message,
        },
        partition::reply::ProduceReply,
        requests::Stop,
    },
    types::ShardId,
};

impl<E: Env> Shard<E> {
    /// Takes messages in order for as long as the shard lives.
    pub(super) async fn run_mailbox(self, mesh: Mesh<Message>) {
        let mut taken_bytes = 0;
        loop {
            let message = mesh.recv().await;
            taken_bytes += match &message {
                Message::Data { payload, .. } => payload.len(),
                Message::Claimed { batch, .. } => batch.batch.payload.len(),
                Message::Frames { frames, .. } => {
                    frames.iter().map(|it| it.1.len().max(MAILBOX_FRAME_BYTES_MIN)).sum()
                }
                _ => 0,
            };
            self.take_message(message);
            if taken_bytes >= MAILBOX_TURN_BYTES {
                taken_bytes = 0;
                self.env().yield_now().await;
            }
        }
    }

    fn take_message(&self, message: Message) {
        match message {
            Message::Data { from, frame, payload } => {
                let header = frame.decode().expect("frames are made in this process");
                self.take_frame(from, header, payload);
            }
            Message::Frames { from, frames } => {
                for (frame, payload) in frames {
                    let header = frame.decode().expect("frames are made in this process");
                    self.take_frame(from, header, payload);
                }
            }
            Message::Image(image) => self.receive_image(image),
            Message::Follower(socket) => self.accept_follower(socket),
            Message::Connection(arrival) => self.inner.connections.add(arrival),
            Message::Claimed { from, token, batch } => {
                self.take_claimed(*batch, ProduceReply::Remote(from, token));
            }
            Message::Request { from, token, request } => self.take_request(from, token, request),
            Message::Response { token, response } => self.take_response(token, response),
            Message::Usage(used) => self.learn_usage(&used),
            Message::Stop => self.begin_stop(),
        }
    }

    fn take_frame(&self, from: ShardId, header: Header, payload: Chain) {
        assert_ne!(from, self.id(), "a shard sends no data to itself");
        match header {
            Header::Produce { token, partition, acks, now_ms, batch } => {
                let reply = ProduceReply::Remote(from, token);
                let batch = Accepted { header: batch::Header::parse(&batch), payload };
                self.take_batch(partition_of(partition), batch, acks, now_ms, reply);
            }
            Header::Produced { token, result } => self.produced(token, result),
            Header::Read { token, partition, read, mode, watch } => {
                self.answer_read(from, token, partition_of(partition), read, mode, watch);
            }
            Header::ReadDone { token, result } => self.read_done(token, result, payload),
            Header::Moved { watch } => self.inner.partitions.watches().wake(watch),
            Header::Drained { shard } => self.other_drained(ShardId(shard)),
            Header::Retired { shard, version } => self.other_retired(ShardId(shard), version),
            Header::Applied { shard, version } => self.other_applied(ShardId(shard), version),
        }
    }
}
