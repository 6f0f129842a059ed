//! Whom a quota is set for.

use std::fmt;

use crate::limits;

/// One part of an entity: a name, or all those who have no quota of their own. Orders the default
/// first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Name<T = String> {
    /// Kafka's `<default>`, a null name in its protocol.
    Default,
    /// The one of this name.
    Of(T),
}

impl Name {
    /// The name without its memory.
    pub(crate) fn as_deref(&self) -> Name<&str> {
        match self {
            Self::Default => Name::Default,
            Self::Of(name) => Name::Of(name),
        }
    }
}

impl<T> Name<T> {
    /// The name; `None` for the default.
    pub fn text(self) -> Option<T> {
        match self {
            Self::Default => None,
            Self::Of(name) => Some(name),
        }
    }
}

impl<T> From<Option<T>> for Name<T> {
    fn from(name: Option<T>) -> Self {
        name.map_or(Self::Default, Self::Of)
    }
}

/// Whom a quota is set for: a user, a client id, both, or an address. One that was checked has one
/// of these four forms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Entity<T = String> {
    /// The part of the type `user`.
    pub user: Option<Name<T>>,
    /// The part of the type `client-id`.
    pub client_id: Option<Name<T>>,
    /// The part of the type `ip`.
    pub ip: Option<Name<T>>,
}

impl<T> Default for Entity<T> {
    fn default() -> Self {
        Self { user: None, client_id: None, ip: None }
    }
}

impl<T> Entity<T> {
    /// A user and a client id, as far as they are given.
    pub(crate) fn client(user: Option<Name<T>>, client_id: Option<Name<T>>) -> Self {
        Self { user, client_id, ip: None }
    }

    /// The place of the part of a type; `None` for a type that Kafka does not know.
    pub(crate) fn part_mut(&mut self, entity_type: &str) -> Option<&mut Option<Name<T>>> {
        match entity_type {
            "user" => Some(&mut self.user),
            "client-id" => Some(&mut self.client_id),
            "ip" => Some(&mut self.ip),
            _ => None,
        }
    }
}

impl Entity {
    /// The entity of these types and names, where a name that is not given is the default; of a
    /// type that is named twice the last counts. The error is Kafka's line for a request that is
    /// invalid.
    pub fn parse<'a>(
        parts: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
    ) -> Result<Self, String> {
        let mut entity = Self::default();
        for (entity_type, name) in parts {
            let Some(part) = entity.part_mut(entity_type) else {
                return Err(format!("Unhandled client quota entity type: {entity_type}"));
            };
            *part = Some(name.map(str::to_owned).into());
        }
        entity.check()?;
        Ok(entity)
    }

    /// Whether it has a form that quotas can be set for, and names that can be kept.
    pub(crate) fn check(&self) -> Result<(), String> {
        for (entity_type, name) in self.parts() {
            match name {
                Name::Of("") => return Err(format!("Empty {entity_type} not supported")),
                Name::Of(name) if name.len() > limits::QUOTA_NAME_BYTES_MAX => {
                    let most = limits::QUOTA_NAME_BYTES_MAX;
                    return Err(format!("A {entity_type} name may have at most {most} bytes."));
                }
                Name::Of(_) | Name::Default => {}
            }
        }
        match (&self.user, &self.client_id, &self.ip) {
            (None, None, Some(Name::Of(ip))) if ip.parse::<std::net::IpAddr>().is_err() => {
                Err(format!("{ip} is not a valid IP or resolvable host."))
            }
            (None, None, Some(_)) | (Some(_), _, None) | (None, Some(_), None) => Ok(()),
            _ => Err("Invalid empty client quota entity".to_owned()),
        }
    }

    /// The entity without its memory.
    #[must_use]
    pub fn as_deref(&self) -> Entity<&str> {
        Entity {
            user: self.user.as_ref().map(Name::as_deref),
            client_id: self.client_id.as_ref().map(Name::as_deref),
            ip: self.ip.as_ref().map(Name::as_deref),
        }
    }

    /// Its parts, each with its type.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, Name<&str>)> {
        let parts = [("user", &self.user), ("client-id", &self.client_id), ("ip", &self.ip)];
        parts.into_iter().filter_map(|(kind, part)| Some((kind, part.as_ref()?.as_deref())))
    }
}

impl fmt::Display for Entity {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (kind, name)) in self.parts().enumerate() {
            let comma = if at == 0 { "" } else { ", " };
            write!(out, "{comma}{kind} {}", name.text().unwrap_or("<default>"))?;
        }
        Ok(())
    }
}
