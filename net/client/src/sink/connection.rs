//! A connection of a durable sink. It keeps reading while its responses wait for their commits.

use std::{io, mem};

use futures_util::future::join;
use millrace_base::{
    batch::is_intact,
    io::{
        buf::{Chain, Pool, Slice, TailBuf},
        net::Stream,
    },
};
use tokio::sync::mpsc::{self, Receiver, Sender};

use super::{Sink, commit::Committer};
use crate::{
    limits::{SINK_BUDGET_BYTES, SINK_READ_BYTES, SINK_RESPONSES},
    wire::{Encoder, frame::request_length},
};

/// A response, after the number of the commit that it waits for.
type Response = (u64, Chain);

/// Serves `stream` until it ends, or sends a request that is malformed, corrupt or unsupported.
pub(super) async fn serve(stream: &Stream, sink: &Sink, committer: &Committer, pool: Pool) {
    let (sender, receiver) = mpsc::channel(SINK_RESPONSES);
    join(receive(stream, sink, committer, pool, sender), respond(stream, committer, receiver))
        .await;
}

async fn receive(
    stream: &Stream,
    sink: &Sink,
    committer: &Committer,
    pool: Pool,
    responses: Sender<Response>,
) -> Option<()> {
    let (mut input, mut encoder) = (Input::new(), Encoder::for_answers(pool));
    loop {
        let frame = input.next_frame(stream).await?;
        committer.until_space().await;
        let mut commit = 0;
        let response = sink.answer(&frame.into(), &mut encoder, &mut |batch| {
            let is_valid = matches!(batch.slices(), [bytes] if is_intact(bytes));
            is_valid.then(|| commit = committer.append(batch))
        })?;
        if !response.is_empty() {
            responses.send((commit, response)).await.ok()?;
        }
    }
}

/// Sends the responses in order, and those of one commit together.
async fn respond(
    stream: &Stream,
    committer: &Committer,
    mut responses: Receiver<Response>,
) -> Option<()> {
    let mut next = None;
    loop {
        let (commit, mut bytes) = match next {
            Some(response) => response,
            None => responses.recv().await?,
        };
        committer.until_durable(commit).await;
        next = loop {
            match responses.try_recv() {
                Ok((commit, more)) if committer.is_durable(commit) => {
                    more.slices().iter().for_each(|slice| bytes.push(slice.clone()));
                }
                waiting => break waiting.ok(),
            }
        };
        stream.send(&bytes).await.ok()?;
    }
}

/// Received bytes. The buffers grow with the bytes that arrive, not with a declared length.
struct Input {
    buffer: TailBuf,
    spare: TailBuf,
    consumed: usize,
}

impl Input {
    fn new() -> Self {
        let [buffer, spare] = [SINK_READ_BYTES; 2].map(TailBuf::unpooled);
        Self { buffer, spare, consumed: 0 }
    }

    async fn next_frame(&mut self, stream: &Stream) -> Option<Slice> {
        loop {
            if let Some((prefix, rest)) = self.buffer[self.consumed..].split_first_chunk() {
                let length = request_length(*prefix, SINK_BUDGET_BYTES).ok()?;
                if length <= rest.len() {
                    self.consumed += prefix.len() + length;
                    return Some(self.buffer.slice(self.consumed - length..self.consumed));
                }
            }
            self.make_space();
            // Nothing is ever read ahead, so this only waits for the socket.
            stream.drain().await.ok()?;
            let space = self.buffer.spare();
            match stream.try_recv(&mut self.buffer, space) {
                Ok(1..) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                _ => return None,
            }
        }
    }

    /// Moves an incomplete frame to the front, and doubles a buffer that was full.
    fn make_space(&mut self) {
        let grows = self.buffer.spare() == 0 && self.buffer.capacity() <= SINK_BUDGET_BYTES;
        if !grows && self.consumed == self.buffer.len() {
            self.buffer.clear();
        } else if grows || self.consumed > 0 {
            let capacity = self.buffer.capacity() * if grows { 2 } else { 1 };
            if self.spare.capacity() < capacity {
                self.spare = TailBuf::unpooled(capacity);
            }
            self.spare.clear();
            self.spare.append(&self.buffer[self.consumed..]);
            mem::swap(&mut self.buffer, &mut self.spare);
        }
        self.consumed = 0;
    }
}
