//! What the console asks of the registry. The calls block, and work on any thread but its own.

use std::{
    collections::HashMap,
    sync::{Arc, mpsc},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use millrace_engine::acl::Operation::Describe;
use serde_json::{Value, json};
use tokio::{runtime::Handle, time};

use super::{
    caller::Caller,
    error::{Error, Result, SCHEMA_NOT_FOUND},
    jobs::{Document, Job, Task},
    meters::Meters,
    service::Service,
    store::{Store, Versions},
    subject::context_of,
};
use crate::{
    client::registry::{Frame, SchemaId},
    limits::{CONSOLE_CALL_TIMEOUT_MS, REGISTRY_TIMEOUT},
};

#[derive(Clone)]
pub(crate) struct Browser {
    service: Arc<Service>,
    runtime: Handle,
}

impl Browser {
    pub(super) fn new(service: Arc<Service>, runtime: Handle) -> Self {
        Self { service, runtime }
    }

    /// This one never blocks.
    pub(crate) fn meters(&self) -> &Meters {
        self.service.meters()
    }

    /// Runs `work` on the registry's thread.
    fn run<T: Send + 'static>(
        &self,
        limit: std::time::Duration,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        let (sender, receiver) = mpsc::sync_channel(1);
        self.runtime.spawn(async move { sender.send(time::timeout(limit, work).await).is_ok() });
        let result = receiver.recv().ok().and_then(std::result::Result::ok);
        result.unwrap_or_else(|| Err(Error::unavailable("The schema registry does not respond.")))
    }

    /// Reads what is new. Looking must not raise the cluster's protocol level, so this only polls.
    fn refresh(&self) {
        let service = self.service.clone();
        let limit = std::time::Duration::from_millis(CONSOLE_CALL_TIMEOUT_MS);
        let _what_is_known_is_shown = self.run(limit, async move {
            service.topic().poll().await;
            Ok(())
        });
    }

    fn view<T>(&self, look: impl FnOnce(&Store) -> T) -> T {
        self.service.topic().view(|view| look(view.store))
    }

    /// The subjects that `filter` accepts and that are not deleted, which `show` turns into rows.
    pub(crate) fn subjects(
        &self,
        caller: &Caller,
        filter: impl Fn(&str) -> bool,
        show: impl FnOnce(&[&str], &dyn Fn(&&str) -> Value) -> Value,
    ) -> Value {
        self.view(|store| {
            let is_shown = |(name, versions): &(&str, &Versions)| {
                filter(name) && versions.values().any(|it| !it.is_deleted) && caller.sees(name)
            };
            let names = Vec::from_iter(store.subjects().filter(is_shown).map(|it| it.0));
            show(&names, &|name| {
                let live = || store.versions(name).iter().filter(|it| !it.1.is_deleted);
                let (number, latest) = live().next_back().expect("the subject has a version");
                json!({
                    "name": name,
                    "versions": live().count(),
                    "latest": number,
                    "id": latest.id,
                    "type": latest.schema.kind(),
                    "level": super::api::level_of(store, name),
                })
            })
        })
    }

    /// One version of `subject`, or else the latest, and the numbers of the others.
    pub(crate) fn version(
        &self,
        caller: &Caller,
        subject: &str,
        wanted: Option<i32>,
    ) -> Result<Value> {
        let found = self.view(|store| {
            match wanted {
                Some(number) => caller.require_version(store, &(subject.to_owned(), number))?,
                None => caller.require(Describe, subject)?,
            }
            let all = store.versions(subject);
            let live = || all.iter().filter(|it| !it.1.is_deleted);
            let found = wanted.map_or_else(|| live().next_back(), |it| all.get_key_value(&it));
            let (number, version) = found.ok_or_else(|| Error::no_subject(subject))?;
            let others = live().filter(|_| caller.sees(subject)).map(|it| *it.0);
            Ok(json!({
                "subject": subject,
                "version": number,
                "versions": Vec::from_iter(others),
                "id": version.id,
                "isDeleted": version.is_deleted,
                "type": version.schema.kind(),
                "references": version.schema.references(),
                "text": version.schema.text(),
            }))
        });
        found.inspect_err(|error| caller.audit(error))
    }

    pub(crate) fn decoder(&self, caller: Caller) -> Decoder {
        Decoder { browser: self.clone(), caller, documents: HashMap::new(), is_fresh: false }
    }
}

/// Decodes the records of one request of the console, with the permissions of its user.
pub(crate) struct Decoder {
    browser: Browser,
    caller: Caller,
    documents: HashMap<(String, SchemaId), Result<(i32, Document)>>,
    is_fresh: bool,
}

impl Decoder {
    /// The ID of the record's schema, and the record as JSON. The error is a line for the user.
    /// `subject` says in which context the ID is.
    pub(crate) fn decode(
        &mut self,
        subject: &str,
        frame: &Frame<'_>,
    ) -> std::result::Result<(i32, String), String> {
        let (id, document) =
            self.document(subject, frame.id).map_err(|it| it.message().to_owned())?;
        let data = BASE64_STANDARD.encode(frame.data());
        let job = Job { data, ..Job::new(Task::Decode, &[&document]) };
        let service = self.browser.service.clone();
        let decoding = async move { service.worker().run(&job).await };
        let outcome = self.browser.run(REGISTRY_TIMEOUT, decoding);
        let outcome = outcome.map_err(|it| it.message().to_owned())?;
        match &outcome.error {
            Some(why) => Err(format!("Schema {id} cannot read it: {why}")),
            None => Ok((id, outcome.text.clone())),
        }
    }

    fn document(&mut self, subject: &str, wanted: SchemaId) -> Result<(i32, Document)> {
        let key = (subject.to_owned(), wanted);
        if let Some(known) = self.documents.get(&key) {
            return known.clone();
        }
        let mut found = self.resolve(subject, wanted);
        if found.is_err() && !std::mem::replace(&mut self.is_fresh, true) {
            self.browser.refresh();
            found = self.resolve(subject, wanted);
        }
        found.as_ref().err().into_iter().for_each(|error| self.caller.audit(error));
        self.documents.entry(key).or_insert(found).clone()
    }

    fn resolve(&self, subject: &str, wanted: SchemaId) -> Result<(i32, Document)> {
        self.browser.view(|store| {
            let found = match wanted {
                SchemaId::Number(id) => {
                    let subject = store.aliased(subject).unwrap_or_else(|| subject.to_owned());
                    let holder = store.holder_of(&subject, id)?.map_or(&*subject, |it| it.0);
                    store.registered(context_of(holder), id).map(|it| (id, it))
                }
                SchemaId::Guid(guid) => {
                    let mut ids = store.ids_of_guid(guid);
                    ids.sort_by_key(|it| self.caller.require_id(store, it.1, it.2).is_err());
                    ids.first().map(|it| (it.1, it.2))
                }
            };
            let unknown =
                || Error::new(SCHEMA_NOT_FOUND, format!("This node knows no schema {wanted}."));
            let (id, found) = found.ok_or_else(unknown)?;
            self.caller.require_id(store, id, found)?;
            Ok((id, Document::resolve(store, &found.places[0].0, &found.schema)?))
        })
    }
}
