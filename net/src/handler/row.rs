//! A row of the table of APIs, and how a typed request is decoded, authorized and answered.

use std::pin::{Pin, pin};

use millrace_engine::{
    io::{
        buf::{Chain, Pool},
        race,
    },
    shard::semaphore::Permit,
};

use super::{
    Broker, Peer, Permission,
    authorize::{self, Rule},
    shared::{
        Context,
        audit::{Audited, audited},
        call::Call,
        wide_responses::on_pool,
    },
};
use crate::limits;
use crate::wire::{
    ApiKey, Cursor, Decode, Encoder, ErrorCodes, Message,
    typed::{Decoded, REQUEST_BODY_CAP_BYTES, Throttled, Unencoded},
};

/// How a request takes its turn in its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Appended as it arrives; may wait for the disk while later requests start.
    Produce,
    /// May wait for records while later requests start.
    Fetch,
    /// May wait for the other members of a group, and for longer than its client is there: what
    /// comes behind is read meanwhile, so that the end of the connection is seen.
    Member,
    /// Answered before the next request starts, unless both only wait for a coordinator's log.
    Plain,
}

impl Kind {
    /// The longest request of this kind, in bytes behind its length. A Produce is bounded only by
    /// what any frame of its connection is. A connection may allow more for JoinGroup and
    /// SyncGroup.
    pub(crate) fn frame_cap_bytes(self) -> usize {
        match self {
            Self::Produce => usize::MAX,
            Self::Fetch => limits::FETCH_REQUEST_CAP_BYTES,
            Self::Member | Self::Plain => limits::PLAIN_REQUEST_CAP_BYTES,
        }
    }
}

/// What a request does to the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Nothing that anybody misses when its connection ends.
    Reads,
    /// The work of producers and consumers, which the audit log leaves out. Once begun, it goes on
    /// whether its client is there or not.
    Traffic,
    /// An administrative change, which also goes on. Its request needs an audit rule.
    Administers,
}

// Whatever of such a request could be read fits.
const _: () = assert!(
    limits::PLAIN_REQUEST_CAP_BYTES == REQUEST_BODY_CAP_BYTES + limits::REQUEST_HEADER_BYTES_MAX
);

/// The answer, or `None` to close the connection.
pub(super) type ResponseFuture<'a> = Pin<Box<dyn Future<Output = Option<Chain>> + 'a>>;

/// One API.
pub struct Row {
    /// Which API.
    pub api_key: ApiKey,
    /// How it takes its turn.
    pub kind: Kind,
    /// What it needs.
    pub permission: Permission,
    /// What it does.
    pub effect: Effect,
    /// Memory that a request takes while it waits for its turn, its records or its answer, in units
    /// of its own length, about. It counts in what the connections of a shard may hold together. A
    /// Produce says itself what it keeps; what a typed request decodes to counts by itself, see
    /// `decoded_factor`.
    pub memory_factor: usize,
    /// The most memory that the decoded form of a typed request takes, its body included, in units
    /// of that body's length; 0 where nothing is decoded that lasts.
    pub decoded_factor: usize,
    /// The function; unused for Produce, which starts in the reader.
    pub run: for<'a> fn(Call<'a>) -> ResponseFuture<'a>,
}

/// A decoded request that borrows nothing, so that another thread can decode it.
pub(super) trait Owned: for<'a> Decode<'a> + Decoded + Send + 'static {}

impl<Q: for<'a> Decode<'a> + Decoded + Send + 'static> Owned for Q {}

