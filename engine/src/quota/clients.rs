//! The rates of the clients that have quotas, as far as one shard knows them.
//!
//! Owns what each has used, here and as other shards told, and what they are still to be told.
//! Clients choose their ids, so they are known by a hash with a secret, and their number is
//! bounded: beyond it the half goes that was silent longest. Whoever is silent for all windows has
//! a rate of zero anyway.

use std::{
    collections::{HashMap, hash_map::Entry},
    hash::Hash,
    net::IpAddr,
};

use siphasher::sip128::{Hasher128, SipHasher13};

use super::{
    Key, Limit,
    bucket::Bucket,
    byte_rate::ByteRate,
    rate::{Rate, Span},
};
use crate::limits;

/// Who shares a quota, and how much it is.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Account {
    holder: Holder,
    limit: f64,
}

/// A key, and the hash of whose quota it is.
type Holder = (Key, [u64; 2]);

/// What clients have used that share a quota.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Usage {
    holder: Holder,
    amount: f64,
}

/// What rates are measured with; the same on all shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The windows of `quota.window.num` and `quota.window.size.seconds`.
    pub span: Span,
    /// Those of `controller.quota.window.num` and `controller.quota.window.size.seconds`.
    pub mutation_span: Span,
    /// Random numbers that no client knows.
    pub secret: [u64; 2],
}

impl Default for Settings {
    /// Kafka's default windows, and no secret.
    fn default() -> Self {
        let span = Span::new(11, 1_000);
        Self { span, mutation_span: span, secret: [0; 2] }
    }
}

/// How the use of a key is measured.
enum Meter {
    Rate(Rate),
    Bytes(ByteRate),
    /// For partitions that are made and deleted, which come many at a time and seldom.
    Bucket(Bucket),
}

impl Meter {
    fn new(key: Key, settings: &Settings, now_ms: u64) -> Self {
        match key {
            Key::ControllerMutationRate => Self::Bucket(Bucket::new(now_ms)),
            Key::ProducerByteRate | Key::ConsumerByteRate => {
                Self::Bytes(ByteRate::new(settings.span, now_ms))
            }
            _ => Self::Rate(Rate::new(settings.span, now_ms)),
        }
    }

    fn add(&mut self, settings: &Settings, amount: f64, now_ms: u64) {
        match self {
            Self::Rate(rate) => rate.add(settings.span, amount, now_ms),
            Self::Bytes(rate) => rate.add(settings.span, amount, now_ms),
            Self::Bucket(bucket) => bucket.take(amount, now_ms),
        }
    }

    fn delay_ms(&mut self, settings: &Settings, limit: f64, more: f64, now_ms: u64) -> u32 {
        match self {
            Self::Rate(rate) => rate.delay_ms(settings.span, limit, more, now_ms),
            Self::Bytes(rate) => rate.delay_ms(settings.span, limit, more, now_ms),
            Self::Bucket(bucket) => bucket.delay_ms(settings.mutation_span, limit, more, now_ms),
        }
    }
}

struct Client {
    meter: Meter,
    /// What other shards have not been told.
    untold: f64,
    /// What this shard has reported, and has not got back in a sum yet.
    reported: f64,
    seen_ms: u64,
}

/// The clients of one shard.
pub(crate) struct Clients {
    settings: Settings,
    clients: HashMap<Holder, Client>,
    /// Those of whom there is something to tell.
    to_tell: Vec<Holder>,
}

impl Clients {
    /// Nobody yet.
    pub(crate) fn new(settings: Settings) -> Self {
        Self { settings, clients: HashMap::new(), to_tell: Vec::new() }
    }

    /// The account of those who share the quota `limit` of `key`.
    pub(crate) fn account(&self, key: Key, limit: &Limit<'_>) -> Account {
        self.account_of(key, &(limit.user, limit.client_id), limit.value)
    }

    fn account_of(&self, key: Key, who: &impl Hash, limit: f64) -> Account {
        let [first, second] = self.settings.secret;
        let mut hasher = SipHasher13::new_with_keys(first, second);
        who.hash(&mut hasher);
        let hash = hasher.finish128();
        Account { holder: (key, [hash.h1, hash.h2]), limit }
    }

