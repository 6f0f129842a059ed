//! `millrace configs alter`.

use std::path::PathBuf;

use clap::Args;
use millrace_engine::{
    config::{Property, Scope, ignored_change},
    text::hide_if_secret,
};
use millrace_net::client::admin::{Admin, AlterOp, MirrorSupport, Resource};

use super::{
    credentials,
    entity::{Entity, Subject},
    owner::Owner,
    quotas,
};
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    output::Output,
    settings,
};

/// Change settings or reset them to their defaults
#[derive(Debug, Args)]
pub(crate) struct Alter {
    #[command(flatten)]
    administration: Administration,
    #[command(flatten)]
    entity: Entity,
    #[command(flatten)]
    changes: Changes,
}

/// What is to change.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct Changes {
    /// Comma-separated settings to set; put a value that contains commas in square brackets
    #[arg(long, value_name = "NAME=VALUE,NAME=[A,B]")]
    add_config: Option<String>,
    /// Properties file of settings to set
    #[arg(long, value_name = "FILE", conflicts_with = "add_config")]
    add_config_file: Option<PathBuf>,
    /// Comma-separated names of settings to reset
    #[arg(long, value_name = "NAME,NAME", value_delimiter = ',')]
    delete_config: Vec<String>,
}

impl Alter {
    pub(super) fn run(self) -> Outcome {
        let subject = self.entity.subject()?;
        let changes = self.changes.read()?;
        let mut admin = self.administration.connect()?;
        let done = match subject {
            Subject::One(owner) => {
                refuse_unknown(&mut admin, &owner, &self.changes.delete_config)?;
                owner.alter(&mut admin, &changes)?;
                warn_if_ignored(&mut admin, &owner, &changes);
                match owner {
                    Owner::Resource(Resource::AllBrokers) => {
                        "default config for brokers in the cluster".to_owned()
                    }
                    owner => format!("config for {owner}"),
                }
            }
            Subject::Quotas(wanted) if changes.iter().any(credentials::is_one) => {
                credentials::alter(&mut admin, &wanted, &changes)?
            }
            Subject::Quotas(wanted) => quotas::alter(&mut admin, &wanted, &changes)?,
            Subject::All(_) => {
                return Err(Failure::line("--entity-type needs --entity-name or --entity-default"));
            }
        };
        let mut output = Output::new();
        output.escaped_line(&format!("Completed updating {done}."))?;
        output.flush()
    }
}

impl Changes {
    fn read(&self) -> Outcome<Vec<AlterOp>> {
        let mut changes = match &self.add_config {
            Some(list) => additions(list)?,
            None => Vec::new(),
        };
        if let Some(path) = &self.add_config_file {
            let (_, properties) = settings::properties("--add-config-file", path)?;
            let set = |it: Property| AlterOp::Set(it.name, it.value.trim().to_owned());
            changes.extend(properties.into_iter().map(set));
        }
        changes.extend(self.delete_config.iter().cloned().map(AlterOp::Delete));
        Ok(changes)
    }
}

/// Names the new values that Millrace ignores. Kafka's protocol has no field for a warning.
fn warn_if_ignored(admin: &mut Admin, owner: &Owner, changes: &[AlterOp]) {
    let scope = match owner {
        Owner::Resource(Resource::Topic(_)) => Scope::Topic,
        Owner::Resource(Resource::Broker(_) | Resource::AllBrokers) => Scope::Broker,
        Owner::Resource(Resource::Group(_)) => Scope::Group,
        Owner::Resource(Resource::BrokerLogger(_)) | Owner::Subscription(_) => return,
    };
    let warning = |change: &AlterOp| match change {
        AlterOp::Set(name, _) => ignored_change(scope, name),
        _ => None,
    };
    let warnings: Vec<_> = changes.iter().filter_map(warning).collect();
    // Only Millrace has this feature. Another broker may well obey the settings.
    if !warnings.is_empty() && admin.mirror_support().is_ok_and(|it| it != MirrorSupport::None) {
        warnings.iter().for_each(|it| millrace_engine::notice!("millrace: {it}"));
    }
}

/// Brokers take the deletion of any name; one that is not set is a slip of the pen, which Kafka's
/// tool refuses too.
fn refuse_unknown(admin: &mut Admin, owner: &Owner, names: &[String]) -> Outcome {
    if names.is_empty() {
        return Ok(());
    }
    let entries = owner.describe(admin)?;
    let is_set = |name: &String| entries.iter().any(|it| it.name == *name && owner.has_set(it));
    match names.iter().find(|name| !is_set(name)) {
        None => Ok(()),
        Some(name) => Err(Failure::line(format!(
            "--delete-config: `{name}` is not set on {owner}; run `millrace configs describe` to \
             see what is set"
        ))),
    }
}

/// Reads `a=1,b=[x,y],c=`.
fn additions(list: &str) -> Outcome<Vec<AlterOp>> {
    let shown = hide_if_secret(list);
    let wrong = || Failure::line(format!("--add-config {shown}: expected name=value,name=[a,b]"));
    let (mut changes, mut rest) = (Vec::new(), list);
    while !rest.is_empty() {
        let (name, behind) = rest.split_once('=').ok_or_else(wrong)?;
        let (value, next) = match behind.strip_prefix('[') {
            Some(grouped) => {
                let (value, next) = grouped.split_once(']').ok_or_else(wrong)?;
                let is_end = next.is_empty() || next.starts_with(',');
                (value, is_end.then(|| next.trim_start_matches(',')).ok_or_else(wrong)?)
            }
            None => behind.split_once(',').unwrap_or((behind, "")),
        };
        let name = name.trim();
        if name.is_empty() || name.contains(',') {
            return Err(wrong());
        }
        changes.push(AlterOp::Set(name.to_owned(), value.to_owned()));
        rest = next;
    }
    if changes.is_empty() { Err(wrong()) } else { Ok(changes) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_with_commas_stand_in_brackets() {
        let set = |name: &str, value: &str| AlterOp::Set(name.to_owned(), value.to_owned());
        assert_eq!(
            additions("a=1,cleanup.policy=[compact,delete],b=,c=x=y").expect("four"),
            [set("a", "1"), set("cleanup.policy", "compact,delete"), set("b", ""), set("c", "x=y")]
        );
        for wrong in ["", "a", "a,b=1", "=1", "a=[1", "a=[1]2"] {
            assert!(additions(wrong).is_err(), "{wrong}");
        }
    }
}
