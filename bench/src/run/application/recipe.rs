//! What each process needs beside the scenario to make a load's records and to read their replies.
//!
//! A worker gets the texts of the runner's files and the registries' addresses, but no login.

use std::{
    hash::{BuildHasher, RandomState},
    sync::Arc,
};

use millrace_client::error::{ClientError, Result};
use serde::{Deserialize, Serialize};

use crate::{
    scenario::Scenario,
    templates::{Files, Identity, Registries, RegistryUrls, Schemas, Templates},
};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Recipe {
    /// That of the load's identity.
    secret: u64,
    /// Whether another load may follow, which must not meet the backlog of this one.
    pub(super) has_successor: bool,
    files: Files,
    registries: RegistryUrls,
    /// A worker makes its own from the fields above.
    #[serde(skip)]
    templates: Option<Arc<Templates>>,
    #[serde(skip)]
    pub(super) schemas: Option<Arc<dyn Schemas>>,
}

impl Recipe {
    /// With an identity that no other load has.
    pub(crate) fn new(
        templates: Arc<Templates>,
        schemas: Option<Arc<dyn Schemas>>,
        has_successor: bool,
    ) -> Self {
        Self {
            secret: RandomState::new().hash_one(0),
            has_successor,
            files: templates.files().clone(),
            registries: schemas.as_ref().map(|it| it.urls()).unwrap_or_default(),
            templates: Some(templates),
            schemas,
        }
    }

    /// Makes a worker's templates, which reads none of its files.
    pub(crate) fn load(&mut self, load: &Scenario, registries: &dyn Registries) -> Result<()> {
        let schemas = registries.open(&self.registries).map_err(ClientError::invalid)?;
        let templates = Templates::of_files(load, Some(&*schemas), self.files.clone())?;
        self.templates = Some(Arc::new(templates));
        self.schemas = Some(schemas);
        Ok(())
    }

    pub(super) fn identity(&self) -> Identity {
        Identity::new(self.secret)
    }

    pub(super) fn templates(&self) -> Result<Arc<Templates>> {
        self.templates.clone().ok_or_else(|| ClientError::invalid("the templates are not loaded"))
    }
}
