//! The SCRAM users of the metadata, and the decoys that hide which names exist.

pub use millrace_client::security::scram::*;
use millrace_engine::meta::{CredentialChange, DECOY_USER, Image};

const KAFKAS_SALT: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyz";

/// The user's stored credential, or a decoy that no password matches.
///
/// A decoy is derived from the cluster's secret, and has the iterations and the kind of salt of its
/// first user. So all nodes always send the same salt for an unknown name, as for a known one.
pub(crate) fn stored_or_decoy(
    image: &Image,
    user: &str,
    mechanism: ScramMechanism,
) -> Option<ScramCredential> {
    let (model, key) = match image.scram_decoy(mechanism) {
        Some(decoy) => (decoy, &decoy.server_key),
        None => (first_credential(image, mechanism)?, &*PROCESS_SECRET),
    };
    let message = format!("decoy,{user}");
    let block = |at: u64| sign(mechanism, key, &[&at.to_be_bytes(), message.as_bytes()].concat());
    // Kafka's tools make a salt of digits and lower-case letters.
    let is_text = model.salt.iter().all(|byte| KAFKAS_SALT.contains(byte));
    let shaped =
        |byte| if is_text { KAFKAS_SALT[usize::from(byte) % KAFKAS_SALT.len()] } else { byte };
    let salt: Vec<u8> = (0..).flat_map(block).take(model.salt.len()).map(shaped).collect();
    let decoy = credential(mechanism, &new_salt(), &salt, model.iterations);
    Some(image.scram_credential(user, mechanism).cloned().unwrap_or(decoy))
}

fn first_credential(image: &Image, mechanism: ScramMechanism) -> Option<&ScramCredential> {
    image.scram_credentials().find(|it| it.1 == mechanism).map(|it| it.2)
}

/// A new decoy secret for each mechanism that lacks one, if it has a user or gets one by `changes`.
pub(crate) fn missing_decoys(image: &Image, changes: &[CredentialChange]) -> Vec<CredentialChange> {
    let missing = ScramMechanism::ALL.into_iter().filter(|it| image.scram_decoy(*it).is_none());
    let decoys = missing.filter_map(|mechanism| {
        let mut new = changes.iter().filter(|it| it.mechanism == mechanism);
        let model = first_credential(image, mechanism)
            .or_else(|| new.find_map(|it| it.credential.as_ref()))?;
        let credential =
            ScramCredential { stored_key: Vec::new(), server_key: new_salt(), ..model.clone() };
        Some(CredentialChange { user: DECOY_USER.into(), mechanism, credential: Some(credential) })
    });
    decoys.collect()
}

/// The stored credential that a session has logged in with.
#[derive(Clone, Copy)]
pub(crate) struct UsedCredential {
    mechanism: ScramMechanism,
    generation: u64,
}

impl UsedCredential {
    /// `image` is the one that the login was checked against. `None` if it lacks the user.
    pub(crate) fn of(image: &Image, user: &str, mechanism: ScramMechanism) -> Option<Self> {
        Some(Self { mechanism, generation: image.scram_generation(user, mechanism)? })
    }

    /// Whether it has been deleted since, even if it exists again.
    pub(crate) fn is_deleted(self, image: &Image, user: &str) -> bool {
        image.scram_generation(user, self.mechanism) != Some(self.generation)
    }
}
