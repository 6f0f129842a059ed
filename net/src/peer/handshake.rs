//! The start of a secure link: TLS if the listener has it, and then each node's introduction.
//!
//! An introduction is the node ID, followed by a SCRAM login if the listener has SASL. The node
//! that connects goes first, so a node never sends a proof to an unknown caller. Each message has a
//! length of two bytes in front.

use std::io::IoSlice;

use millrace_engine::io::{
    Spawn,
    buf::{Chain, Slice},
    net::Stream,
};

use super::{SecureNetwork, link::SecureLink};
use crate::{
    limits::PEER_HANDSHAKE_BYTES_MAX,
    security::{Ticket, tls::Session},
};

pub(super) enum Failure {
    /// The other side has closed the connection without a byte, as a plaintext node does.
    Silent,
    /// It has closed the connection later.
    Closed,
    Refused(String),
}

impl<T: Into<String>> From<T> for Failure {
    fn from(reason: T) -> Self {
        Self::Refused(reason.into())
    }
}

pub(super) struct Handshaker<'a> {
    network: &'a SecureNetwork,
    stream: Stream,
    /// Only an incoming connection has one.
    ticket: Option<&'a Ticket>,
    tls: Option<Session>,
    /// Decrypted bytes that no message has taken.
    unread: Vec<u8>,
    received_bytes: usize,
}

impl<'a> Handshaker<'a> {
    pub(super) fn new(
        network: &'a SecureNetwork,
        stream: Stream,
        ticket: Option<&'a Ticket>,
    ) -> Self {
        Self { network, stream, ticket, tls: None, unread: Vec::new(), received_bytes: 0 }
    }

    pub(super) async fn connect(mut self, host: &str) -> Result<SecureLink, Failure> {
        if let Some(context) = self.network.security.tls().cloned() {
            let host = host.to_owned();
            self.tls = Some(self.compute(move || context.connect(&host)).await?);
            self.flush().await?;
        }
        while self.tls.as_ref().is_some_and(Session::is_handshaking) {
            self.receive_more().await?;
        }
        self.introduce().await?;
        let node = self.identify().await?;
        Ok(self.finish(node))
    }

    pub(super) async fn accept(mut self) -> Result<SecureLink, Failure> {
        self.tls = self.network.security.tls().map(|context| context.accept()).transpose()?;
        let node = self.identify().await?;
        // The other node is known, and may send frames right after its last message.
        self.ticket = None;
        self.introduce().await?;
        Ok(self.finish(node))
    }

    fn finish(self, node: i32) -> SecureLink {
        SecureLink::new(self.stream, self.tls, self.network.pool.clone(), node, &self.unread)
    }

    async fn introduce(&mut self) -> Result<(), Failure> {
        let security = self.network.security.clone();
        self.send(&security.own_node().to_le_bytes()).await?;
        let Some(mut login) = self.compute(move || security.own_login()).await? else {
            return Ok(());
        };
        let mut response = Vec::new();
        loop {
            let step;
            (step, login) = self.compute(move || (login.step(&response), login)).await;
            let Some(message) = step? else { return Ok(()) };
            self.send(&message).await?;
            response = self.receive().await?;
        }
    }

    /// Takes the other node's introduction, and returns the node ID that it has proven.
    async fn identify(&mut self) -> Result<i32, Failure> {
        let security = &self.network.security;
        let claimed = self.receive().await?.try_into();
        let node = i32::from_le_bytes(claimed.map_err(|_| "the other node uses another protocol")?);
        let Some(mut login) = security.peer_login() else {
            let certificate = self.tls.as_ref().and_then(Session::certificate);
            let (context, der) = security.tls().zip(certificate).ok_or("it has no certificate")?;
            return Ok(security.check_node(&context.user(der)?, node).map(|()| node)?);
        };
        loop {
            let (message, users) = (self.receive().await?, security.clone());
            let work = move || (login.step(&message, &|user, _| users.credential(user)), login);
            let step;
            (step, login) = self.compute(work).await;
            let (response, identity) = step.map_err(|it| format!("node {node}: {}", it.reason))?;
            identity.as_ref().map_or(Ok(()), |it| security.check_node(&it.user, node))?;
            self.send(&response).await?;
            if identity.is_some() {
                return Ok(node);
            }
        }
    }

    async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let SecureNetwork { env, turns, .. } = self.network;
        match self.ticket {
            Some(_) => turns.run(env, self.stream.peer().ip(), work).await,
            None => env.run_long(work).await,
        }
    }

    async fn send(&mut self, message: &[u8]) -> Result<(), Failure> {
        let length = u16::try_from(message.len()).map_err(|_| "a message is too long")?;
        let (plain, mut bytes) = ([&length.to_le_bytes(), message].concat(), Vec::new());
        match &mut self.tls {
            Some(tls) => tls.send(&[IoSlice::new(&plain)], |it| bytes.extend_from_slice(it))?,
            None => bytes = plain,
        }
        self.send_bytes(&bytes).await
    }

    async fn flush(&mut self) -> Result<(), Failure> {
        let bytes = self.tls.as_mut().map(Session::take_pending).unwrap_or_default();
        self.send_bytes(&bytes).await
    }

    async fn send_bytes(&self, bytes: &[u8]) -> Result<(), Failure> {
        self.stream.send(&Chain::from(Slice::copy_of(bytes))).await.map_err(|_| self.closed())
    }

    async fn receive(&mut self) -> Result<Vec<u8>, Failure> {
        loop {
            if let Some((length, rest)) = self.unread.split_first_chunk()
                && let length = usize::from(u16::from_le_bytes(*length))
                && length <= rest.len()
            {
                return Ok(self.unread.drain(..2 + length).skip(2).collect());
            }
            self.receive_more().await?;
        }
    }

    async fn receive_more(&mut self) -> Result<(), Failure> {
        if self.received_bytes > PEER_HANDSHAKE_BYTES_MAX {
            return Err("the handshake is too long".into());
        }
        let bytes = self.stream.recv().await.ok().flatten().ok_or_else(|| self.closed())?.to_vec();
        self.received_bytes += bytes.len();
        self.ticket.inspect(|ticket| ticket.received(bytes.len()));
        let Some(mut tls) = self.tls.take() else {
            self.unread.extend(bytes);
            return Ok(());
        };
        let (plain, tls) = self.compute(move || (tls.receive_all(&bytes), tls)).await;
        self.tls = Some(tls);
        let flushed = self.flush().await;
        self.unread.extend(plain?);
        flushed
    }

    fn closed(&self) -> Failure {
        match self.received_bytes {
            0 => Failure::Silent,
            _ => Failure::Closed,
        }
    }
}
