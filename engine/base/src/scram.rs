//! The hash functions and the stored credentials of SCRAM (RFC 5802).

use std::{fmt, ops::RangeInclusive};

/// The hash function of a SCRAM credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ScramMechanism {
    /// SCRAM-SHA-256.
    Sha256 = 1,
    /// SCRAM-SHA-512.
    Sha512 = 2,
}

impl ScramMechanism {
    /// Both mechanisms.
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// Its number in the protocol and in the metadata log.
    #[must_use]
    pub const fn code(self) -> i8 {
        self as i8
    }

    /// The mechanism with this number.
    #[must_use]
    pub fn from_code(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.code() == code)
    }

    /// Its SASL name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }
}

/// What a broker needs to verify a password. `Debug` shows only the iterations.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    /// The salt of the password.
    pub salt: Vec<u8>,
    /// Verifies the client's proof.
    pub stored_key: Vec<u8>,
    /// Signs the broker's response.
    pub server_key: Vec<u8>,
    /// The iterations of PBKDF2.
    pub iterations: u32,
}

impl ScramCredential {
    /// The iterations that Kafka accepts.
    pub const ITERATIONS: RangeInclusive<u32> = 4096..=16384;

    /// The salt, the stored key and the server key.
    #[must_use]
    pub fn fields(&self) -> [&[u8]; 3] {
        [&self.salt, &self.stored_key, &self.server_key]
    }
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "ScramCredential({} iterations)", self.iterations)
    }
}
