//! The connections of Kafka clients to the controller listener, with one request at a time.
//!
//! They have a thread to themselves, so it does the work of TLS too. Each connection holds a ticket
//! of one of two budgets at all times, which bounds their number, their memory and their idle time.

use std::{io::IoSlice, rc::Rc, sync::Arc, time::Duration};

use millrace_engine::{
    io::{
        Clock, Spawn,
        buf::{Chain, Pool, Slice},
        net::{Accepted, Stream},
        race,
        runtime::RealEnv,
    },
    limits::CONTROLLER_CLIENTS_BYTES,
};

use super::frames::Frames;
use crate::{
    handler::{Controller, ControllerState, Peer},
    limits::FAILED_LOGIN_LINGER,
    recorder::{Recorder, Refusal},
    security::{Admission, Ticket, tls::Session},
    wire::{InvalidRequest, frame::PRE_AUTH_FRAME_CAP_BYTES},
};

/// What these connections share.
pub(crate) struct ControllerConnections {
    controller: Controller,
    env: RealEnv,
    recorder: Recorder,
    /// Those that have not authenticated, so that they cannot displace those that have.
    logging_in: Rc<Admission>,
    logged_in: Rc<Admission>,
    /// For a login, and for a client to take a response.
    timeout: Duration,
}

struct Connection<'a> {
    shared: &'a ControllerConnections,
    peer: &'a Peer,
    stream: Stream,
    tls: Option<Session>,
    frames: Frames,
    /// Whether a send has begun and not finished.
    has_unsent: bool,
}

impl Drop for Connection<'_> {
    fn drop(&mut self) {
        if let Some(tls) = self.tls.as_mut().filter(|_| !self.has_unsent) {
            self.stream.send_last(&tls.close());
        }
    }
}

impl ControllerConnections {
    pub(crate) fn new(state: Arc<ControllerState>, env: RealEnv, pool: Pool) -> Self {
        let timeout = Duration::from_millis(state.config().security.authentication_timeout_ms);
        let idle_ms = state.config().connections_max_idle_ms.unwrap_or(u32::MAX.into());
        let idle = Duration::from_millis(idle_ms);
        Self {
            controller: Controller::new(state, env.clone(), pool),
            env,
            recorder: Recorder::default(),
            logging_in: Admission::new(CONTROLLER_CLIENTS_BYTES, timeout),
            logged_in: Admission::new(CONTROLLER_CLIENTS_BYTES, idle),
            timeout,
        }
    }

    /// Serves one connection until it ends.
    pub(crate) async fn serve(&self, accepted: Accepted) {
        let peer = &self.controller.new_peer(accepted.peer().ip());
        let (stream, frames) = (Stream::attach(accepted), Frames::new(PRE_AUTH_FRAME_CAP_BYTES));
        let mut connection =
            Connection { shared: self, peer, stream, tls: None, frames, has_unsent: false };
        if !peer.authenticated {
            let ticket = self.logging_in.admit(peer.address);
            let expired = async { peer.audit_failure(None, ticket.expired(&self.env).await) };
            if race(Box::pin(connection.log_in(&ticket)), expired).await.flatten().is_none() {
                return;
            }
        }
        loop {
            let ticket = self.logged_in.admit(peer.address);
            ticket.received(connection.frames.held_bytes());
            let expired = async {
                ticket.expired(&self.env).await;
            };
            if race(Box::pin(connection.exchange(&ticket)), expired).await.flatten().is_none() {
                return;
            }
        }
    }
}

impl Connection<'_> {
    async fn log_in(&mut self, ticket: &Ticket) -> Option<()> {
        let peer = self.peer;
        let audit = |reason: String| peer.audit_failure(None, &reason);
        if let Some(context) = peer.login.listener().tls() {
            self.tls = Some(context.accept().map_err(audit).ok()?);
            while self.tls.as_ref().is_some_and(Session::is_handshaking) {
                self.receive(ticket).await?;
            }
            let certificate = self.tls.as_ref().and_then(Session::certificate);
            if let Some(der) = certificate.filter(|_| !peer.login.needs_sasl()) {
                peer.login.set_certificate_user(context.user(der).map_err(audit).ok()?);
            }
        }
        while peer.login.needs_sasl() {
            self.exchange(ticket).await?;
        }
        peer.audit_login();
        Some(())
    }

    /// Takes one request and sends its response. `None` closes the connection.
    async fn exchange(&mut self, ticket: &Ticket) -> Option<()> {
        let (ControllerConnections { controller, env, .. }, peer) = (self.shared, self.peer);
        // A client that keeps sending never has to wait, so the others get their turn here.
        env.yield_now().await;
        let is_raw = peer.login.awaits_raw_message();
        let frame = loop {
            match if is_raw { self.frames.next_raw() } else { self.frames.next() } {
                Ok(Some(frame)) => break frame,
                Ok(None) => self.receive(ticket).await?,
                Err(_) => return self.refuse(&self.frames.refused()),
            }
        };
        let response = if is_raw {
            let (message, _) = controller.sasl_step(peer, frame.to_vec()).await.ok()?;
            [&u32::try_from(message.len()).ok()?.to_be_bytes(), &message[..]].concat()
        } else {
            match controller.respond(peer, &frame).await {
                Ok(response) => response?.to_vec(),
                Err(error) => return self.refuse(&InvalidRequest::of_frame(&frame, error)),
            }
        };
        self.send(response).await?;
        if peer.login.has_failed() {
            env.sleep(FAILED_LOGIN_LINGER).await;
            return None;
        }
        Some(())
    }

    fn refuse(&self, request: &InvalidRequest) -> Option<()> {
        let ControllerConnections { recorder, env, .. } = self.shared;
        let reason = format_args!("on the controller listener, {request}");
        let (address, now_ns) = (self.peer.address, env.monotonic_ns());
        recorder.refused_because(Refusal::InvalidRequest, address, now_ns, &reason);
        None
    }

    /// Adds the next bytes to the frames, outside the receive buffers.
    async fn receive(&mut self, ticket: &Ticket) -> Option<()> {
        if self.tls.as_ref().is_some_and(Session::has_ended) {
            return None;
        }
        let mut slice = self.stream.recv().await.ok()??;
        ticket.received(slice.len());
        if let Some(tls) = &mut self.tls {
            let is_login = tls.is_handshaking();
            let (plain, pending) = (tls.receive_all(&slice), tls.take_pending());
            let ControllerConnections { recorder, env, .. } = self.shared;
            match &plain {
                Err(reason) if is_login => self.peer.audit_failure(None, reason),
                Err(reason) => recorder.tls_failed(self.peer.address, env.monotonic_ns(), reason),
                Ok(_) => {}
            }
            self.send_bytes(&pending).await?;
            slice = Slice::copy_of(&plain.ok()?);
        }
        self.frames.push(slice);
        self.frames.settle();
        Some(())
    }

    async fn send(&mut self, mut bytes: Vec<u8>) -> Option<()> {
        if let Some(tls) = &mut self.tls {
            let plain = std::mem::take(&mut bytes);
            tls.send(&[IoSlice::new(&plain)], |part| bytes.extend_from_slice(part)).ok()?;
        }
        self.send_bytes(&bytes).await
    }

    /// A client that does not read would keep what it sends meanwhile in the receive buffers.
    async fn send_bytes(&mut self, bytes: &[u8]) -> Option<()> {
        let (chain, shared) = (Chain::from(Slice::copy_of(bytes)), self.shared);
        self.has_unsent = true;
        race(self.stream.send(&chain), shared.env.sleep(shared.timeout)).await?.ok()?;
        self.has_unsent = false;
        Some(())
    }
}
