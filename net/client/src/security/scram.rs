//! The keys of SCRAM (RFC 5802), from the primitives of aws-lc-rs. As in Kafka, a password is its
//! UTF-8 bytes without SASLprep.

use std::{num::NonZeroU32, sync::LazyLock};

use aws_lc_rs::{constant_time::verify_slices_are_equal, digest, hmac, pbkdf2};
pub use millrace_base::scram::{ScramCredential, ScramMechanism};
use zeroize::Zeroizing;

/// The default number of iterations, and the fewest that Kafka allows.
pub const ITERATIONS_MIN: u32 = 4_096;
/// The most that Kafka allows.
pub const ITERATIONS_MAX: u32 = 16_384;

pub(super) const SALT_BYTES: usize = 24;

/// Stands in for the cluster's decoy secret until that is stored.
pub static PROCESS_SECRET: LazyLock<Vec<u8>> = LazyLock::new(new_salt);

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
pub fn new_credential(mechanism: ScramMechanism, password: &str) -> ScramCredential {
    let salt = new_salt();
    let salted = Zeroizing::new(salted_password(mechanism, password, &salt, ITERATIONS_MIN));
    credential(mechanism, &salted, &salt, ITERATIONS_MIN)
}

pub(super) fn client_key(mechanism: ScramMechanism, salted_password: &[u8]) -> Zeroizing<Vec<u8>> {
    sign(mechanism, salted_password, b"Client Key").into()
}

pub fn sign(mechanism: ScramMechanism, key: &[u8], message: &[u8]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(algorithms(mechanism).0, key), message).as_ref().to_vec()
}

pub fn hash(mechanism: ScramMechanism, bytes: &[u8]) -> Vec<u8> {
    digest::digest(algorithms(mechanism).0.digest_algorithm(), bytes).as_ref().to_vec()
}

/// Compares in constant time.
pub fn are_equal(one: &[u8], other: &[u8]) -> bool {
    verify_slices_are_equal(one, other).is_ok()
}
