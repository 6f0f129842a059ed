//! The start of a connection to a secured listener: the TLS handshake, and then the SASL login.
//!
//! Until both are complete, the connection has a small frame limit, a deadline and a share of a
//! memory budget. The compute pool does the handshake's work, one step per shard at a time.

use std::{future::pending, rc::Rc, sync::Arc};

use millrace_engine::io::{
    Clock,
    buf::{Chain, Slice},
    race,
};

use super::{Shared, frames::Frames, receive::receive, take, wait::pause_reading};
use crate::{
    handler,
    limits::FAILED_LOGIN_LINGER,
    security::tls::{self, Transport},
};

/// Returns whether the client has authenticated.
pub(super) async fn run(shared: &Rc<Shared>, frames: &mut Frames) -> bool {
    let ticket = Rc::new(shared.connections.admission.admit(shared.peer.address));
    shared.ticket.replace(Some(ticket.clone()));
    let login = async {
        if let Some(context) = shared.peer.login.listener().tls() {
            handshake(shared, frames, context).await?;
        }
        authenticate(shared, frames).await
    };
    // Ending the connection ends the login, which must not be dropped while it waits.
    let watchdog = async {
        shared.peer.audit_failure(None, ticket.expired(shared.broker.shard.env()).await);
        shared.end();
        pending().await
    };
    let has_logged_in = race(login, watchdog).await.flatten().is_some();
    if shared.peer.login.has_failed() {
        let pause = shared.broker.shard.env().sleep(FAILED_LOGIN_LINGER);
        pause_reading(shared, frames, pause).await;
    }
    shared.ticket.take();
    match has_logged_in {
        true => shared.peer.audit_login(),
        false => shared.end(),
    }
    has_logged_in
}

/// Until the handshake is complete, `frames` holds ciphertext.
async fn handshake(
    shared: &Rc<Shared>,
    frames: &mut Frames,
    context: &Arc<tls::Context>,
) -> Option<()> {
    let (broker, login) = (&shared.broker, &shared.peer.login);
    let audit = |reason: String| shared.peer.audit_failure(None, &reason);
    let (mut session, mut plain) = (context.accept().map_err(audit).ok()?, Vec::new());
    while session.is_handshaking() {
        if frames.held_bytes() == 0 {
            receive(shared, frames).await?;
        }
        let (bytes, context, has_sasl) = (frames.take_all(), context.clone(), login.needs_sasl());
        let work = move || {
            let outcome = session.receive_all(&bytes).and_then(|plain| {
                let certificate = session.certificate().filter(|_| !has_sasl);
                Ok((plain, certificate.map(|der| context.user(der)).transpose()?))
            });
            (outcome, session)
        };
        let step = async {
            let (outcome, mut session) =
                broker.logins.run(broker.shard.env(), shared.peer.address, work).await;
            let outcome = outcome.map_err(audit);
            shared.stream.send(&Slice::copy_of(&session.take_pending()).into()).await.ok()?;
            Some((outcome.ok()?, session))
        };
        let user;
        let step = Box::pin(race(step, shared.closed.wait()));
        ((plain, user), session) = pause_reading(shared, frames, step).await??;
        user.into_iter().for_each(|user| login.set_certificate_user(user));
    }
    shared.tls.set(Transport::new(session, broker.shard.pool().clone())).ok()?;
    let ciphertext = frames.take_all();
    frames.push(Slice::copy_of(&plain));
    shared.decrypt(Slice::copy_of(&ciphertext), frames);
    (!shared.closing.get()).then_some(())
}

async fn authenticate(shared: &Rc<Shared>, frames: &mut Frames) -> Option<()> {
    let login = &shared.peer.login;
    while login.needs_sasl() {
        let is_raw = login.awaits_raw_message();
        let next = if is_raw { frames.next_raw() } else { frames.next() };
        let too_long = "a request is too long for a login; check the client's security.protocol";
        match next.map_err(|_| shared.peer.audit_failure(None, too_long)).ok()? {
            Some(frame) if is_raw => {
                pause_reading(shared, frames, respond_raw(shared, frame.to_vec())).await?;
            }
            Some(frame) => Box::pin(take(shared, frames, frame)).await.then_some(())?,
            None => {
                frames.settle();
                receive(shared, frames).await?;
            }
        }
    }
    Some(())
}

/// No request is open, so the reader may send. A failure has no response in this protocol.
async fn respond_raw(shared: &Shared, message: Vec<u8>) -> Option<()> {
    let step = Box::pin(handler::sasl_step(&shared.broker, &shared.peer, message));
    let (response, _) = race(step, shared.closed.wait()).await?.ok()?;
    let frame = [&u32::try_from(response.len()).ok()?.to_be_bytes(), &response[..]].concat();
    shared.send(&Chain::from(Slice::copy_of(&frame))).await.ok()
}
