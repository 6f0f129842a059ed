//! `millrace schemas`: the subjects of any registry with Confluent's API.

mod address;
mod config;
mod context;
mod files;
mod for_bench;
mod import;
mod records;
mod registry;
mod rules;
mod submit;
pub(crate) mod worker;

use clap::{Args, Subcommand};
use millrace_net::client::registry::escape;
use serde_json::{Value, json};

use self::{
    address::Address,
    context::context_named,
    registry::{id_path, items, setting_path, text_of, type_of, version_path},
};
pub(crate) use self::{
    address::{connect, named_in},
    for_bench::{BenchSchemas, WorkerRegistries},
    records::{Decoder, Encoder},
    registry::{Named, Registry},
};
use crate::{
    failure::{Failure, Outcome},
    json::printable,
    output::Output,
    table::Table,
};

/// The actions on schemas.
#[derive(Debug, Subcommand)]
pub(crate) enum Schemas {
    /// List the subjects with their latest versions, or all versions of one subject
    List(List),
    /// Print a schema
    Get(Get),
    /// Register a schema as the next version of a subject
    Register(submit::Submit),
    /// Test whether a schema could be registered, and fail if not
    Check(submit::Submit),
    /// Delete a subject or one of its versions; records can still be read by their IDs
    Delete(Delete),
    /// Show or change the compatibility level, the mode and other settings
    Config(config::Config),
    Import(import::Import),
}

/// Which versions to list.
#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    address: Address,
    /// List all versions of this subject, or the subjects of a context such as :.staging:
    subject: Option<String>,
    /// Include what is soft-deleted
    #[arg(long)]
    deleted: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Which schema to print.
#[derive(Debug, Args)]
pub(crate) struct Get {
    #[command(flatten)]
    address: Address,
    /// Subject, with the version unless it is the latest
    #[arg(value_name = "SUBJECT[:VERSION]", required_unless_present = "id", conflicts_with = "id")]
    subject: Option<Named>,
    /// The ID that records have
    #[arg(long)]
    id: Option<u32>,
    /// The context of that ID, such as .staging
    #[arg(long, value_name = "NAME", requires = "id", conflicts_with = "subject")]
    context: Option<String>,
    /// Print JSON, which also has the ID, the type and the references
    #[arg(long)]
    json: bool,
}

/// What to delete.
#[derive(Debug, Args)]
pub(crate) struct Delete {
    #[command(flatten)]
    address: Address,
    /// Subject, with a version to delete only that
    #[arg(value_name = "SUBJECT[:VERSION]")]
    subject: Named,
    /// Delete for good what has been deleted before; records with these schemas become unreadable
    #[arg(long)]
    permanent: bool,
}

impl Schemas {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        match self {
            Self::List(action) => action.run(),
            Self::Get(action) => action.run(),
            Self::Register(action) => action.register(),
            Self::Check(action) => action.check(),
            Self::Delete(action) => action.run(),
            Self::Config(action) => action.run(),
            Self::Import(action) => action.run(),
        }
    }
}

