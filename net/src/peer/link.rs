//! A link to a node that has authenticated, with or without TLS.

use std::{cell::RefCell, collections::VecDeque, io};

use millrace_engine::io::{
    buf::{Chain, Pool, Slice},
    link::{Link, LocalFuture},
    net::Stream,
};

use crate::security::tls::{Session, Transport};

pub(super) struct SecureLink {
    stream: Stream,
    tls: Option<Transport>,
    node: i32,
    unread: RefCell<VecDeque<Slice>>,
}

impl SecureLink {
    /// `unread` has the bytes that arrived together with the end of the handshake.
    pub(super) fn new(
        stream: Stream,
        tls: Option<Session>,
        pool: Pool,
        node: i32,
        unread: &[u8],
    ) -> Self {
        let unread = (!unread.is_empty()).then(|| Slice::copy_of(unread));
        let tls = tls.map(|session| Transport::new(session, pool));
        Self { stream, tls, node, unread: RefCell::new(unread.into_iter().collect()) }
    }
}

impl Link for SecureLink {
    fn receive(&self) -> LocalFuture<'_, Option<Slice>> {
        Box::pin(async {
            loop {
                if let Some(slice) = self.unread.borrow_mut().pop_front() {
                    return Some(slice);
                }
                let Some(tls) = &self.tls else { return Link::receive(&self.stream).await };
                let plain = tls.decrypt(&self.stream.recv().await.ok()??).ok()?;
                self.unread.borrow_mut().extend(plain.slices().iter().cloned());
            }
        })
    }

    fn send<'a>(&'a self, bytes: &'a Chain) -> LocalFuture<'a, io::Result<()>> {
        match &self.tls {
            Some(tls) => Box::pin(tls.send(&self.stream, bytes)),
            None => Link::send(&self.stream, bytes),
        }
    }

    fn socket(&self) -> Option<&Stream> {
        Some(&self.stream)
    }

    fn host_silence(&self) -> Option<std::time::Duration> {
        self.stream.host_silence()
    }

    fn close(&self) {
        self.stream.shutdown();
    }

    fn node(&self) -> Option<i32> {
        Some(self.node)
    }
}
