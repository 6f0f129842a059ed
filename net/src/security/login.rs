//! Who a client connection is, and which requests it may send now (KIP-43, KIP-152, KIP-368).

use std::{
    cell::{Cell, OnceCell, RefCell},
    net::IpAddr,
    sync::Arc,
};

use millrace_engine::{io::Clock, meta::Image};
use uuid::Uuid;

use super::{
    ListenerSecurity,
    sasl::{Identity, Mechanism, Rejection, ServerExchange},
    scram::UsedCredential,
};
use crate::wire::{ApiKey, Forwarded};

/// All that a node may send after it has logged in to measure consumer lag, or for the console.
const LAG_APIS: [ApiKey; 20] = [
    ApiKey::ApiVersions,
    ApiKey::ConsumerGroupDescribe,
    ApiKey::DescribeCluster,
    ApiKey::DescribeConfigs,
    ApiKey::DescribeGroups,
    ApiKey::DescribeLogDirs,
    ApiKey::DescribeQuorum,
    ApiKey::DescribeShareGroupOffsets,
    ApiKey::DescribeTopicPartitions,
    ApiKey::DescribeTransactions,
    ApiKey::Fetch,
    ApiKey::FindCoordinator,
    ApiKey::ListGroups,
    ApiKey::ListOffsets,
    ApiKey::ListPartitionReassignments,
    ApiKey::ListTransactions,
    ApiKey::Metadata,
    ApiKey::OffsetFetch,
    ApiKey::ShareGroupDescribe,
    ApiKey::StreamsGroupDescribe,
];

/// The default is that of a plaintext listener.
#[derive(Default)]
pub(crate) struct Login {
    listener: Arc<ListenerSecurity>,
    stage: Cell<Stage>,
    /// Neither the user nor the mechanism changes when a client authenticates again.
    user: OnceCell<String>,
    mechanism: OnceCell<Mechanism>,
    exchange: RefCell<Option<ServerExchange>>,
    credential: Cell<Option<UsedCredential>>,
    forwarded: OnceCell<(IpAddr, String)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    /// The listener has no SASL.
    #[default]
    Open,
    AwaitsHandshake,
    AwaitsAuthenticate,
    /// After version 0 of SaslHandshake, messages come without a request header.
    AwaitsRawMessage,
    Authenticated {
        expiry_ns: u64,
    },
    Failed,
}

/// Why SaslHandshake fails.
pub(crate) enum HandshakeError {
    Unexpected,
    UnsupportedMechanism,
}

impl Login {
    pub(crate) fn new(listener: Arc<ListenerSecurity>) -> Self {
        let stage = if listener.sasl().is_some() { Stage::AwaitsHandshake } else { Stage::Open };
        Self { listener, stage: stage.into(), ..Self::default() }
    }

    /// The same login for another shard, unless an exchange is in progress or has failed.
    pub(crate) fn copy_if_complete(&self) -> Option<Self> {
        (!self.needs_sasl()).then(|| Self {
            listener: self.listener.clone(),
            stage: self.stage.clone(),
            user: self.user.clone(),
            mechanism: self.mechanism.clone(),
            exchange: RefCell::default(),
            credential: self.credential.clone(),
            forwarded: self.forwarded.clone(),
        })
    }

    pub(crate) fn listener(&self) -> &ListenerSecurity {
        &self.listener
    }

    pub(crate) fn user(&self) -> &str {
        self.user.get().map_or("ANONYMOUS", String::as_str)
    }

    /// The browser for which the client claims to act, and the ID of the action.
    pub(crate) fn forwarded(&self) -> Option<(IpAddr, &str)> {
        self.forwarded.get().map(|(address, action)| (*address, &**action))
    }

    /// The first claim lasts, so that no later request widens the connection's rights.
    pub(crate) fn note_forwarded(&self, claim: Option<Forwarded>) {
        if let Some(claim) = claim {
            self.forwarded
                .get_or_init(|| (claim.address, Uuid::from_bytes(claim.action_id).to_string()));
        }
    }

    /// Names the user of a listener without SASL.
    pub(crate) fn set_certificate_user(&self, user: String) {
        assert_eq!(self.stage.get(), Stage::Open, "SASL names the user otherwise");
        self.user.get_or_init(|| user);
    }

