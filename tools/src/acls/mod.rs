//! `millrace acls`: what `kafka-acls.sh` does, with the same output.

mod flags;
mod shown;

use std::{collections::BTreeSet, io};

use clap::{Args, Subcommand};
use flags::{Resources, Rules};
use millrace_engine::acl::{Acl, Entry, Filter, PatternFilter};

use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    gaps::Gaps,
    json::Json,
    output::Output,
};

/// The actions on ACLs.
#[derive(Debug, Subcommand)]
pub(crate) enum Acls {
    /// List the ACLs of some resources, or all
    #[command(visible_alias = "--list")]
    List(List),
    /// Allow or deny operations on resources
    #[command(visible_alias = "--add")]
    Add(Change),
    /// Remove ACLs; without a principal, all ACLs of the resources
    #[command(visible_alias = "--remove")]
    Remove(Change),
}

/// Which ACLs to list.
#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    administration: Administration,
    #[command(flatten)]
    resources: Resources,
    /// List only the ACLs of this principal; may be repeated
    #[arg(long, value_name = "User:NAME", value_parser = flags::principal)]
    principal: Vec<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// Has no effect, as in Kafka
    #[arg(long = "force", hide = true)]
    _force: bool,
}

/// Which ACLs to add or remove.
#[derive(Debug, Args)]
pub(crate) struct Change {
    #[command(flatten)]
    administration: Administration,
    #[command(flatten)]
    resources: Resources,
    #[command(flatten)]
    rules: Rules,
    /// Remove without asking
    #[arg(long)]
    force: bool,
}

impl Acls {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        match self {
            Self::List(action) => action.run(),
            Self::Add(action) => action.add(),
            Self::Remove(action) => action.remove(),
        }
    }
}

impl List {
    fn run(&self) -> Outcome {
        let mut filters: Vec<Filter> = self.resources.all().iter().map(|it| it.filter()).collect();
        if filters.is_empty() {
            filters.push(Filter::default());
        }
        let (mut admin, mut acls) = (self.administration.connect()?, BTreeSet::new());
        for filter in &filters {
            acls.extend(admin.describe_acls(filter)?);
        }
        let is_of = |acl: &Acl, principal: &str| *acl.entry.principal == *principal;
        if !self.principal.is_empty() {
            acls.retain(|acl| self.principal.iter().any(|it| is_of(acl, it)));
        }
        if self.json {
            return acls.iter().map(shown::object).collect::<Json>().print();
        }
        let mut output = Output::new();
        if self.principal.is_empty() {
            shown::listing(&mut output, acls.iter())?;
        }
        for principal in &self.principal {
            output.escaped_line(&format!("ACLs for principal `{principal}`"))?;
            shown::listing(&mut output, acls.iter().filter(|acl| is_of(acl, principal)))?;
        }
        output.flush()
    }
}

impl Change {
    fn add(&self) -> Outcome {
        let mut additions = Vec::new();
        for (resource, entries) in self.rules.on(&self.resources)? {
            let PatternFilter::Only(pattern) = resource.pattern else {
                return Err(Failure::line("--resource-pattern-type must be literal or prefixed"));
            };
            if entries.is_empty() {
                return Err(Failure::line("pass --allow-principal or --deny-principal"));
            }
            let acl =
                |entry| Acl { kind: resource.kind, pattern, name: resource.name.into(), entry };
            additions.push((resource, entries.into_iter().map(acl).collect::<Vec<_>>()));
        }
        let (mut admin, mut output) = (self.administration.connect()?, Output::new());
        // A reader that has gone must not stop the additions.
        let mut printed = Ok(());
        let mut print = |line: String| {
            if printed.is_ok() {
                printed = output.line(&line);
            }
        };
        for (resource, mut acls) in additions {
            let existing = admin.describe_acls(&resource.filter())?;
            for acl in acls.extract_if(.., |acl| existing.contains(acl)) {
                let entry = shown::entry(&acl.entry);
                print(format!("Acl (pattern={resource}, entry={entry}) already exists."));
            }
            if !acls.is_empty() {
                admin.create_acls(&acls)?;
                let entries = shown::entries(acls.iter().map(|acl| &acl.entry));
                print(format!("Adding ACLs for resource `{resource}`: \n {entries}"));
            }
        }
        printed.and_then(|()| output.flush())
    }

    fn remove(&self) -> Outcome {
        let removals = self.rules.on(&self.resources)?;
        let mut admin = self.administration.connect()?;
        let mut gaps = Gaps::default();
        for (resource, entries) in removals {
            let exactly = |entry: &Entry| Filter {
                principal: Some(entry.principal.to_string()),
                host: Some(entry.host.to_string()),
                operation: Some(entry.operation),
                permission: Some(entry.permission),
                ..resource.filter()
            };
            let (what, filters) = if entries.is_empty() {
                ("delete all ACLs for".to_owned(), vec![resource.filter()])
            } else {
                let what = format!("remove ACLs: \n {} from", shown::entries(entries.iter()));
                (what, entries.iter().map(exactly).collect())
            };
            let question = format!("Are you sure you want to {what} resource filter `{resource}`?");
            if !self.force && !confirm(&question)? {
                continue;
            }
            // A retry after a lost response finds nothing left, so the deletion alone cannot tell.
            let mut matched = Vec::new();
            for filter in &filters {
                matched.extend(admin.describe_acls(filter)?);
            }
            if admin.delete_acls(&filters)?.is_empty() && matched.is_empty() {
                gaps.add(resource, "no ACL matched; see `millrace acls list`");
            }
        }
        gaps.finish(Ok(()))
    }
}

fn confirm(question: &str) -> Outcome<bool> {
    let (mut output, mut answer) = (Output::new(), String::new());
    let asked = output.line(&format!("{question} (y/n)")).and_then(|()| output.flush());
    asked.map_err(|it| Failure::line(format!("{it}; pass --force to remove the ACLs")))?;
    match io::stdin().read_line(&mut answer) {
        Ok(1..) => Ok(["y", "yes"].iter().any(|yes| answer.trim().eq_ignore_ascii_case(yes))),
        _ => Err(Failure::line("no answer on standard input; pass --force to remove the ACLs")),
    }
}
