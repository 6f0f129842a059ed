//! The start of a secure link: TLS if the listener has it, and then each node's introduction.
//!
//! An introduction is the node ID. With SASL, named nodes each log in after theirs, and other nodes
//! need one login, in which SCRAM authenticates both sides. The node that connects goes first, so a
//! node never sends a proof to an unknown caller. Each message has a length of two bytes in front.

use std::{io::IoSlice, sync::Arc};

use millrace_engine::io::{
    Spawn,
    buf::{Chain, Slice},
    net::Stream,
};

use super::{SecureNetwork, link::SecureLink};
use crate::{
    limits::PEER_HANDSHAKE_BYTES_MAX,
    security::{
        ANONYMOUS, LinkUser, NodeUsers, Ticket,
        sasl::{ClientExchange, Mechanism},
        scram::ScramCredential,
        tls::Session,
    },
};

const OTHER_PROTOCOL: &str = "the other node uses another protocol; check that both have the same \
                              security protocol and millrace.peer.principals";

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

/// A link, and the other side's user unless that has only proven to know this node's.
pub(super) type Opened = (SecureLink, Option<LinkUser>);

pub(super) struct Handshaker<'a> {
    network: &'a SecureNetwork,
    stream: Stream,
    /// Only an incoming connection has one.
    ticket: Option<&'a Ticket>,
    tls: Option<Session>,
    /// Decrypted bytes that no message has taken.
    unread: Vec<u8>,
    received_bytes: usize,
    user: Option<LinkUser>,
}

impl<'a> Handshaker<'a> {
    pub(super) fn new(
        network: &'a SecureNetwork,
        stream: Stream,
        ticket: Option<&'a Ticket>,
    ) -> Self {
        Self {
            network,
            stream,
            ticket,
            tls: None,
            unread: Vec::new(),
            received_bytes: 0,
            user: None,
        }
    }

    pub(super) async fn connect(mut self, host: String) -> Result<Opened, Failure> {
        let node = self.run_as_caller(host).await;
        self.finish(node)
    }

    pub(super) async fn accept(mut self) -> Result<Opened, Failure> {
        let node = self.run_as_listener().await;
        self.finish(node)
    }

    /// Returns the other node's ID.
    async fn run_as_caller(&mut self, host: String) -> Result<i32, Failure> {
        let security = &self.network.security;
        if let Some(context) = security.tls().cloned() {
            self.tls = Some(self.compute(move || context.connect(&host)).await?);
            self.flush().await?;
        }
        while self.tls.as_ref().is_some_and(Session::is_handshaking) {
            self.receive_more().await?;
        }
        match security.users().filter(|_| !security.names_nodes()) {
            Some(users) => self.call(users).await?,
            None => self.introduce().await?,
        }
        // Without names, TLS or SCRAM has authenticated the other node as it would in Kafka.
        if security.names_nodes() { self.identify().await } else { self.receive_node().await }
    }

    /// Returns the other node's ID.
    async fn run_as_listener(&mut self) -> Result<i32, Failure> {
        let security = &self.network.security;
        self.tls = security.tls().map(|context| context.accept()).transpose()?;
        let node = match security.users().filter(|_| !security.names_nodes()) {
            Some(users) => self.answer(users).await?,
            None => self.identify().await?,
        };
        // The other node is known, and may send frames right after its last message.
        self.ticket = None;
        self.introduce().await?;
        Ok(node)
    }

    fn finish(mut self, node: Result<i32, Failure>) -> Result<Opened, Failure> {
        if let Some(tls) = self.tls.as_mut().filter(|_| node.is_err()) {
            self.stream.send_last(&tls.close());
        }
        let pool = self.network.pool.clone();
        Ok((SecureLink::new(self.stream, self.tls, pool, node?, &self.unread), self.user))
    }

    async fn introduce(&mut self) -> Result<(), Failure> {
        let security = &self.network.security;
        self.send(&security.own_node().to_le_bytes()).await?;
        match security.users().filter(|_| security.names_nodes()) {
            Some(users) => self.log_in(users.own_login()).await,
            None => Ok(()),
        }
    }

    /// Takes the other node's introduction, and returns the node ID that it may have.
    async fn identify(&mut self) -> Result<i32, Failure> {
        let (security, node) = (&self.network.security, self.receive_node().await?);
        if let Some(users) = security.users() {
            return self.check_login(users, users.own_mechanism(), node, None).await;
        }
        let certificate = security.tls().zip(self.tls.as_ref().and_then(Session::certificate));
        let user = certificate.map(|(context, der)| context.user(der)).transpose()?;
        let address = self.stream.peer().ip();
        security.check_node(user.as_deref().unwrap_or(ANONYMOUS), node, address)?;
        self.user = user.map(|it| LinkUser::new(&it, address, None));
        Ok(node)
    }

