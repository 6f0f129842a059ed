//! The job that changes the quotas of a user, a client ID or an address.

use std::collections::BTreeMap;

use millrace_engine::{
    acl::Operation,
    quota::{Entity, Key},
};
use serde::Deserialize;
use serde_json::json;

use super::{Command, Item, Job, Plan, Report, User};
use crate::client::{
    admin::{QuotaEntity, QuotaKind, QuotaName},
    error::{ClientError, Result},
};

/// Each part of an entity, with the command's option for it.
const KINDS: [(QuotaKind, &str); 3] =
    [(QuotaKind::User, "user"), (QuotaKind::ClientId, "client"), (QuotaKind::Ip, "ip")];

/// Such as `{"entity": {"user": "alice", "client-id": null}, "quotas": {"request_percentage": 5}}`.
/// A null is the default entity, or removes a quota.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Quotas {
    entity: BTreeMap<String, Option<String>>,
    quotas: BTreeMap<String, Option<f64>>,
}

impl Quotas {
    fn parts(&self) -> impl Iterator<Item = (QuotaKind, &'static str, Option<&String>)> {
        let part = |(kind, option): (QuotaKind, &'static str)| {
            Some((kind, option, self.entity.get(kind.name())?.as_ref()))
        };
        KINDS.into_iter().filter_map(part)
    }

    fn check(&self) -> std::result::Result<(), String> {
        Entity::parse(self.entity.iter().map(|(kind, name)| (&**kind, name.as_deref())))?;
        self.quotas.iter().try_for_each(|(name, value)| {
            let key = Key::of_name(name);
            let key = key.filter(|it| it.is_of_addresses() == self.entity.contains_key("ip"));
            let key = key.ok_or_else(|| format!("There is no quota {name} for these clients."))?;
            value.map_or(Ok(()), |it| key.check(it))
        })
    }
}

impl Job for Quotas {
    type Work = (QuotaEntity, Vec<(String, Option<f64>)>);

    fn commands(&self) -> Vec<Command> {
        let mut command = Command::new("configs alter");
        for (_, option, name) in self.parts() {
            command = match name {
                Some(name) => command.option(option, name),
                None => command.flag(&format!("{option}-defaults")),
            };
        }
        let mut added = Vec::new();
        for (name, value) in &self.quotas {
            match value {
                Some(value) => added.push(format!("{name}={value}")),
                None => command = command.option("delete-config", name),
            }
        }
        vec![if added.is_empty() { command } else { command.option("add-config", added.join(",")) }]
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, Self::Work)> {
        self.check().map_err(ClientError::invalid)?;
        let named = |name: Option<&String>| name.cloned().map_or(QuotaName::Default, QuotaName::Of);
        let entity = Vec::from_iter(self.parts().map(|(kind, _, name)| (kind, named(name))));
        let wanted = Vec::from_iter(entity.iter().map(|it| (it.0, Some(it.1.clone()))));
        let found = user.admin.describe_quotas(&wanted)?;
        let old = BTreeMap::from_iter(found.into_iter().flat_map(|it| it.values));
        let mut changed = self.quotas.clone();
        changed.retain(|name, value| old.get(name) != value.as_ref());
        let words = self.parts().map(|(kind, _, name)| match name {
            Some(name) => format!("the {} {name}", kind.name()),
            None => format!("each {} without its own", kind.name()),
        });
        let title = format!("Change the quotas of {}", Vec::from_iter(words).join(", with "));
        let item = |(name, value): (&String, &Option<f64>)| {
            Item::new(name, old.get(name).map(f64::to_string), value.map(|it| it.to_string()))
        };
        let undo = BTreeMap::from_iter(changed.keys().map(|name| (name, old.get(name))));
        let plan = Plan {
            items: changed.iter().map(item).collect(),
            undo: Some(("quotas", json!({ "entity": self.entity, "quotas": undo }))),
            ..Plan::on_cluster(Operation::AlterConfigs, title)
        };
        Ok((plan, (entity, changed.into_iter().collect())))
    }

    fn apply(&self, (entity, changes): Self::Work, user: &mut User) -> Result<Report> {
        user.admin.alter_quotas(&entity, &changes).map(|()| Report::default())
    }
}
