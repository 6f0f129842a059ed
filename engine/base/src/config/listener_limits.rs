//! The limits on the connections of one listener, which apply in addition to the broker's.

use super::{
    BrokerConfig, Listener, Origin, Overrides, Value,
    lookup::{CONNECTIONS, CREATION_RATE, limited_listener},
};

impl BrokerConfig {
    /// `listener.name.NAME.max.connections` of `listener` with its origin, if that is set.
    #[must_use]
    pub fn listener_max_connections(&self, listener: &Listener) -> Option<(usize, &Origin)> {
        self.listener_limit(listener, CONNECTIONS)
    }

    /// `listener.name.NAME.max.connection.creation.rate` of `listener`, if that is set.
    #[must_use]
    pub fn listener_creation_rate(&self, listener: &Listener) -> Option<u32> {
        self.listener_limit(listener, CREATION_RATE)?.0.try_into().ok()
    }

    fn listener_limit(&self, listener: &Listener, limit: &'static str) -> Option<(usize, &Origin)> {
        let key = (listener.name.clone(), limit);
        let value_in = |changes: &Overrides| -> Option<usize> {
            let is_limit = |name: &str| limited_listener(name).as_ref() == Some(&key);
            changes.iter().find(|(name, _)| is_limit(name))?.1.trim().parse().ok()
        };
        if let Some(value) = value_in(&self.dynamic().own) {
            return Some((value, &Origin::ThisBroker));
        }
        if let Some(value) = value_in(&self.dynamic().all) {
            return Some((value, &Origin::AllBrokers));
        }
        let given = self.startup().connection_limits.get(&key)?;
        let Value::Integer(value) = given.value else { return None };
        Some((usize::try_from(value).ok()?, &given.origin))
    }
}
