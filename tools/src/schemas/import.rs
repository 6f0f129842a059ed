//! `millrace schemas import`: copies another registry through its API, with all IDs and versions.

use std::{collections::BTreeMap, path::PathBuf};

use clap::Args;
use millrace_net::client::registry::escape;
use serde_json::{Value, json};

use super::{
    Registry,
    address::{Address, connect},
    print_line,
    registry::{items, text_of, version_path},
    unsupported_in,
};
use crate::failure::{Failure, Outcome};

/// Copy all schemas of another registry, with their IDs, versions and compatibility levels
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
    /// Leave out contexts, and copy schemas without their metadata and rules
    #[arg(long)]
    skip_unsupported: bool,
}

type Place = (String, i64);

/// All that the other registry has. Each version has the field `deleted`.
struct Contents {
    versions: BTreeMap<Place, Value>,
    /// The paths of `/config`, and their compatibility levels.
    levels: Vec<(String, Value)>,
    unsupported: Vec<String>,
}

impl Import {
    pub(crate) fn run(self) -> Outcome {
        let mut target = self.address.connect()?;
        let contents = Contents::read(&mut connect(
            Some(&self.from),
            self.from_config.as_deref(),
            None,
            false,
        )?)?;
        if let Some(first) = contents.unsupported.first().filter(|_| !self.skip_unsupported) {
            return Err(Failure::line(format!(
                "{} subjects or versions use what this registry lacks, such as {}; nothing was \
                 changed; pass --skip-unsupported to import without that",
                contents.unsupported.len(),
                first.escape_debug()
            )));
        }
        if let Err(refusal) = target.ask(
            "PUT",
            &format!("/mode?force={}", self.force),
            &json!({ "mode": "IMPORT" }),
        )? {
            let advice =
                if refusal.status == 422 && !self.force { " Here that is --force." } else { "" };
            return Err(Failure::line(format!("{refusal}{advice}")));
        }
        // A new schema could otherwise take an ID that is yet to be copied.
        contents.write(&mut target).map_err(|failure| {
            Failure::line(format!(
                "{failure}; the target stays in IMPORT mode; run the import again, or end it with \
                 `millrace schemas config --mode READWRITE`"
            ))
        })?;
        target.call("PUT", "/mode", &json!({ "mode": "READWRITE" }))?;
        contents.unsupported.iter().try_for_each(|it| print_line(&format!("Left out: {it}")))?;
        print_line(&format!("Imported {} versions.", contents.versions.len()))
    }
}

impl Contents {
    fn read(source: &mut Registry) -> Outcome<Self> {
        let (mut versions, mut unsupported) = (BTreeMap::new(), Vec::new());
        let mut paths = vec!["/config".to_owned()];
        for subject in
            items(&source.get("/subjects?deleted=true")?).iter().filter_map(Value::as_str)
        {
            if subject.starts_with(":.") {
                unsupported.extend(unsupported_in(subject, &Value::Null));
                continue;
            }
            let path = format!("/subjects/{}/versions", escape(subject));
            // In the other order, a version that is registered in between would count as deleted.
            let all = source.find(&format!("{path}?deleted=true"))?.unwrap_or_default();
            let live = source.find(&path)?.unwrap_or_default();
            for number in items(&all).iter().filter_map(Value::as_i64) {
                let mut version = source.get(&format!("{path}/{number}?deleted=true"))?;
                unsupported.extend(unsupported_in(subject, &version));
                let fields = ["schema", "schemaType", "references", "id"]
                    .map(|it| (it, version.get_mut(it).map(Value::take)));
                let mut version = Value::from_iter(fields);
                version["version"] = number.into();
                version["deleted"] = (!items(&live).contains(&number.into())).into();
                versions.insert((subject.to_owned(), number), version);
            }
            paths.push(format!("/config/{}", escape(subject)));
        }
        let mut levels = Vec::new();
        for path in paths {
            let config = source.find(&path)?.unwrap_or_default();
            levels.extend(
                config
                    .get("compatibilityLevel")
                    .filter(|it| it.is_string())
                    .map(|it| (path, it.clone())),
            );
        }
        Ok(Self { versions, levels, unsupported })
    }

    /// Each version comes after those that it refers to.
    fn in_order(&self) -> Vec<(&Place, &Value)> {
        let (mut left, mut ordered) = (BTreeMap::from_iter(&self.versions), Vec::new());
        while !left.is_empty() {
            let waits = |version: &Value| {
                let place = |it: &Value| {
                    (text_of(it, "subject").to_owned(), it["version"].as_i64().unwrap_or(0))
                };
                items(&version["references"]).iter().any(|it| left.contains_key(&place(it)))
            };
            let ready = Vec::from_iter(left.iter().filter(|it| !waits(it.1)).map(|it| *it.0));
            // The target refuses the first of a cycle.
            let ready = if ready.is_empty() { left.keys().copied().collect() } else { ready };
            ordered.extend(ready.into_iter().filter_map(|place| left.remove_entry(place)));
        }
        ordered
    }

    fn write(&self, target: &mut Registry) -> Outcome {
        let ordered = self.in_order();
        let about = |(subject, number): &Place, failure: Failure| {
            let reason = failure.to_string();
            Failure::line(format!(
                "version {number} of {subject:?}: {}",
                reason.trim_end_matches('.')
            ))
        };
        for (place, version) in &ordered {
            let path = format!("/subjects/{}/versions", escape(&place.0));
            target.call("POST", &path, version).map_err(|it| about(place, it))?;
        }
        for (place, _) in ordered.iter().rev().filter(|it| it.1["deleted"] == true) {
            match target.ask("DELETE", &version_path(&place.0, place.1), &Value::Null)? {
                // An earlier import has deleted it.
                Err(refusal) if refusal.status != 404 => return Err(about(place, refusal.into())),
                _ => {}
            }
        }
        for (path, level) in &self.levels {
            target.call("PUT", path, &json!({ "compatibility": level }))?;
        }
        Ok(())
    }
}
