//! The audit log: failed logins and denied requests, as log lines that start with `audit:`.
//!
//! Each thread limits both kinds by themselves, so failed logins cannot hide denials. The counters
//! include the events that were not logged.

use std::{
    cell::RefCell,
    fmt::{self, Display},
    net::IpAddr,
    sync::atomic::{AtomicU64, Ordering},
    time::Instant,
};

use millrace_engine::{
    limits::{EVENT_LINES_MAX, EVENT_LINES_PERIOD},
    notice::{Level, RateLimit},
};

use crate::limits::AUDIT_TEXT_CHARS;

/// A kind of event.
#[derive(Clone, Copy)]
pub(crate) enum Event {
    FailedLogin,
    Denial,
}

static COUNTS: [AtomicU64; 2] = [AtomicU64::new(0), AtomicU64::new(0)];

thread_local! {
    static LIMITS: RefCell<(Instant, [RateLimit; 2])> = {
        let limit = |subject| RateLimit::new(subject, EVENT_LINES_MAX, EVENT_LINES_PERIOD);
        RefCell::new((Instant::now(), ["failed logins", "denied requests"].map(limit)))
    };
}

/// The number of such events in this process.
pub(crate) fn count(event: Event) -> u64 {
    COUNTS[event as usize].load(Ordering::Relaxed)
}

/// A connection did not authenticate. `user` is the name that it has claimed.
pub(crate) fn failed_login(listener: &str, address: IpAddr, user: Option<&str>, reason: &str) {
    let (host, user, reason) = (address.to_canonical(), user.unwrap_or(""), Quoted(&reason));
    let user = Quoted(&user);
    let line = format_args!("user={user} host={host} listener={listener} reason={reason}");
    log(Event::FailedLogin, format_args!("audit: authentication failed: {line}"));
}

/// The authorizer has denied an operation.
pub(crate) fn denied(
    user: &str,
    address: IpAddr,
    api: impl fmt::Debug,
    operation: &str,
    resource: &dyn Display,
) {
    let (host, user, resource) = (address.to_canonical(), Quoted(&user), Quoted(resource));
    let line = format_args!("api={api:?} operation={operation} resource={resource}");
    log(Event::Denial, format_args!("audit: denied: user={user} host={host} {line}"));
}

fn log(event: Event, line: fmt::Arguments<'_>) {
    COUNTS[event as usize].fetch_add(1, Ordering::Relaxed);
    LIMITS.with_borrow_mut(|(start, limits)| {
        limits[event as usize].log(start.elapsed(), Level::Warn, line);
    });
}

/// A client's text, shortened and in quotes, so that it cannot forge a field or a line.
struct Quoted<'a>(&'a dyn Display);

impl Display for Quoted<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?}", self.0.to_string().chars().take(AUDIT_TEXT_CHARS).collect::<String>())
    }
}