    /// Counts a connection from an address that may make `limit` of them per second, and returns 0.
    /// One too many is not counted: it is to wait for so many milliseconds, a window at most, as in
    /// Kafka (KIP-612).
    pub(crate) fn connect(&mut self, address: IpAddr, limit: f64, now_ms: u64) -> u32 {
        let account = self.account_of(Key::ConnectionCreationRate, &address.to_canonical(), limit);
        let delay_ms = self.delay_ms(&account, 1.0, now_ms);
        if delay_ms == 0 {
            self.add(&account, 1.0, now_ms);
        }
        delay_ms.min(u32::try_from(self.settings.span.window_ms()).unwrap_or(u32::MAX))
    }

    /// The most that may be used at once without being over the quota.
    pub(crate) fn burst(&self, account: &Account) -> f64 {
        self.settings.span.burst(account.limit)
    }

    /// Counts an amount; `now_ms` is on the monotonic clock.
    pub(crate) fn add(&mut self, account: &Account, amount: f64, now_ms: u64) {
        self.add_untold(account.holder, amount, now_ms);
    }

    fn add_untold(&mut self, holder: Holder, amount: f64, now_ms: u64) {
        let settings = self.settings;
        let client = self.client(holder, now_ms);
        client.meter.add(&settings, amount, now_ms);
        if holder.0.is_of_addresses() {
            // One shard accepts for all.
            return;
        }
        let is_told = client.untold == 0.0;
        client.untold += amount;
        if is_told && amount > 0.0 {
            self.to_tell.push(holder);
        }
    }

    /// For how many milliseconds a client is to be held back that has used `more` than was counted;
    /// 0 while it is within its quota.
    pub(crate) fn delay_ms(&mut self, account: &Account, more: f64, now_ms: u64) -> u32 {
        let settings = self.settings;
        let client = self.client(account.holder, now_ms);
        client.meter.delay_ms(&settings, account.limit, more, now_ms)
    }

    /// Counts what was used on another shard.
    #[cfg(test)]
    pub(crate) fn learn(&mut self, used: &[Usage], now_ms: u64) {
        let settings = self.settings;
        for Usage { holder, amount } in used {
            self.client(*holder, now_ms).meter.add(&settings, *amount, now_ms);
        }
    }

    /// What was used here since the last call, for the other shards.
    pub(crate) fn take_untold(&mut self) -> Vec<Usage> {
        let clients = &mut self.clients;
        let taken = self.to_tell.drain(..).filter_map(|holder| {
            let amount = std::mem::take(&mut clients.get_mut(&holder)?.untold);
            (amount > 0.0).then_some(Usage { holder, amount })
        });
        taken.collect()
    }

    /// As [`Clients::take_untold`], for the shard that adds up the usage of all.
    pub(crate) fn take_report(&mut self) -> Vec<Usage> {
        let report = self.take_untold();
        for Usage { holder, amount } in &report {
            self.clients.entry(*holder).and_modify(|client| client.reported += amount);
        }
        report
    }

    /// Counts another shard's report, so that [`Clients::take_untold`] returns the sums of all.
    pub(crate) fn collect(&mut self, report: &[Usage], now_ms: u64) {
        report.iter().for_each(|used| self.add_untold(used.holder, used.amount, now_ms));
    }

    /// Counts the sums of all shards, without this shard's own reports. If a report has missed
    /// these sums, it is subtracted too early, and the next sums make up for that.
    pub(crate) fn learn_sums(&mut self, sums: &[Usage], now_ms: u64) {
        let settings = self.settings;
        for Usage { holder, amount } in sums {
            let client = self.client(*holder, now_ms);
            let own = client.reported.min(*amount);
            client.reported -= own;
            client.meter.add(&settings, amount - own, now_ms);
        }
    }

    /// Forgets all of them: nobody has a quota any more.
    pub(crate) fn clear(&mut self) {
        self.clients = HashMap::new();
        self.to_tell = Vec::new();
    }