    /// The introduction of a caller without a name. It adds its mechanism to its node ID. A broker
    /// responds with its own mechanism and user for a return login, and other nodes with nothing.
    async fn call(&mut self, users: &NodeUsers) -> Result<(), Failure> {
        let (security, mechanism) = (&self.network.security, users.own_mechanism().name());
        self.send(&[&security.own_node().to_le_bytes(), mechanism.as_bytes()].concat()).await?;
        let response = String::from_utf8(self.receive().await?).map_err(|_| OTHER_PROTOCOL)?;
        if response.is_empty() {
            return self.log_in(users.own_login()).await;
        }
        let own = response.split_once(' ').filter(|_| security.has_return_logins());
        let (mechanism, user) = own.ok_or(OTHER_PROTOCOL)?;
        let address = self.stream.peer().ip();
        security.authorize(user, address)?;
        let mechanism = users.mechanism(mechanism.as_bytes())?;
        let image = users.stored(mechanism);
        self.user = Some(LinkUser::new(user, address, image.as_deref().zip(Some(mechanism))));
        let (salt, login) = users.return_login(mechanism, user)?;
        self.send(&salt).await?;
        self.log_in(login).await
    }

    /// The other side of [`Handshaker::call`]. Returns the caller's node ID.
    async fn answer(&mut self, users: &Arc<NodeUsers>) -> Result<i32, Failure> {
        let message = self.receive().await?;
        let parts = message.split_first_chunk().filter(|(_, mechanism)| !mechanism.is_empty());
        let (node, mechanism) = parts.ok_or(OTHER_PROTOCOL)?;
        let node = i32::from_le_bytes(*node);
        if !self.network.security.takes_return_logins() {
            let mechanism = users.mechanism(mechanism)?;
            self.send(&[]).await?;
            return self.check_login(users, mechanism, node, None).await;
        }
        let mechanism = users.own_mechanism();
        self.send(format!("{} {}", mechanism.name(), users.own_user()).as_bytes()).await?;
        let (salt, own) = (self.receive().await?, users.clone());
        let credential = self.compute(move || own.return_credential(&salt)).await?;
        self.check_login(users, mechanism, node, Some(credential)).await
    }

    async fn log_in(&mut self, mut login: ClientExchange) -> Result<(), Failure> {
        let mut response = Vec::new();
        loop {
            let step;
            (step, login) = self.compute(move || (login.step(&response), login)).await;
            let Some(message) = step? else { return Ok(()) };
            self.send(&message).await?;
            response = self.receive().await?;
        }
    }

    /// Takes the other node's login as `node`, and returns that ID. With the credential of a return
    /// login, it has only this node's own user.
    async fn check_login(
        &mut self,
        users: &Arc<NodeUsers>,
        mechanism: Mechanism,
        node: i32,
        returned: Option<ScramCredential>,
    ) -> Result<i32, Failure> {
        let (security, mut login) = (&self.network.security, NodeUsers::peer_login(mechanism));
        let address = self.stream.peer().ip();
        loop {
            let (message, users, returned) =
                (self.receive().await?, users.clone(), returned.clone());
            let image = users.stored(mechanism).filter(|_| returned.is_none());
            let stored = image.clone();
            let lookup = move |user: &str, _| match &returned {
                Some(credential) => (user == users.own_user()).then(|| credential.clone()),
                None => users.credential_or_decoy(stored.as_deref(), mechanism, user),
            };
            let step;
            (step, login) = self.compute(move || (login.step(&message, &lookup), login)).await;
            let (response, identity) = step.map_err(|it| format!("node {node}: {}", it.reason))?;
            identity.as_ref().map_or(Ok(()), |it| security.check_node(&it.user, node, address))?;
            self.send(&response).await?;
            if let Some(identity) = identity {
                let stored = image.as_deref().zip(Some(mechanism));
                self.user = Some(LinkUser::new(&identity.user, address, stored));
                return Ok(node);
            }
        }
    }

    async fn receive_node(&mut self) -> Result<i32, Failure> {
        Ok(i32::from_le_bytes(self.receive().await?.try_into().map_err(|_| OTHER_PROTOCOL)?))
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
        if self.tls.as_ref().is_some_and(Session::has_ended) {
            return Err(self.closed());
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
