//! The SCRAM credentials of an image.

use std::{collections::BTreeMap, sync::Arc};

use super::Image;
use crate::{
    meta::records::scram::{CredentialChange, DECOY_USER, ScramCredential, ScramMechanism},
    sorted::Sorted,
};

#[derive(Clone, Default)]
pub(super) struct Credentials {
    /// By mechanism and user, including [`DECOY_USER`].
    entries: BTreeMap<ScramMechanism, Sorted<Arc<str>, Entry>>,
    /// The version of the image at the last change.
    version: u64,
}

#[derive(Clone)]
struct Entry {
    credential: Arc<ScramCredential>,
    /// The version of the image at its creation.
    generation: u64,
}

impl Credentials {
    fn get(&self, user: &str, mechanism: ScramMechanism) -> Option<&Entry> {
        self.entries.get(&mechanism)?.get(user)
    }
}

impl Image {
    /// The credential of `user` for one mechanism.
    #[must_use]
    pub fn scram_credential(
        &self,
        user: &str,
        mechanism: ScramMechanism,
    ) -> Option<&ScramCredential> {
        self.stored_credential(user, mechanism).filter(|_| user != DECOY_USER)
    }

    /// All credentials with their users.
    pub fn scram_credentials(
        &self,
    ) -> impl Iterator<Item = (&str, ScramMechanism, &ScramCredential)> {
        self.stored_credentials().filter(|it| it.0 != DECOY_USER)
    }

    /// The entry of [`DECOY_USER`] for one mechanism.
    #[must_use]
    pub fn scram_decoy(&self, mechanism: ScramMechanism) -> Option<&ScramCredential> {
        self.stored_credential(DECOY_USER, mechanism)
    }

    /// A number that a credential keeps when its password changes, but not when it is deleted and
    /// created again. It has no meaning outside this process.
    #[must_use]
    pub fn scram_generation(&self, user: &str, mechanism: ScramMechanism) -> Option<u64> {
        Some(self.credentials.get(user, mechanism)?.generation)
    }

    /// A number that changes with any credential.
    #[must_use]
    pub fn scram_version(&self) -> u64 {
        self.credentials.version
    }

    pub(super) fn scram_count(&self) -> usize {
        let decoys = ScramMechanism::ALL.into_iter().filter_map(|it| self.scram_decoy(it));
        self.credentials.entries.values().map(Sorted::len).sum::<usize>() - decoys.count()
    }

    /// As [`Image::scram_credential`], but also for [`DECOY_USER`].
    pub(in crate::meta) fn stored_credential(
        &self,
        user: &str,
        mechanism: ScramMechanism,
    ) -> Option<&ScramCredential> {
        Some(&self.credentials.get(user, mechanism)?.credential)
    }

    /// As [`Image::scram_credentials`], but with [`DECOY_USER`].
    pub(super) fn stored_credentials(
        &self,
    ) -> impl Iterator<Item = (&str, ScramMechanism, &ScramCredential)> {
        self.credentials.entries.iter().flat_map(|(mechanism, users)| {
            users.iter().map(|(user, entry)| (&**user, *mechanism, &*entry.credential))
        })
    }

    pub(in crate::meta) fn set_credential(&mut self, change: &CredentialChange) {
        let generation = self.scram_generation(&change.user, change.mechanism);
        let generation = generation.unwrap_or(self.version);
        let credentials = Arc::make_mut(&mut self.credentials);
        credentials.version = self.version + 1;
        let users = credentials.entries.entry(change.mechanism).or_default();
        match change.credential.clone().map(Arc::new) {
            Some(credential) => {
                users.insert(Arc::from(&*change.user), Entry { credential, generation });
            }
            None => drop(users.remove(&*change.user)),
        }
    }

    /// Numbers the credentials of a snapshot that replaces `before`. A snapshot does not tell a new
    /// password from a new user of the same name, so only unchanged ones keep their generation.
    pub(super) fn inherit_scram_generations(&mut self, before: &Self) {
        let mut after = Credentials { version: self.version, ..Credentials::default() };
        for (mechanism, users) in &self.credentials.entries {
            let numbered = after.entries.entry(*mechanism).or_default();
            for (user, Entry { credential, .. }) in users.iter() {
                let old = before.credentials.get(user, *mechanism);
                let old = old.filter(|it| it.credential == *credential);
                let generation = old.map_or(self.version, |it| it.generation);
                numbered.insert(user.clone(), Entry { credential: credential.clone(), generation });
            }
        }
        self.credentials = Arc::new(after);
    }
}
