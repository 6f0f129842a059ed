//! Client quotas on a shard: the usage of its own connections, plus what other shards report.
//!
//! A client may have connections on several shards. Each shard counts what it serves, without a
//! lock, and sends any new usage to the first shard, which sends the sums to all others. All shards
//! therefore know the total rate within [`limits::QUOTA_BROADCAST_INTERVAL`]. If no quotas are set,
//! nothing is counted, no clock is read and no message is sent.

use std::{
    cell::{Cell, RefCell},
    net::IpAddr,
    sync::Arc,
};

use crate::{
    io::Env,
    limits,
    meta::Image,
    quota::{Account, Clients, Key, Settings, Usage},
    shard::{
        Shard,
        messaging::{message::Message, postbox::COLLECTOR},
    },
};

/// The clients that have quotas.
pub(in crate::shard) struct Accounts {
    clients: RefCell<Clients>,
    /// Whether a task tells the other shards.
    telling: Cell<bool>,
}

impl Accounts {
    pub(in crate::shard) fn new(settings: Settings) -> Self {
        Self { clients: RefCell::new(Clients::new(settings)), telling: Cell::new(false) }
    }
}

impl<E: Env> Shard<E> {
    /// The account from which a client's use of `key` is taken; `None` for one without a quota. An
    /// empty client id is none.
    #[must_use]
    pub fn account(&self, key: Key, user: &str, client_id: &str) -> Option<Account> {
        let image = self.inner.context.image();
        let limit = image.quotas().limit(key, user, client_id)?;
        Some(self.inner.accounts.clients.borrow().account(key, &limit))
    }

    /// The most that a client may use at once without being over its quota.
    #[must_use]
    pub fn burst(&self, account: &Account) -> f64 {
        self.inner.accounts.clients.borrow().burst(account)
    }

    /// Counts what a client has used. Returns for how many milliseconds it is to be held back: 0
    /// while it is within its quota.
    pub fn charge(&self, account: &Account, amount: f64) -> u32 {
        let now_ms = self.now_ms();
        let mut clients = self.inner.accounts.clients.borrow_mut();
        clients.add(account, amount, now_ms);
        let delay_ms = clients.delay_ms(account, 0.0, now_ms);
        drop(clients);
        self.tell_usage();
        delay_ms
    }

    /// Counts a new connection from `address`, on the shard that accepts for all. Returns for how
    /// many milliseconds it is to be left alone, and ended then: 0 while the address is within its
    /// quota.
    pub fn connect(&self, address: IpAddr) -> u32 {
        let Some(limit) = self.inner.context.image().quotas().connection_rate(address) else {
            return 0;
        };
        self.inner.accounts.clients.borrow_mut().connect(address, limit, self.now_ms())
    }

    /// For how many milliseconds a client would be held back if it used so much more. Nothing is
    /// counted.
    #[must_use]
    pub fn estimate(&self, account: &Account, amount: f64) -> u32 {
        let now_ms = self.now_ms();
        self.inner.accounts.clients.borrow_mut().delay_ms(account, amount, now_ms)
    }

    /// Forgets the clients' usage if no quotas are left.
    pub(in crate::shard) fn forget_usage(&self, image: &Image) {
        if image.quotas().is_empty() {
            self.inner.accounts.clients.borrow_mut().clear();
        }
    }

    fn now_ms(&self) -> u64 {
        self.env().monotonic_ns() / 1_000_000
    }

    pub(in crate::shard) fn learn_usage(&self, used: &[Usage]) {
        let clients = &self.inner.accounts.clients;
        if self.id() != COLLECTOR {
            return clients.borrow_mut().learn_sums(used, self.now_ms());
        }
        clients.borrow_mut().collect(used, self.now_ms());
        self.tell_usage();
    }

    /// Sees to it that the other shards are told of what was used here.
    fn tell_usage(&self) {
        if self.count() == 1 || self.inner.accounts.telling.replace(true) {
            return;
        }
        let shard = self.clone();
        self.env().spawn(async move {
            while !shard.is_stopping() {
                // Usage waits here twice: on its own shard and on the collector.
                shard.env().sleep(limits::QUOTA_BROADCAST_INTERVAL / 2).await;
                let clients = &shard.inner.accounts.clients;
                let used = Arc::<[Usage]>::from(match shard.id() {
                    COLLECTOR => clients.borrow_mut().take_untold(),
                    _ => clients.borrow_mut().take_report(),
                });
                let message = || Message::Usage(used.clone());
                match shard.id() {
                    _ if used.is_empty() => break,
                    // A shard with a full queue is so slow that its clients are held back anyway.
                    COLLECTOR => shard.postbox().offer_to_all(message),
                    _ => shard.postbox().send(COLLECTOR, message()).await,
                }
            }
            shard.inner.accounts.telling.set(false);
        });
    }
}
