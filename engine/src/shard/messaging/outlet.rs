//! The queues into which a shard puts its messages.

use std::{
    future::poll_fn,
    task::{Context, Poll},
};

use super::message::ShardMessage;
use crate::{io::mesh::Mesh, types::ShardId};

/// The receiving shard has ended, so the process is stopping.
pub(crate) struct Closed;

/// The sending end of a shard's queues.
pub(crate) enum Outlet {
    Mesh(Mesh<ShardMessage>),
    /// For a program that starts its shards on queues of another type of message.
    Converted(Box<dyn ConvertingMesh>),
}

/// Queues that convert each message to their own type.
pub(crate) trait ConvertingMesh {
    /// As [`Outlet::try_send`].
    fn try_send(&self, to: ShardId, message: ShardMessage) -> Option<ShardMessage>;

    /// One step of [`Outlet::send`]. The message stays in its place while the queue is full.
    fn poll_send(
        &self,
        cx: &mut Context<'_>,
        to: ShardId,
        message: &mut Option<ShardMessage>,
    ) -> Poll<Result<(), Closed>>;
}

impl Outlet {
    /// Whether the queues can carry [`ShardMessage::Frames`].
    pub(super) fn takes_groups(&self) -> bool {
        matches!(self, Self::Mesh(_))
    }

    /// Returns the message if the queue is full or the shard has ended.
    pub(super) fn try_send(&self, to: ShardId, message: ShardMessage) -> Option<ShardMessage> {
        match self {
            Self::Mesh(mesh) => mesh.try_send(to, message).err(),
            Self::Converted(mesh) => mesh.try_send(to, message),
        }
    }

    /// Waits for space in the queue.
    pub(super) fn send(
        &self,
        to: ShardId,
        message: ShardMessage,
    ) -> impl Future<Output = Result<(), Closed>> {
        let mut message = Some(message);
        poll_fn(move |cx| match self {
            Self::Mesh(mesh) => mesh.poll_send(cx, to, &mut message).map_err(|_| Closed),
            Self::Converted(mesh) => mesh.poll_send(cx, to, &mut message),
        })
    }
}