    fn client(&mut self, holder: Holder, now_ms: u64) -> &mut Client {
        if self.clients.len() >= limits::QUOTA_CLIENTS_PER_SHARD
            && !self.clients.contains_key(&holder)
        {
            self.forget_silent();
        }
        let client = match self.clients.entry(holder) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => {
                let meter = Meter::new(holder.0, &self.settings, now_ms);
                place.insert(Client { meter, untold: 0.0, reported: 0.0, seen_ms: now_ms })
            }
        };
        client.seen_ms = now_ms;
        client
    }

    /// Forgets half of them, so that a flood of ids costs little for each.
    fn forget_silent(&mut self) {
        let mut seen_ms: Vec<u64> = self.clients.values().map(|client| client.seen_ms).collect();
        let middle = seen_ms.len() / 2;
        let (_, middle_ms, _) = seen_ms.select_nth_unstable(middle);
        self.clients.retain(|_, client| client.seen_ms > *middle_ms);
        self.to_tell.retain(|holder| self.clients.contains_key(holder));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clients() -> Clients {
        Clients::new(Settings { secret: [1, 2], ..Settings::default() })
    }

    fn account(clients: &Clients, client_id: &str) -> Account {
        let limit = Limit { value: 100.0, user: None, client_id: Some(client_id) };
        clients.account(Key::ProducerByteRate, &limit)
    }

    #[test]
    fn each_holder_has_a_rate_of_its_own() {
        let mut clients = clients();
        let (one, other) = (account(&clients, "one"), account(&clients, "other"));
        clients.add(&one, clients.burst(&one) + 100.0, 0);
        assert_eq!([one, other].map(|it| clients.delay_ms(&it, 0.0, 0)), [1_000, 0]);
        assert_eq!(clients.delay_ms(&other, 1_200.0, 0), 2_000);
        assert_eq!(clients.delay_ms(&other, 0.0, 0), 0, "it was not counted");
        let users = Limit { value: 100.0, user: Some("one"), client_id: None };
        assert_ne!(clients.account(Key::ProducerByteRate, &users), one);
    }

    #[test]
    fn shards_that_tell_each_other_agree() {
        let [mut here, mut there] = [clients(), clients()];
        let one = account(&here, "one");
        here.add(&one, 600.0, 10);
        here.add(&one, 100.0, 20);
        there.add(&one, 700.0, 20);
        let (ours, theirs) = (here.take_untold(), there.take_untold());
        assert_eq!(ours, [Usage { holder: one.holder, amount: 700.0 }]);
        here.learn(&theirs, 100);
        there.learn(&ours, 100);
        assert_eq!(here.delay_ms(&one, 0.0, 100), 3_900);
        assert_eq!(there.delay_ms(&one, 0.0, 100), 3_900);
        assert!(here.take_untold().is_empty() && there.take_untold().is_empty(), "told once");
    }

    #[test]
    fn a_report_that_crosses_the_sums_is_counted_once() {
        let [mut collector, mut other] = [clients(), clients()];
        let one = account(&collector, "one");
        collector.add(&one, 500.0, 10);
        other.add(&one, 900.0, 10);
        let (sums, report) = (collector.take_untold(), other.take_report());
        other.learn_sums(&sums, 50);
        collector.collect(&report, 50);
        other.learn_sums(&collector.take_untold(), 100);
        assert_eq!([collector, other].map(|mut it| it.delay_ms(&one, 0.0, 100)), [3_900; 2]);
    }

    #[test]
    fn an_address_may_connect_so_often_and_waits_for_a_window_at_most() {
        let mut clients = clients();
        let [one, other] = ["10.0.0.1", "::1"].map(|text| text.parse().expect("an address"));
        for _ in 0..20 {
            assert_eq!(clients.connect(one, 2.0, 0), 0, "ten seconds' worth at once");
        }
        assert_eq!(clients.connect(one, 2.0, 0), 500);
        assert_eq!(clients.connect(one, 0.1, 0), 1_000, "a window");
        assert_eq!(clients.connect(one, 2.0, 500), 0, "what had to wait was not counted");
        assert_eq!(clients.connect("::ffff:10.0.0.1".parse().expect("v6"), 2.0, 500), 500);
        assert_eq!(clients.connect(other, 2.0, 500), 0);
        assert!(clients.take_untold().is_empty(), "no other shard accepts");
    }

    /// Clients choose their ids.
    #[test]
    fn a_flood_of_ids_takes_bounded_memory_and_forgets_the_silent() {
        let mut clients = clients();
        let busy = account(&clients, "busy");
        for number in 0..3 * limits::QUOTA_CLIENTS_PER_SHARD {
            let now_ms = u64::try_from(number).expect("small") / 100;
            let made_up = account(&clients, &number.to_string());
            clients.add(&made_up, 1.0, now_ms);
            clients.add(&busy, 1.0, now_ms);
            assert!(clients.clients.len() <= limits::QUOTA_CLIENTS_PER_SHARD);
            assert!(clients.to_tell.len() <= limits::QUOTA_CLIENTS_PER_SHARD);
        }
        assert!(clients.delay_ms(&busy, 0.0, 300) > 60_000, "who is busy is not forgotten");
        clients.clear();
        assert_eq!(clients.delay_ms(&busy, 0.0, 300), 0);
    }
}
