//! Waiting for the first of two things.

use std::{future::poll_fn, pin::pin, task::Poll};

/// Completes with `Some` when `first` does, or with `None` when `second` does before.
pub async fn race<T>(
    first: impl Future<Output = T>,
    second: impl Future<Output = ()>,
) -> Option<T> {
    let (mut first, mut second) = (pin!(first), pin!(second));
    poll_fn(|context| {
        if let Poll::Ready(value) = first.as_mut().poll(context) {
            return Poll::Ready(Some(value));
        }
        second.as_mut().poll(context).map(|()| None)
    })
    .await
}