/// Decodes a request, runs its handler, encodes the answer.
pub(super) async fn typed_call<Q, R>(
    call: Call<'_>,
    factor: usize,
    handler: impl AsyncFnOnce(Context<'_>, Q) -> R,
) -> Option<Chain>
where
    Q: Owned + Rule<R>,
    R: Message + Throttled + ErrorCodes + Unencoded + Send + 'static,
{
    let (mut request, _permit) = decode(&call, factor).await?;
    let admitted = match authorize::screen(&call, &mut request) {
        Ok(admitted) => admitted,
        Err(denial) => return encode(&call, *denial),
    };
    let response = handler(call.context(), request).await;
    respond(&call, admitted.complete(&call, response)).await
}

/// As [`typed_call`], and records the changes. The guard records a request that is denied whole.
pub(super) async fn audited_call<Q, R>(
    call: Call<'_>,
    factor: usize,
    handler: impl AsyncFnOnce(Context<'_>, Q) -> R,
) -> Option<Chain>
where
    Q: Owned + Rule<R> + Audited<R>,
    R: Message + Throttled + ErrorCodes + Unencoded + Send + 'static,
{
    let (mut request, _permit) = decode::<Q>(&call, factor).await?;
    let whole = request.is_change(call.broker).then(|| Box::new(request.clone()));
    let admitted = match authorize::screen(&call, &mut request) {
        Ok(admitted) => admitted,
        Err(denial) => return encode(&call, *denial),
    };
    let whole = whole.filter(|_| request.is_change(call.broker));
    let change = whole.map(|whole| (whole, request.reads(&call.broker.image())));
    let serve = pin!(async { admitted.complete(&call, handler(call.context(), request).await) });
    let response = match change {
        // The box keeps the future of a member's commit small.
        Some((whole, reads)) => Box::pin(audited(&call, &*whole, reads, serve)).await,
        None => serve.await,
    };
    respond(&call, response).await
}

/// Encodes a response, on the compute pool if it is wide.
async fn respond<R>(call: &Call<'_>, mut response: R) -> Option<Chain>
where
    R: Message + Throttled + ErrorCodes + Unencoded + Send + 'static,
{
    let Some(_memory) = call.broker.wide_responses.admit_to_pool(response.unencoded_bytes()) else {
        return encode(call, response);
    };
    account(call, &mut response);
    let (version, correlation_id) = (call.header.version, call.header.correlation_id);
    let work = move || {
        Encoder::for_answers(Pool::new(0)).response(version, correlation_id, &response).ok()
    };
    on_pool(call.broker.shard.env(), work).await
}

/// As [`typed_call`], for a request that may wait for other clients as long as these like. `ask`
/// makes of it what `handler` needs, and none of the memory that others wait for is held any more.
pub(super) async fn waiting_call<'a, Q, A, R, F>(
    call: Call<'a>,
    factor: usize,
    ask: impl FnOnce(&Call<'a>, Q) -> A,
    handler: impl FnOnce(&'a Broker, &'a Peer, A) -> F,
) -> Option<Chain>
where
    Q: Owned + Rule<R>,
    R: Message + Throttled + ErrorCodes,
    F: Future<Output = R>,
{
    let (admitted, asked) = {
        let (mut request, _permit) = decode(&call, factor).await?;
        match authorize::screen(&call, &mut request) {
            Ok(admitted) => (admitted, ask(&call, request)),
            Err(denial) => return encode(&call, *denial),
        }
    };
    let response = handler(call.broker, call.peer, asked).await;
    encode(&call, admitted.complete(&call, response))
}

/// For a handler that applies the ACLs and encodes its response itself. It gets the request in the
/// form `A`, so that it waits without the memory of the decoded `Q`.
pub(super) async fn converting_call<'a, Q: Owned, A: From<Q>>(
    call: Call<'a>,
    factor: usize,
    handler: impl AsyncFnOnce(Call<'a>, A) -> Option<Chain>,
) -> Option<Chain> {
    let request = A::from(decode::<Q>(&call, factor).await?.0);
    handler(call, request).await
}

/// The decoded request with its memory. The body, which decodes to at most `factor` times its
/// length, waits for that memory first unless it is short.
async fn decode<Q: Owned>(call: &Call<'_>, factor: usize) -> Option<(Q, Option<Permit>)> {
    let mut permit = reserve(call, factor).await?;
    let (mut body, version) = (call.body, call.header.version);
    let request = call.decoded(if body.remaining() <= limits::DECODED_IN_PLACE_BYTES {
        Q::read(body, version)
    } else {
        let bytes = call.decoded(body.take_chain(body.remaining()))?;
        on_pool(call.broker.shard.env(), move || Q::read(Cursor::new(&bytes), version)).await
    })?;
    if let Some(permit) = &mut permit {
        permit.shrink_to(call.body.remaining() + request.held_bytes());
    }
    Some((request, permit))
}

/// The memory for decoding the body, unless it is short. `None` if the client has left.
async fn reserve(call: &Call<'_>, factor: usize) -> Option<Option<Permit>> {
    let body_bytes = call.body.remaining();
    if body_bytes <= limits::DECODED_AT_ONCE_BYTES {
        return Some(None);
    }
    // Only JoinGroup and SyncGroup exceed the cap, and their further bytes are only copied.
    let excess_bytes = body_bytes.saturating_sub(REQUEST_BODY_CAP_BYTES);
    let bytes = factor * (body_bytes - excess_bytes) + excess_bytes;
    // A client that has left keeps no place in the queue.
    race(call.broker.decoded.reserve(bytes), call.closed.wait()).await.map(Some)
}

/// Counts the errors of a response, and charges its quota.
fn account(call: &Call<'_>, response: &mut (impl Throttled + ErrorCodes)) {
    response.each_error_code(&mut |code| call.broker.recorder.error(call.header.key, code));
    response.set_throttle_time_ms(call.quota.answered(call.broker, call.peer));
}

fn encode(call: &Call<'_>, mut response: impl Message + Throttled + ErrorCodes) -> Option<Chain> {
    account(call, &mut response);
    let (version, correlation_id) = (call.header.version, call.header.correlation_id);
    call.broker.encoder.borrow_mut().response(version, correlation_id, &response).ok()
}
