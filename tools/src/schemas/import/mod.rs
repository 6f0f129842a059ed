//! `millrace schemas import`: copies another registry through its API.
//!
//! It reads both registries, writes the difference, and reads the target again. So it can be
//! repeated, and it notices what a target has dropped in silence.

mod contents;
mod copy;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use clap::Args;
use millrace_engine::notice;
use serde_json::{Value, json};

use self::{
    contents::{Contents, Item, READWRITE, shown},
    copy::{Copier, has},
};
use super::{
    Registry,
    address::{Address, connect},
    context::context_of,
    print_line,
    registry::setting_path,
};
use crate::failure::{Failure, Outcome};

const IMPORT: &str = "IMPORT";

/// Copy another registry: its schemas with their IDs, its settings, and the keys of encrypted
/// fields
#[derive(Debug, Args)]
pub(crate) struct Import {
    #[command(flatten)]
    address: Address,
    /// URL of the registry to copy
    #[arg(long, value_name = "URL")]
    from: String,
    /// Properties file with basic.auth.user.info or schema.registry.ssl.truststore.location for
    /// that registry
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
    /// Import although the target has schemas, for example to copy what has been added since
    #[arg(long)]
    force: bool,
    /// End the import even if something could not be copied
    #[arg(long)]
    skip_unsupported: bool,
}

impl Import {
    pub(crate) fn run(self) -> Outcome {
        let mut target = self.address.connect()?;
        let mut from = connect(Some(&self.from), self.from_config.as_deref(), None, false)?;
        let mut source = Contents::read(&mut from, &BTreeSet::new())?;
        source.read_unsupported(&mut from)?;
        let known = Contents::read(&mut target, &source.scopes)?;
        let is_live = |place| !known.items.contains_key(&Item::Deletion(place));
        let is_resumed = known.modes.get("").is_some_and(|it| it == IMPORT);
        if !self.force && !is_resumed && known.versions().any(|it| is_live(it.0.clone())) {
            return Err(Failure::line(
                "the target has schemas already; nothing was changed; pass --force to add to them",
            ));
        }
        let summary = summary(&source, &known);
        let modes = final_modes(&source, &known);
        // A new schema could otherwise take an ID that is yet to be copied, or miss a rule.
        set_mode(&mut target, "", Some(IMPORT))?;
        notice!(
            "millrace: the target is in IMPORT mode, and takes no new schemas until this ends; if \
             it is interrupted, run it again"
        );
        self.copy(&source, known, &modes, &mut target).map_err(|failure| {
            Failure::line(format!(
                "{}; the target stays in IMPORT mode; run the import again",
                failure.to_string().trim_end_matches('.')
            ))
        })?;
        for context in source.uncertain.iter().map(|it| shown(it)) {
            notice!(
                "millrace: the source does not tell the highest ID of {context}, so the ID of a \
                 schema that was deleted permanently may be given out again"
            );
        }
        for (scope, mode) in &source.modes {
            if mode == IMPORT || mode != READWRITE && context_of(scope) == scope {
                print_line(&format!(
                    "The mode of {} is {mode}, as in the source. Change it with `millrace schemas \
                     config {scope}{}--mode READWRITE`.",
                    shown(scope),
                    if scope.is_empty() { "" } else { " " }
                ))?;
            }
        }
        print_line(&summary)
    }

    fn copy(
        &self,
        source: &Contents,
        known: Contents,
        modes: &BTreeMap<String, Option<String>>,
        target: &mut Registry,
    ) -> Outcome {
        let is_in_the_way = |it: &&String| context_of(it) == *it || known.modes.contains_key(*it);
        for scope in modes.keys().filter(is_in_the_way) {
            set_mode(target, scope, Some(IMPORT))?;
        }
        let mut left_out = Copier { source, known, target }.copy()?;
        let copied = Contents::read(target, &source.scopes)?;
        // The target has compared the texts, of which it may keep another spelling.
        for (item, _) in source.items.iter().filter(|it| !has(&copied, *it, &["ts", "schema"])) {
            let why = || "the target shows something else".to_owned();
            left_out.entry(item.clone()).or_insert_with(why);
        }
        let is_implied = |it: &Item| match it {
            Item::Guid(place) | Item::Deletion(place) => {
                left_out.contains_key(&Item::Version(place.clone()))
            }
            _ => false,
        };
        let listed = Vec::from_iter(left_out.iter().filter(|it| !is_implied(it.0)));
        listed.iter().try_for_each(|(item, why)| print_line(&format!("Left out {item}: {why}")))?;
        if !listed.is_empty() && !self.skip_unsupported {
            return Err(Failure::line(format!(
                "items that could not be copied: {}; remove the causes, or pass --skip-unsupported \
                 to do without them",
                listed.len()
            )));
        }
        // The mode of the whole registry comes last, because it tells that an import is unfinished.
        modes.iter().rev().try_for_each(|(scope, mode)| set_mode(target, scope, mode.as_deref()))
    }
}

/// What an import of `source` adds to a target that has `known`.
fn summary(source: &Contents, known: &Contents) -> String {
    let new = || source.items.keys().filter(|it| !known.items.contains_key(it));
    format!(
        "Imported {} versions. New in the target: {} versions, and {} keys of encrypted fields.",
        source.versions().count(),
        new().filter(|it| matches!(it, Item::Version(_))).count(),
        new().filter(|it| matches!(it, Item::Kek(_) | Item::Dek(..))).count(),
    )
}

/// The scopes whose mode changes, with the mode that each is left in. `None` inherits one.
fn final_modes(source: &Contents, known: &Contents) -> BTreeMap<String, Option<String>> {
    let mut modes = BTreeMap::new();
    modes.extend(source.versions().map(|it| (context_of(&it.0.0).to_owned(), None)));
    modes.insert(String::new(), Some(READWRITE.to_owned()));
    for (scope, mode) in known.modes.iter().filter(|it| source.scopes.contains(it.0)) {
        if mode != IMPORT || !scope.is_empty() {
            modes.insert(scope.clone(), (mode != IMPORT).then(|| mode.clone()));
        }
    }
    modes.extend(source.modes.iter().map(|(scope, mode)| (scope.clone(), Some(mode.clone()))));
    modes
}

fn set_mode(target: &mut Registry, scope: &str, mode: Option<&str>) -> Outcome {
    let path = setting_path("mode", scope);
    let result = match mode {
        // Without `force`, Confluent's registry erases what is soft-deleted.
        Some(mode) => target.ask("PUT", &format!("{path}?force=true"), &json!({ "mode": mode }))?,
        None => target.ask("DELETE", &path, &Value::Null)?,
    };
    match result {
        Err(refusal) if mode.is_some() || refusal.status != 404 => {
            Err(Failure::line(format!("cannot set the mode of {}: {refusal}", shown(scope))))
        }
        _ => Ok(()),
    }
}
