//! Reloads key stores and trust stores when their files change. Open connections are not affected.

use std::{
    sync::{Arc, Mutex, Weak},
    thread,
    time::Duration,
};

use millrace_engine::notice;

use super::{Result, lock, tls};

/// Each context with the name of its listener, if it has one.
type Contexts = Mutex<Vec<(Option<String>, Arc<tls::Context>)>>;

/// The TLS contexts of a node. Its thread starts with the first one, and ends after a drop.
#[derive(Default)]
pub(super) struct Reloader {
    interval: Duration,
    contexts: Arc<Contexts>,
}

impl Reloader {
    pub(super) fn new(interval: Duration) -> Self {
        Self { interval, contexts: Arc::default() }
    }

    pub(super) fn watch(&self, listener: Option<&str>, context: Arc<tls::Context>) -> Result<()> {
        listener.inspect(|name| warn_if_expired(name, &context));
        let mut contexts = lock(&self.contexts);
        if contexts.is_empty() {
            let (contexts, interval) = (Arc::downgrade(&self.contexts), self.interval);
            let thread = thread::Builder::new().name("certificates".into());
            thread.spawn(move || run(&contexts, interval)).map_err(|error| error.to_string())?;
        }
        contexts.push((listener.map(str::to_owned), context));
        Ok(())
    }

    /// The listener, the store and the Unix time at which its first certificate expires.
    pub(super) fn expiries(&self) -> Vec<(String, &'static str, u64)> {
        let mut all = Vec::new();
        for (name, context) in &*lock(&self.contexts) {
            let Some(name) = name else { continue };
            all.extend(context.expiries().into_iter().map(|(store, s)| (name.clone(), store, s)));
        }
        all
    }
}

fn run(contexts: &Weak<Contexts>, interval: Duration) {
    while let Some(contexts) = contexts.upgrade().map(|contexts| lock(&contexts).clone()) {
        for (name, context) in contexts {
            match (context.reload(), name) {
                (Ok(true), Some(name)) => {
                    notice!(info: "millrace: listener {name} has reloaded its certificates");
                    warn_if_expired(&name, &context);
                }
                (Err(why), Some(name)) => {
                    notice!(error: "millrace: listener {name} keeps its old certificates: {why}");
                }
                _ => {}
            }
        }
        thread::sleep(interval);
    }
}

fn warn_if_expired(listener: &str, context: &tls::Context) {
    let now_s = rustls::pki_types::UnixTime::now().as_secs();
    for (store, _) in context.expiries().iter().filter(|(_, expiry_s)| *expiry_s < now_s) {
        notice!("millrace: listener {listener}: a certificate in its {store} has expired");
    }
}
