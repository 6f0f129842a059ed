//! Advertises the machine's host name for a listener such as `PLAINTEXT://:9092`, as Kafka does.

use std::path::Path;

use super::{
    Origin, broker_definition,
    definition::Value,
    source::{Given, Settings},
};
use crate::text::{self, FileKind};

const ADVERTISED: &str = "advertised.listeners";

/// Completes `advertised.listeners` for the listeners that have no host to advertise, and returns a
/// warning that says so. Does nothing if the host name is unknown, or for the flags of `millrace
/// serve`, which ask for an address instead.
pub(super) fn advertise(settings: &mut Settings) -> Option<String> {
    let list = |name| match settings.get(name) {
        Some(Given { value: Value::List(items), .. }) => items.clone(),
        _ => Vec::new(),
    };
    let is_named = |listener: &str, name: &str| name_of(listener).eq_ignore_ascii_case(name);
    let controllers = list("controller.listener.names");
    let lacks_host = |listener: &str| {
        listener.contains("://:") && !controllers.iter().any(|name| is_named(listener, name))
    };
    let mut advertised = list(ADVERTISED);
    for listener in list("listeners").into_iter().filter(|it| lacks_host(it)) {
        if !advertised.iter().any(|other| is_named(other, name_of(&listener))) {
            advertised.push(listener);
        }
    }
    let origin = settings.get(ADVERTISED).or_else(|| settings.get("listeners"))?.origin.clone();
    if matches!(origin, Origin::Flag(_)) || !advertised.iter().any(|it| lacks_host(it)) {
        return None;
    }
    let host = read()?;
    for listener in advertised.iter_mut().filter(|it| lacks_host(it)) {
        *listener = listener.replacen("://:", &format!("://{host}:"), 1);
    }
    let warning = format!(
        "{origin}: a listener has no host, so clients are told the host name {host}; set \
         {ADVERTISED} if they cannot resolve it"
    );
    let definition = broker_definition(ADVERTISED)?;
    settings.insert(ADVERTISED, Given { definition, value: Value::List(advertised), origin });
    Some(warning)
}

/// The name of this machine.
pub(super) fn read() -> Option<String> {
    let text = text::read(Path::new("/proc/sys/kernel/hostname"), FileKind::Properties).ok()?;
    Some(text.trim().to_owned())
}

fn name_of(listener: &str) -> &str {
    listener.split_once("://").map_or(listener, |(name, _)| name)
}
