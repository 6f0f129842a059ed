//! Quotas of clients: how much they may send, fetch and ask for (KIP-546).

use super::{Admin, checked, missing, settled};
use crate::{
    error::Result,
    wire::typed::{StrBytes, alter_client_quotas as alter, describe_client_quotas as describe},
};

/// The type of a quota entity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaKind {
    /// A user principal.
    User,
    /// A `client.id`.
    ClientId,
    /// An IP address.
    Ip,
}

impl QuotaKind {
    /// All kinds.
    const ALL: [Self; 3] = [Self::User, Self::ClientId, Self::Ip];

    /// Kafka's name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::ClientId => "client-id",
            Self::Ip => "ip",
        }
    }
}

/// The name of a quota entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuotaName {
    /// The entity with this name.
    Of(String),
    /// The default, which applies to entities without a quota of their own.
    Default,
}

impl QuotaName {
    fn text(&self) -> Option<StrBytes> {
        match self {
            Self::Of(name) => Some(name.as_str().into()),
            Self::Default => None,
        }
    }
}

/// The entity that quotas apply to: a user, a client ID, a user and client ID pair, or an address.
pub type QuotaEntity = Vec<(QuotaKind, QuotaName)>;

/// The quotas of one entity.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientQuotas {
    /// The entity that the quotas apply to.
    pub entity: QuotaEntity,
    /// The name and value of each quota, such as `producer_byte_rate`.
    pub values: Vec<(String, f64)>,
}

impl Admin {
    /// Returns the quotas of all entities that have exactly the types in `wanted`. A name of `None`
    /// matches any name.
    ///
    /// # Errors
    /// The broker's error, for example for types that cannot be combined.
    pub fn describe_quotas(
        &mut self,
        wanted: &[(QuotaKind, Option<QuotaName>)],
    ) -> Result<Vec<ClientQuotas>> {
        let component = |(kind, name): &(QuotaKind, Option<QuotaName>)| {
            let mut component = describe::ComponentData::default();
            component.entity_type = kind.name().into();
            component.match_type = match name {
                Some(QuotaName::Of(_)) => 0,
                Some(QuotaName::Default) => 1,
                None => 2,
            };
            component.match_ = name.as_ref().and_then(QuotaName::text);
            component
        };
        let mut request = describe::DescribeClientQuotasRequest::default();
        request.components = wanted.iter().map(component).collect();
        request.strict = true;
        self.call(|links, deadline| {
            let response = links.call_any(&request, deadline)?;
            checked(response.error_code, response.error_message.as_deref())?;
            Ok(response.entries.iter().flatten().filter_map(quotas).collect())
        })
    }

    /// Atomically sets quotas of one entity. A value of `None` removes the quota.
    ///
    /// # Errors
    /// The broker's error, for example for an unknown quota or a value out of range.
    pub fn alter_quotas(
        &mut self,
        entity: &[(QuotaKind, QuotaName)],
        changes: &[(String, Option<f64>)],
    ) -> Result<()> {
        let part = |(kind, name): &(QuotaKind, QuotaName)| {
            let mut part = alter::request::EntityData::default();
            part.entity_type = kind.name().into();
            part.entity_name = name.text();
            part
        };
        let operation = |(key, value): &(String, Option<f64>)| {
            let mut operation = alter::OpData::default();
            operation.key = key.as_str().into();
            operation.value = value.unwrap_or_default();
            operation.remove = value.is_none();
            operation
        };
        let mut entry = alter::request::EntryData::default();
        entry.entity = entity.iter().map(part).collect();
        entry.ops = changes.iter().map(operation).collect();
        let mut request = alter::AlterClientQuotasRequest::default();
        request.entries = vec![entry];
        self.call(|links, deadline| {
            let response = links.call_any(&request, deadline)?;
            let result = response.entries.first().ok_or_else(|| missing("the result"))?;
            settled(result.error_code, result.error_message.as_deref())
        })?
    }
}

/// `None` where a newer broker tells clients apart by what is not known here.
fn quotas(answer: &describe::EntryData) -> Option<ClientQuotas> {
    let part = |part: &describe::EntityData| {
        let kind = QuotaKind::ALL.into_iter().find(|kind| kind.name() == part.entity_type.as_str());
        let name = part.entity_name.as_ref().map(|name| QuotaName::Of(name.as_str().to_owned()));
        Some((kind?, name.unwrap_or(QuotaName::Default)))
    };
    let value = |value: &describe::ValueData| (value.key.as_str().to_owned(), value.value);
    Some(ClientQuotas {
        entity: answer.entity.iter().map(part).collect::<Option<_>>()?,
        values: answer.values.iter().map(value).collect(),
    })
}
