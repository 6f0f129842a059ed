//! The four messages of SCRAM (RFC 5802), without channel binding.

use base64::{Engine, prelude::BASE64_STANDARD};
use zeroize::Zeroizing;

use super::{
    Identity, Lookup, MALFORMED, OTHER_AUTHORIZATION_ID, Rejection, WRONG_PASSWORD, split_header,
    unescape,
};
use crate::limits::SCRAM_MESSAGE_BYTES_MAX;
use crate::security::{
    Result,
    scram::{self, ITERATIONS_MAX, ITERATIONS_MIN, ScramCredential, ScramMechanism},
};

/// Only letters and digits, because some clients split attributes carelessly.
pub fn new_nonce() -> String {
    scram::new_salt().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A server that has sent its first message.
pub struct Challenge {
    mechanism: ScramMechanism,
    user: String,
    header: String,
    client_nonce: String,
    nonce: String,
    transcript: String,
}

impl Challenge {
    /// Takes the client's first message, and returns the server's too.
    pub fn new(
        mechanism: ScramMechanism,
        message: &str,
        server_nonce: &str,
        lookup: Lookup<'_>,
    ) -> Result<(Self, String), Rejection> {
        let parts = split_header(message).filter(|_| message.len() <= SCRAM_MESSAGE_BYTES_MAX);
        let (acting_as, bare) = parts.ok_or(MALFORMED)?;
        let [user, client_nonce] = attributes(bare, ["n=", "r="]).ok_or(MALFORMED)?;
        let user = unescape(user).ok_or(MALFORMED)?;
        if acting_as.is_some_and(|name| name != user) {
            return Err(Rejection::of(&user, OTHER_AUTHORIZATION_ID));
        }
        if bare.split(',').any(|it| it.eq_ignore_ascii_case("tokenauth=true")) {
            return Err("Delegation tokens are not supported".into());
        }
        let credential = credential_or_decoy(mechanism, &user, lookup);
        let nonce = format!("{client_nonce}{server_nonce}");
        let salt = BASE64_STANDARD.encode(&credential.salt);
        let response = format!("r={nonce},s={salt},i={}", credential.iterations);
        let header = message[..message.len() - bare.len()].to_owned();
        let (client_nonce, transcript) = (client_nonce.to_owned(), format!("{bare},{response}"));
        Ok((Self { mechanism, user, header, client_nonce, nonce, transcript }, response))
    }

    /// Takes the client's proof, and returns the server's.
    pub fn verify(
        self,
        message: &str,
        lookup: Lookup<'_>,
    ) -> Result<(Identity, String), Rejection> {
        let Self { mechanism, user, .. } = self;
        // The user may have been deleted since the first message.
        let credential = credential_or_decoy(mechanism, &user, lookup);
        let (signed, proof) = message.rsplit_once(",p=").ok_or(MALFORMED)?;
        let [header, nonce] = attributes(signed, ["c=", "r="]).ok_or(MALFORMED)?;
        let proof = BASE64_STANDARD.decode(proof).map_err(|_| MALFORMED)?;
        // Old versions of librdkafka put their own nonce in front once more.
        let prefix = nonce.strip_suffix(&self.nonce);
        // franz-go leaves its authorization ID out here. That ID can only be the user.
        let has_header = header == BASE64_STANDARD.encode(&self.header)
            || header == "biws" && self.header.len() > "n,a=,".len();
        if !has_header || !prefix.is_some_and(|it| it.is_empty() || it == self.client_nonce) {
            return Err(Rejection::of(&user, "The nonce or the header has changed"));
        }
        let transcript = format!("{},{signed}", self.transcript);
        let signature = scram::sign(mechanism, &credential.stored_key, transcript.as_bytes());
        let stored_key = scram::hash(mechanism, &xor(&proof, &signature));
        if proof.len() != signature.len() || !scram::are_equal(&stored_key, &credential.stored_key)
        {
            return Err(Rejection::of(&user, WRONG_PASSWORD));
        }
        Ok((
            Identity { user, lifetime_ms: None },
            server_proof(mechanism, &credential, &transcript),
        ))
    }
}

/// An unknown user gets a stable salt and fails at the proof, like a user with a wrong password.
fn credential_or_decoy(
    mechanism: ScramMechanism,
    user: &str,
    lookup: Lookup<'_>,
) -> ScramCredential {
    let salt = scram::sign(mechanism, &scram::PROCESS_SECRET, user.as_bytes());
    let salt = &salt[..scram::SALT_BYTES];
    let decoy = scram::credential(mechanism, &scram::new_salt(), salt, ITERATIONS_MIN);
    lookup(user, mechanism).unwrap_or(decoy)
}

/// Whether `password` matches one of the user's credentials. It takes milliseconds.
pub fn has_password(user: &str, password: &str, lookup: Lookup<'_>) -> bool {
    [ScramMechanism::Sha256, ScramMechanism::Sha512].into_iter().any(|mechanism| {
        let stored = credential_or_decoy(mechanism, user, lookup);
        let salted = scram::salted_password(mechanism, password, &stored.salt, stored.iterations);
        let key = scram::hash(mechanism, &scram::client_key(mechanism, &salted));
        scram::are_equal(&key, &stored.stored_key)
    })
}

/// The client's first message, without its header.
pub(super) fn client_first(user: &str, nonce: &str) -> String {
    format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"))
}

/// The client's proof, and the response that proves that the server has the credential.
pub fn client_final(
    mechanism: ScramMechanism,
    password: &str,
    client_first: &str,
    server_first: &str,
) -> Result<(String, String)> {
    let [_, own_nonce] = attributes(client_first, ["n=", "r="]).ok_or(MALFORMED)?;
    let [nonce, salt, count] = attributes(server_first, ["r=", "s=", "i="]).ok_or(MALFORMED)?;
    let salt = BASE64_STANDARD.decode(salt).map_err(|_| MALFORMED)?;
    let count = count.parse().ok().filter(|it| (ITERATIONS_MIN..=ITERATIONS_MAX).contains(it));
    let iterations = count.ok_or("the server asks for too few or too many SCRAM iterations")?;
    if nonce.strip_prefix(own_nonce).is_none_or(str::is_empty) {
        return Err("the server's SCRAM nonce does not extend the client's".into());
    }
    let salted = Zeroizing::new(scram::salted_password(mechanism, password, &salt, iterations));
    let credential = scram::credential(mechanism, &salted, &salt, iterations);
    let signed = format!("c=biws,r={nonce}");
    let transcript = format!("{client_first},{server_first},{signed}");
    let signature = scram::sign(mechanism, &credential.stored_key, transcript.as_bytes());
    let proof = BASE64_STANDARD.encode(xor(&scram::client_key(mechanism, &salted), &signature));
    Ok((format!("{signed},p={proof}"), server_proof(mechanism, &credential, &transcript)))
}

fn server_proof(mechanism: ScramMechanism, stored: &ScramCredential, transcript: &str) -> String {
    let signature = scram::sign(mechanism, &stored.server_key, transcript.as_bytes());
    format!("v={}", BASE64_STANDARD.encode(signature))
}

/// The values of the first attributes, which must have these names and must not be empty.
fn attributes<'a, const N: usize>(message: &'a str, names: [&str; N]) -> Option<[&'a str; N]> {
    let values = message.split(',').zip(names).map(|(part, name)| part.strip_prefix(name));
    let values: Option<Vec<_>> = values.map(|value| value.filter(|it| !it.is_empty())).collect();
    values?.try_into().ok()
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(a, b)| a ^ b).collect()
}
