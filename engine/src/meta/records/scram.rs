//! Changes of SCRAM credentials, and their encoding.

pub use millrace_base::scram::{ScramCredential, ScramMechanism};

use super::decoder::{Decoder, put_bytes, put_text};
use crate::limits::{SCRAM_FIELD_BYTES_MAX, SCRAM_USER_BYTES_MAX};

/// The name under which the metadata keeps the secret for the salts of unknown users. It is stored
/// as a credential, which every release reads, but no password matches its empty stored key.
pub const DECOY_USER: &str = "<millrace-decoy>";

/// Sets or deletes a user's credential for one mechanism.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CredentialChange {
    /// The user's name, without `User:`.
    pub user: String,
    /// The mechanism.
    pub mechanism: ScramMechanism,
    /// The new credential; `None` deletes it.
    pub credential: Option<ScramCredential>,
}

impl CredentialChange {
    /// Checks that it can be stored.
    ///
    /// # Errors
    /// A sentence for the client.
    pub fn check(&self) -> Result<(), String> {
        if !(1..=SCRAM_USER_BYTES_MAX).contains(&self.user.len()) {
            return Err(format!("A user name must have 1 to {SCRAM_USER_BYTES_MAX} bytes."));
        }
        let Some(credential) = &self.credential else { return Ok(()) };
        if !ScramCredential::ITERATIONS.contains(&credential.iterations) {
            let (least, most) = ScramCredential::ITERATIONS.into_inner();
            return Err(format!("The number of iterations must be from {least} to {most}."));
        }
        if credential.fields().iter().any(|field| field.len() > SCRAM_FIELD_BYTES_MAX) {
            return Err(format!("A salt or key has at most {SCRAM_FIELD_BYTES_MAX} bytes."));
        }
        Ok(())
    }

    pub(in crate::meta) fn held_bytes(&self) -> usize {
        let fields = self.credential.iter().flat_map(ScramCredential::fields);
        size_of::<Self>() + self.user.len() + fields.map(<[u8]>::len).sum::<usize>()
    }

    pub(super) fn put(&self, out: &mut Vec<u8>) {
        assert!(self.check().is_ok(), "a record that cannot be read back would stop startup");
        put_text(out, &self.user);
        out.push(self.mechanism.code().cast_unsigned());
        out.extend(self.credential.as_ref().map_or(0, |it| it.iterations).to_le_bytes());
        self.credential.iter().flat_map(ScramCredential::fields).for_each(|it| put_bytes(out, it));
    }

    pub(super) fn take(rest: &mut Decoder<'_>) -> Result<Self, String> {
        let user = rest.text(SCRAM_USER_BYTES_MAX)?;
        let mechanism = rest.code("SCRAM mechanism", ScramMechanism::from_code)?;
        let mut change = Self { user, mechanism, credential: None };
        let iterations = rest.u32()?;
        if iterations > 0 {
            let mut field = || rest.bytes(SCRAM_FIELD_BYTES_MAX);
            let (salt, stored_key, server_key) = (field()?, field()?, field()?);
            change.credential = Some(ScramCredential { salt, stored_key, server_key, iterations });
        }
        change.check().map(|()| change)
    }
}
