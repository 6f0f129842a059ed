//! Logins and denials, which any client can cause at any rate.
//!
//! Failures are always counted, and logged as lines that start with `audit:`. While auditing is on,
//! the first of equal events in a period is recorded at once, and the others as one at its end.
//! Each kind has its own limits, so failed logins cannot hide denials.

use std::{
    cell::RefCell,
    collections::{HashMap, hash_map::Entry},
    fmt::{self, Display},
    hash::{BuildHasher, Hash},
    net::IpAddr,
    sync::atomic::{AtomicU64, Ordering},
    time::Instant,
};

use millrace_engine::{
    limits::{EVENT_LINES_MAX, EVENT_LINES_PERIOD},
    notice::{Level, RateLimit},
};

use super::{
    ACCESS, Actor, AuditLog,
    event::{self, Quoted, Stamp},
    lock,
};
use crate::limits::AUDIT_PERIOD_BYTES;

#[derive(Clone, Copy, Hash)]
pub(super) enum Kind {
    FailedLogin,
    Denial,
    Login,
    Read,
}

static COUNTS: [AtomicU64; 2] = [AtomicU64::new(0), AtomicU64::new(0)];

thread_local! {
    static LIMITS: RefCell<(Instant, [RateLimit; 2])> = {
        let limit = |subject| RateLimit::new(subject, EVENT_LINES_MAX, EVENT_LINES_PERIOD);
        RefCell::new((Instant::now(), ["failed logins", "denied requests"].map(limit)))
    };
}

/// The number of failed logins in this process.
pub(crate) fn failed_logins() -> u64 {
    COUNTS[Kind::FailedLogin as usize].load(Ordering::Relaxed)
}

/// The number of denials in this process.
pub(crate) fn denials() -> u64 {
    COUNTS[Kind::Denial as usize].load(Ordering::Relaxed)
}

/// The events of this period.
#[derive(Default)]
pub(super) struct Repeats {
    /// By a keyed hash of what makes them equal: the body, and its repeats.
    seen: HashMap<u64, (String, Option<Stamp>)>,
    /// The size of the bodies of each kind.
    bytes: [usize; 4],
    dropped: u64,
}

impl AuditLog {
    /// A client has authenticated with `protocol`, such as a SASL mechanism.
    pub(crate) fn logged_in(&self, actor: &Actor<'_>, protocol: &str) {
        if self.is_on() {
            let body = || event::login(actor, Some(protocol), None);
            self.merge(Kind::Login, &(actor, protocol), body);
        }
    }

    /// A connection did not authenticate. `user` is the name that it has claimed.
    pub(crate) fn failed_login(
        &self,
        listener: &str,
        address: IpAddr,
        user: Option<&str>,
        reason: &str,
    ) {
        let actor = Actor::new(user.unwrap_or(""), address, listener);
        if self.is_on() {
            let body = || event::login(&actor, None, Some(reason));
            self.merge(Kind::FailedLogin, &(actor, reason), body);
        }
        let (host, user, reason) = (actor.host(), Quoted(&actor.user), Quoted(&reason));
        let line = format_args!("user={user} host={host} listener={listener} reason={reason}");
        log(Kind::FailedLogin, format_args!("audit: authentication failed: {line}"));
    }

    /// The authorizer has denied an operation.
    pub(crate) fn denied(
        &self,
        actor: &Actor<'_>,
        api: impl fmt::Debug,
        operation: &str,
        resource: &dyn Display,
    ) {
        if self.is_on() {
            let api = format!("{api:?}");
            let resource = resource.to_string();
            let body = || event::denial(actor, &api, operation, &resource);
            self.merge(Kind::Denial, &(actor, &api, operation, &resource), body);
        }
        let (host, user, resource) = (actor.host(), Quoted(&actor.user), Quoted(resource));
        let line = format_args!("api={api:?} operation={operation} resource={resource}");
        log(Kind::Denial, format_args!("audit: denied: user={user} host={host} {line}"));
    }

    /// Records the event if no other in this period has had `key`, and otherwise only counts it.
    pub(super) fn merge(&self, kind: Kind, key: &impl Hash, body: impl FnOnce() -> String) {
        let now = Stamp::once();
        let first = {
            let Repeats { seen, bytes, dropped } = &mut *lock(&self.0.repeats);
            let key = seen.hasher().hash_one((kind, key));
            let bytes = &mut bytes[kind as usize];
            match seen.entry(key) {
                Entry::Occupied(known) => {
                    let repeats = known.into_mut().1.get_or_insert(Stamp { count: 0, ..now });
                    *repeats = Stamp { count: repeats.count + 1, last_ms: now.last_ms, ..*repeats };
                    return;
                }
                Entry::Vacant(_) if *bytes >= AUDIT_PERIOD_BYTES => return *dropped += 1,
                Entry::Vacant(place) => {
                    let body = body();
                    *bytes += body.len();
                    place.insert((body.clone(), None));
                    body
                }
            }
        };
        self.enqueue(ACCESS, &[first], now, None);
    }

    /// Records the repeats of this period, and begins the next one.
    pub(crate) fn end_period(&self) {
        let Repeats { seen, dropped, .. } = std::mem::take(&mut *lock(&self.0.repeats));
        for (body, repeats) in seen.into_values() {
            if let Some(repeats) = repeats {
                self.enqueue(ACCESS, &[body], repeats, None);
            }
        }
        self.queue(ACCESS).count_dropped(dropped);
        self.record_overflow(ACCESS);
    }
}

fn log(kind: Kind, line: fmt::Arguments<'_>) {
    COUNTS[kind as usize].fetch_add(1, Ordering::Relaxed);
    LIMITS.with_borrow_mut(|(start, limits)| {
        limits[kind as usize].log(start.elapsed(), Level::Warn, line);
    });
}