impl List {
    fn run(&self) -> Outcome {
        let (mut registry, query) = (self.address.connect()?, format!("?deleted={}", self.deleted));
        let subject = self.subject.as_deref().filter(|it| context::context_of(it) != *it);
        let lists_subjects = subject.is_none();
        let paths: Vec<_> = match subject {
            Some(subject) => {
                let numbers =
                    registry.get(&format!("/subjects/{}/versions{query}", escape(subject)))?;
                items(&numbers)
                    .iter()
                    .filter_map(Value::as_i64)
                    .map(|it| version_path(subject, it))
                    .collect()
            }
            None => {
                let prefix = self.subject.iter().map(|it| format!("&subjectPrefix={}", escape(it)));
                let prefix = String::from_iter(prefix);
                let subjects = registry.get(&format!("/subjects{query}{prefix}"))?;
                items(&subjects)
                    .iter()
                    .filter_map(Value::as_str)
                    .map(|it| version_path(it, "latest"))
                    .collect()
            }
        };
        let mut columns = vec![("SUBJECT", 0), ("VERSION", 0), ("ID", 0), ("TYPE", 0)];
        columns.extend(self.deleted.then_some(("DELETED", 0)));
        let mut table = Table::new(&columns);
        let mut rows = Vec::new();
        for path in paths {
            // It may have been deleted meanwhile.
            let Some(it) = registry.find(&format!("{path}{query}"))? else { continue };
            let (subject, version, id, kind) =
                (text_of(&it, "subject"), &it["version"], &it["id"], type_of(&it));
            // An alias leads to a subject that has its own row.
            if lists_subjects && path != version_path(subject, "latest") {
                continue;
            }
            // Not every registry marks a deleted version, but each hides it.
            let is_deleted =
                self.deleted && registry.find(&version_path(subject, version))?.is_none();
            let mut cells =
                vec![subject.to_owned(), version.to_string(), id.to_string(), kind.to_owned()];
            cells.extend(self.deleted.then(|| is_deleted.to_string()));
            table.row(cells);
            rows.push(json!({
                "subject": subject, "version": version, "id": id, "type": kind,
                "deleted": is_deleted
            }));
        }
        if self.json {
            return print_json(&rows.into());
        }
        table.print_alone()
    }
}

impl Get {
    fn run(&self) -> Outcome {
        let context = self.context.as_deref().map(context_named).unwrap_or_default();
        let by_id = || id_path(self.id.unwrap_or_default(), &context);
        let found =
            self.address.connect()?.get(&self.subject.as_ref().map_or_else(by_id, Named::path))?;
        if self.json {
            return print_json(&found);
        }
        let mut output = Output::new();
        for line in text_of(&found, "schema").lines() {
            output.line(&line.split('\t').map(printable).collect::<Vec<_>>().join("\t"))?;
        }
        output.flush()
    }
}

impl Delete {
    fn run(&self) -> Outcome {
        let Named { subject, version } = &self.subject;
        let mut registry = self.address.connect()?;
        let config = registry.probe(&setting_path("config", subject))?.unwrap_or_default();
        if let Some(other) = config["alias"].as_str().filter(|it| !it.is_empty()) {
            return Err(Failure::line(format!(
                "{subject} is an alias of {other:?}; nothing was deleted; name that subject, or \
                 remove the alias with `millrace schemas config {subject} --set alias=null`"
            )));
        }
        let path = if let Some(version) = version {
            let typed = format!("{subject}:{version}");
            let same = format!("/subjects/{}/versions?deleted=true", escape(&typed));
            if matches!(registry.ask("GET", &same, &Value::Null)?, Ok(Value::Array(_))) {
                return Err(Failure::line(format!(
                    "{typed} is also the name of a subject; add a colon at the end to delete that \
                     subject, or write the version as a number with a leading 0"
                )));
            }
            // A retry with `latest` would delete a second version.
            match version.as_str() {
                "latest" => {
                    let latest = format!("{}?deleted={}", self.subject.path(), self.permanent);
                    version_path(subject, &registry.get(&latest)?["version"])
                }
                _ => self.subject.path(),
            }
        } else {
            format!("/subjects/{}", escape(subject))
        };
        let target = format!("{path}?permanent={}", self.permanent);
        let deleted = registry.call("DELETE", &target, &Value::Null)?;
        let what = match items(&deleted) {
            [] => format!("version {deleted}"),
            all => format!(
                "the versions {}",
                Vec::from_iter(all.iter().map(Value::to_string)).join(", ")
            ),
        };
        print_line(&format!(
            "Deleted {what} of {subject}{}.",
            if self.permanent { " permanently" } else { "" }
        ))
    }
}

fn print_json(json: &Value) -> Outcome {
    print_line(&printable(&json.to_string()))
}

fn print_line(line: &str) -> Outcome {
    let mut output = Output::new();
    output.escaped_line(line)?;
    output.flush()
}
