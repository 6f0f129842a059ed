//! A link to a node that has authenticated, with or without TLS.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    fmt::Display,
    io,
};

use millrace_engine::{
    io::{
        buf::{Chain, Pool, Slice},
        link::{Link, LocalFuture},
        net::Stream,
    },
    notice,
};

use crate::security::tls::{Session, Transport};

pub(super) struct SecureLink {
    stream: Stream,
    tls: Option<Transport>,
    node: i32,
    unread: RefCell<VecDeque<Slice>>,
    is_closed: Cell<bool>,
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
        let unread = RefCell::new(unread.into_iter().collect());
        Self { stream, tls, node, unread, is_closed: Cell::new(false) }
    }

    /// Logs a TLS error, and closes the link with its alert.
    fn fail(&self, cause: &dyn Display) {
        if !self.is_closed.get() {
            notice!("millrace: closed a link with node {}: {cause}", self.node);
        }
        self.close();
    }
}

impl Drop for SecureLink {
    fn drop(&mut self) {
        self.tls.as_ref().inspect(|tls| tls.close(&self.stream));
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
                if tls.has_ended() {
                    return None;
                }
                let plain = tls.decrypt(&self.stream.recv().await.ok()??);
                let plain = plain.map_err(|cause| self.fail(&cause)).ok()?;
                self.unread.borrow_mut().extend(plain.slices().iter().cloned());
            }
        })
    }

    fn send<'a>(&'a self, bytes: &'a Chain) -> LocalFuture<'a, io::Result<()>> {
        match &self.tls {
            Some(tls) => Box::pin(async {
                tls.send(&self.stream, bytes).await.inspect_err(|error| {
                    error.get_ref().inspect(|cause| self.fail(cause));
                })
            }),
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
        self.is_closed.set(true);
        self.tls.as_ref().inspect(|tls| tls.close(&self.stream));
        self.stream.shutdown();
    }

    fn node(&self) -> Option<i32> {
        Some(self.node)
    }
}