    /// How the client has proven its user. `None` if it is anonymous, or a node that measures lag.
    pub(crate) fn protocol(&self) -> Option<&'static str> {
        match self.mechanism.get() {
            Some(Mechanism::Lag) => None,
            Some(mechanism) => Some(mechanism.name()),
            None => self.user.get().map(|_| "TLS"),
        }
    }

    pub(crate) fn needs_sasl(&self) -> bool {
        !matches!(self.stage.get(), Stage::Open | Stage::Authenticated { .. })
    }

    pub(crate) fn awaits_raw_message(&self) -> bool {
        self.stage.get() == Stage::AwaitsRawMessage
    }

    /// Whether the connection must be closed after the current response.
    pub(crate) fn has_failed(&self) -> bool {
        self.stage.get() == Stage::Failed
    }

    /// When the SASL session ends on the monotonic clock, if it ever does.
    pub(crate) fn expiry_ns(&self) -> Option<u64> {
        match self.stage.get() {
            Stage::Authenticated { expiry_ns } if expiry_ns < u64::MAX => Some(expiry_ns),
            _ => None,
        }
    }

    /// Whether the client may send this request. If not, its connection must be closed.
    pub(crate) fn admit(&self, api: ApiKey, clock: &impl Clock) -> Result<(), &'static str> {
        match (self.stage.get(), api) {
            (Stage::Open, _)
            | (Stage::AwaitsHandshake, ApiKey::ApiVersions)
            | (Stage::AwaitsHandshake | Stage::Authenticated { .. }, ApiKey::SaslHandshake)
            | (Stage::AwaitsAuthenticate, ApiKey::SaslAuthenticate) => Ok(()),
            (Stage::Authenticated { .. }, _)
                if self.mechanism.get() == Some(&Mechanism::Lag) && !LAG_APIS.contains(&api) =>
            {
                Err("a login that measures consumer lag may only read")
            }
            (Stage::Authenticated { .. }, _) if !self.has_expired(clock) => Ok(()),
            (Stage::Authenticated { .. }, _) => Err("the SASL session has expired"),
            _ => Err("a request came before the SASL login; check the client's security.protocol"),
        }
    }

    /// Reads the clock only if the session has an end.
    pub(crate) fn has_expired(&self, clock: &impl Clock) -> bool {
        self.expiry_ns().is_some_and(|expiry_ns| expiry_ns <= clock.monotonic_ns())
    }

    /// Ties a session that has just begun to its user's credential in `image`, if it has one.
    pub(crate) fn note_credential(&self, image: &Image) {
        if let (Stage::Authenticated { .. }, Some(Mechanism::Scram(hash))) =
            (self.stage.get(), self.mechanism.get())
        {
            self.credential.set(UsedCredential::of(image, self.user(), *hash));
        }
    }

    /// Lets the session expire if its credential has been deleted. Returns whether it did so now.
    pub(crate) fn expire_if_deleted(&self, image: &Image) -> bool {
        let is_deleted = self.credential.get().is_some_and(|it| it.is_deleted(image, self.user()));
        if is_deleted {
            self.credential.set(None);
            self.stage.set(Stage::Authenticated { expiry_ns: 0 });
        }
        is_deleted
    }

    /// Begins a login or a re-authentication.
    pub(crate) fn handshake(&self, name: &str, is_raw: bool) -> Result<(), HandshakeError> {
        let sasl = self.listener.sasl().filter(|_| !is_raw || self.user.get().is_none());
        let sasl = sasl.ok_or(HandshakeError::Unexpected)?;
        self.stage.set(Stage::Failed);
        let lag = sasl.lag_logins().map(|_| Mechanism::Lag);
        let mechanism = sasl.mechanisms().chain(lag).find(|it| it.name() == name);
        let mechanism = mechanism.filter(|it| self.mechanism.get_or_init(|| *it) == it);
        let mechanism = mechanism.ok_or(HandshakeError::UnsupportedMechanism)?;
        self.exchange.replace(Some(ServerExchange::new(sasl.clone(), mechanism)));
        self.stage.set(if is_raw { Stage::AwaitsRawMessage } else { Stage::AwaitsAuthenticate });
        Ok(())
    }

    /// The exchange in progress, for its next step. [`Login::advance`] takes the outcome.
    pub(crate) fn take_exchange(&self) -> Option<ServerExchange> {
        self.exchange.take()
    }

    /// Returns the lifetime of the session in ms, or 0 if it has none or has not begun.
    pub(crate) fn advance(
        &self,
        exchange: ServerExchange,
        identity: Option<Identity>,
        now_ns: u64,
    ) -> Result<u64, Rejection> {
        let Some(Identity { user, lifetime_ms }) = identity else {
            self.exchange.replace(Some(exchange));
            return Ok(0);
        };
        if *self.user.get_or_init(|| user.clone()) != user {
            let reason = "The user cannot change during re-authentication";
            return Err(Rejection { user: Some(user), reason });
        }
        let lifetime_ns = lifetime_ms.map_or(u64::MAX, |ms| ms.saturating_mul(1_000_000));
        self.stage.set(Stage::Authenticated { expiry_ns: now_ns.saturating_add(lifetime_ns) });
        Ok(lifetime_ms.unwrap_or(0))
    }

    pub(crate) fn fail(&self) {
        self.stage.set(Stage::Failed);
    }
}
