//! The public keys that sign tokens (JWKS), refreshed by a thread of their own.
//!
//! The URL comes only from the settings. While there are no keys, no token is valid.

use std::{
    sync::{
        Arc, Mutex,
        mpsc::{self, RecvTimeoutError, SyncSender},
    },
    thread,
    time::Duration,
};

use millrace_engine::notice;
use serde_json::Value;

use super::{Result, Settings, endpoint::Endpoint, jaas::LoginModule, lock, token_key::TokenKey};
use crate::limits::KEY_SET_PAUSE;

const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";

struct Key {
    id: Option<String>,
    /// The only algorithm that the key is for, if it names one.
    algorithm: Option<String>,
    key: TokenKey,
}

/// The thread ends when this is dropped.
pub(super) struct KeySet {
    keys: Arc<Mutex<Vec<Key>>>,
    wake: SyncSender<()>,
}

impl KeySet {
    /// Fetches the keys once. A file must be valid, but a server may be down at first.
    pub(super) fn start(url: &str, settings: &Settings) -> Result<Self> {
        let module = settings.get("sasl.jaas.config").map(LoginModule::parse).transpose()?;
        let endpoint = Endpoint::parse(url, &module.unwrap_or_default());
        let endpoint = endpoint.map_err(|why| format!("{URL}: {why}"))?;
        if url.to_ascii_lowercase().starts_with("http:") {
            notice!("millrace: {URL} has no TLS, so anyone on the way to it can forge tokens");
        }
        let interval_ms = settings.number("sasl.oauthbearer.jwks.endpoint.refresh.ms")?;
        let interval = Duration::from_millis(interval_ms.max(100));
        let (keys, (wake, woken)) = (Arc::<Mutex<Vec<Key>>>::default(), mpsc::sync_channel(1));
        let (shared, is_file) = (keys.clone(), endpoint.is_file());
        let refresh = move || {
            let keys = endpoint.fetch(None).and_then(|text| parse(&text));
            keys.map(|keys| *lock(&shared) = keys).map_err(|why| format!("{URL}: {why}"))
        };
        let mut outcome = refresh();
        if is_file {
            outcome.clone()?;
        }
        let run = move || loop {
            if let Err(why) = &outcome {
                notice!("millrace: {why}; tokens are refused unless their key is known already");
            }
            let pause = KEY_SET_PAUSE.min(interval);
            thread::sleep(pause);
            let rest = if outcome.is_ok() { interval - pause } else { Duration::ZERO };
            if woken.recv_timeout(rest) == Err(RecvTimeoutError::Disconnected) {
                return;
            }
            outcome = refresh();
        };
        thread::Builder::new().name("jwks".into()).spawn(run).map_err(|it| it.to_string())?;
        Ok(Self { keys, wake })
    }

    /// The keys that may have signed a token with this `alg` and `kid`.
    pub(super) fn candidates(&self, algorithm: &str, id: Option<&str>) -> Vec<TokenKey> {
        let fits = |key: &&Key| {
            (id.is_none() || id == key.id.as_deref())
                && key.key.is_for(algorithm)
                && key.algorithm.as_ref().is_none_or(|name| name == algorithm)
        };
        lock(&self.keys).iter().filter(fits).map(|key| key.key.clone()).collect()
    }

    /// Asks for an early refresh, because the issuer may have a new key.
    pub(super) fn refresh_soon(&self) {
        let _is_asked_already = self.wake.try_send(());
    }
}

/// Skips keys for encryption, and those that are no [`TokenKey`].
fn parse(text: &str) -> Result<Vec<Key>> {
    let set: Value =
        serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
    let usable = |json: &Value| {
        let key = TokenKey::parse(json).filter(|_| json["use"] != "enc")?;
        let [id, algorithm] = ["kid", "alg"].map(|name| json[name].as_str().map(str::to_owned));
        Some(Key { id, algorithm, key })
    };
    let keys = set["keys"].as_array().ok_or("the JSON has no array \"keys\"")?;
    Ok(keys.iter().filter_map(usable).collect())
}
