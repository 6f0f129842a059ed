//! The keys of SCRAM (RFC 5802), from the primitives of aws-lc-rs. As in Kafka, a password is its
//! UTF-8 bytes without SASLprep.

use std::{num::NonZeroU32, sync::LazyLock};

use aws_lc_rs::{constant_time::verify_slices_are_equal, digest, hmac, pbkdf2};
use millrace_engine::meta::{CredentialChange, DECOY_USER, Image};
pub use millrace_engine::meta::{ScramCredential, ScramMechanism};
use zeroize::Zeroizing;

/// The default number of iterations, and the fewest that Kafka allows.
pub const ITERATIONS_MIN: u32 = 4_096;
/// The most that Kafka allows.
pub const ITERATIONS_MAX: u32 = 16_384;

pub(super) const SALT_BYTES: usize = 24;

const KAFKAS_SALT: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyz";

/// Stands in for the cluster's decoy secret until that is stored.
pub(super) static PROCESS_SECRET: LazyLock<Vec<u8>> = LazyLock::new(new_salt);

fn algorithms(mechanism: ScramMechanism) -> (hmac::Algorithm, pbkdf2::Algorithm) {
    match mechanism {
        ScramMechanism::Sha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
        ScramMechanism::Sha512 => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
    }
}

/// Random bytes for a salt or a nonce.
#[must_use]
pub fn new_salt() -> Vec<u8> {
    let mut salt = vec![0; SALT_BYTES];
    aws_lc_rs::rand::fill(&mut salt).expect("the kernel has random numbers");
    salt
}

/// PBKDF2 of the password. It takes milliseconds, so it is not for a shard's thread.
#[must_use]
pub fn salted_password(
    mechanism: ScramMechanism,
    password: &str,
    salt: &[u8],
    iterations: u32,
) -> Vec<u8> {
    let (hmac, pbkdf2) = algorithms(mechanism);
    let mut salted = vec![0; hmac.digest_algorithm().output_len()];
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    pbkdf2::derive(pbkdf2, iterations, salt, password.as_bytes(), &mut salted);
    salted
}

/// What a server stores for a salted password.
#[must_use]
pub fn credential(
    mechanism: ScramMechanism,
    salted_password: &[u8],
    salt: &[u8],
    iterations: u32,
) -> ScramCredential {
    ScramCredential {
        salt: salt.to_vec(),
        stored_key: hash(mechanism, &client_key(mechanism, salted_password)),
        server_key: sign(mechanism, salted_password, b"Server Key"),
        iterations,
    }
}

/// A credential with a new salt. It takes milliseconds.
pub(super) fn new_credential(mechanism: ScramMechanism, password: &str) -> ScramCredential {
    let salt = new_salt();
    let salted = Zeroizing::new(salted_password(mechanism, password, &salt, ITERATIONS_MIN));
    credential(mechanism, &salted, &salt, ITERATIONS_MIN)
}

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

pub(super) fn client_key(mechanism: ScramMechanism, salted_password: &[u8]) -> Zeroizing<Vec<u8>> {
    sign(mechanism, salted_password, b"Client Key").into()
}

pub(super) fn sign(mechanism: ScramMechanism, key: &[u8], message: &[u8]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(algorithms(mechanism).0, key), message).as_ref().to_vec()
}

pub(super) fn hash(mechanism: ScramMechanism, bytes: &[u8]) -> Vec<u8> {
    digest::digest(algorithms(mechanism).0.digest_algorithm(), bytes).as_ref().to_vec()
}

/// Compares in constant time.
pub(super) fn are_equal(one: &[u8], other: &[u8]) -> bool {
    verify_slices_are_equal(one, other).is_ok()
}
