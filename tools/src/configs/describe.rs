//! `millrace configs describe`: the lines of `kafka-configs.sh --describe`.

use clap::Args;
use millrace_net::client::admin::{Admin, ConfigEntry, Resource};

use super::{
    credentials,
    entity::{Entity, Kind, Subject},
    owner::Owner,
    quotas,
};
use crate::{
    bootstrap::Administration, failure::Outcome, gaps::Gaps, json::Json, online, output::Output,
};

/// Print dynamic settings, or all settings with --all
#[derive(Debug, Args)]
pub(crate) struct Describe {
    #[command(flatten)]
    administration: Administration,
    #[command(flatten)]
    entity: Entity,
    /// Include settings that have their default value
    #[arg(long)]
    all: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Describe {
    pub(super) fn run(self) -> Outcome {
        let subject = self.entity.subject()?;
        let mut admin = self.administration.connect()?;
        let mut gaps = Gaps::default();
        let owners = match subject {
            Subject::One(owner) => vec![owner],
            Subject::All(Kind::ClientMetrics) => {
                admin.list_client_metrics()?.into_iter().map(Owner::Subscription).collect()
            }
            Subject::All(kind) => {
                resources(&mut admin, kind, &mut gaps)?.into_iter().map(Owner::Resource).collect()
            }
            Subject::Quotas(wanted) => {
                quotas::describe(&mut admin, &wanted, self.json)?;
                return if self.json { Ok(()) } else { credentials::describe(&mut admin, &wanted) };
            }
        };
        gaps.finish(self.print(&mut admin, owners))
    }

    fn print(&self, admin: &mut Admin, owners: Vec<Owner>) -> Outcome {
        let (mut output, mut rows) = (Output::new(), Vec::new());
        for owner in owners {
            let mut entries = owner.describe(admin)?;
            entries.retain(|entry| self.all || owner.has_set(entry));
            if self.json {
                rows.extend(entries.iter().map(|entry| object(&owner, entry)));
                continue;
            }
            output.escaped_line(&self.heading(&owner))?;
            entries.iter().try_for_each(|entry| output.escaped_line(&line(entry)))?;
        }
        if self.json {
            output.line(&Json::List(rows).to_string())?;
        }
        output.flush()
    }

    fn heading(&self, owner: &Owner) -> String {
        let which = if self.all { "All" } else { "Dynamic" };
        match owner {
            Owner::Resource(Resource::AllBrokers) => {
                "Default configs for brokers in the cluster are:".to_owned()
            }
            owner => format!("{which} configs for {owner} are:"),
        }
    }
}

/// All that there are of a kind.
fn resources(admin: &mut Admin, kind: Kind, gaps: &mut Gaps) -> Outcome<Vec<Resource>> {
    Ok(match kind {
        Kind::Groups => {
            let groups = gaps.listed("groups", admin.list_available_groups()?).into_iter();
            groups.map(|group| Resource::Group(group.group_id)).collect()
        }
        Kind::Brokers => {
            let brokers = online::brokers(admin, gaps)?.into_iter();
            brokers.map(|it| Resource::Broker(it.node_id)).chain([Resource::AllBrokers]).collect()
        }
        Kind::BrokerLoggers => {
            let brokers = online::brokers(admin, gaps)?.into_iter();
            brokers.map(|it| Resource::BrokerLogger(it.node_id)).collect()
        }
        _ => admin.metadata(None)?.topics.into_keys().map(Resource::Topic).collect(),
    })
}

/// As `kafka-configs.sh` prints it.
fn line(entry: &ConfigEntry) -> String {
    let value = |value: &Option<String>| value.clone().unwrap_or_else(|| "null".to_owned());
    let synonyms: Vec<String> = entry
        .synonyms
        .iter()
        .map(|it| format!("{}:{}={}", it.source.name(), it.name, value(&it.value)))
        .collect();
    format!(
        "  {}={} sensitive={} synonyms={{{}}}",
        entry.name,
        value(&entry.value),
        entry.sensitive,
        synonyms.join(", ")
    )
}

fn object(owner: &Owner, entry: &ConfigEntry) -> Json {
    Json::Object(vec![
        ("of", owner.to_string().as_str().into()),
        ("name", entry.name.as_str().into()),
        ("value", entry.value.as_deref().into()),
        ("source", entry.source.name().into()),
        ("read_only", entry.read_only.into()),
        ("sensitive", entry.sensitive.into()),
    ])
}
