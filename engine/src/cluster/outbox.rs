//! The frames that wait to be sent on a control link.

use std::{cell::RefCell, collections::VecDeque};

use crate::{
    io::{buf::Chain, link::Link},
    limits::PEER_REQUESTS_MAX,
    log::Event,
    peer::frame::{self, Message},
};

#[derive(Default)]
pub(super) struct Outbox {
    frames: RefCell<VecDeque<Chain>>,
    filled: Event,
}

impl Outbox {
    /// Queues a message. If the peer does not read, it is dropped, as the network might drop it.
    pub(super) fn push(&self, message: &impl Message) {
        let mut frames = self.frames.borrow_mut();
        if frames.len() < PEER_REQUESTS_MAX {
            frames.push_back(frame::encode(message, &Chain::new()));
            self.filled.notify();
        }
    }

    pub(super) fn clear(&self) {
        self.frames.borrow_mut().clear();
    }

    /// Sends the frames until the link fails.
    pub(super) async fn send_on(&self, link: &dyn Link) {
        loop {
            let frame = self.filled.wait_for(|| self.frames.borrow_mut().pop_front()).await;
            if link.send(&frame).await.is_err() {
                return;
            }
        }
    }
}
