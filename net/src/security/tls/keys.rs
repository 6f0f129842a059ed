//! The traffic keys of TLS 1.3 (RFC 8446, sections 5.3, 7.2 and 7.3).

use std::{fmt, mem, sync::Mutex};

use aws_lc_rs::{
    aead::{self, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    hkdf,
};
use rustls::{ConnectionTrafficSecrets, Error, KeyLog};
use zeroize::Zeroizing;

use crate::security::lock;

/// A key encrypts this many records before it is replaced. AES-GCM allows 2^24.5.
const RECORDS_PER_KEY: u64 = 1 << 23;

const LABELS: [&str; 2] = ["CLIENT_TRAFFIC_SECRET_0", "SERVER_TRAFFIC_SECRET_0"];

type Secret = Zeroizing<Vec<u8>>;

/// Receives the traffic secrets of one handshake, which key updates need. It logs nothing.
#[derive(Default)]
pub(super) struct Secrets(Mutex<[Secret; 2]>);

impl Secrets {
    /// The client's secret and the server's.
    pub(super) fn take(&self) -> [Secret; 2] {
        mem::take(&mut lock(&self.0))
    }
}

impl KeyLog for Secrets {
    fn log(&self, label: &str, _client_random: &[u8], secret: &[u8]) {
        if let Some(side) = LABELS.iter().position(|known| *known == label) {
            lock(&self.0)[side] = secret.to_vec().into();
        }
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Secrets")
    }
}

/// The key of one direction, with the number of its next record.
pub(super) struct TrafficKey {
    secret: Secret,
    hash: hkdf::Algorithm,
    key: LessSafeKey,
    iv: [u8; NONCE_LEN],
    sequence: u64,
}

impl TrafficKey {
    /// Continues where rustls has stopped. Fails unless `secret` is that of its current key,
    /// because a sequence number of another key could repeat a nonce.
    pub(super) fn resume(
        secret: Secret,
        (sequence, current): (u64, ConnectionTrafficSecrets),
    ) -> Result<Self, Error> {
        use ConnectionTrafficSecrets::{Aes128Gcm, Aes256Gcm, Chacha20Poly1305};
        let (cipher, hash, iv) = match current {
            Aes128Gcm { iv, .. } => (&aead::AES_128_GCM, hkdf::HKDF_SHA256, iv),
            Aes256Gcm { iv, .. } => (&aead::AES_256_GCM, hkdf::HKDF_SHA384, iv),
            Chacha20Poly1305 { iv, .. } => (&aead::CHACHA20_POLY1305, hkdf::HKDF_SHA256, iv),
            _ => return Err(Error::General("unknown cipher".into())),
        };
        let derived = Self::derive(secret, cipher, hash)?;
        if derived.iv != iv.as_ref() {
            return Err(Error::General("a key was updated during the handshake".into()));
        }
        Ok(Self { sequence, ..derived })
    }

    fn derive(
        secret: Secret,
        cipher: &'static aead::Algorithm,
        hash: hkdf::Algorithm,
    ) -> Result<Self, Error> {
        let key = expand_label(hash, &secret, b"tls13 key", cipher.key_len())?;
        let key = LessSafeKey::new(UnboundKey::new(cipher, &key).or(Err(Error::EncryptError))?);
        let mut iv = [0; NONCE_LEN];
        iv.copy_from_slice(&expand_label(hash, &secret, b"tls13 iv", NONCE_LEN)?);
        Ok(Self { secret, hash, key, iv, sequence: 0 })
    }

    /// Changes to the key that follows a KeyUpdate message.
    pub(super) fn update(&mut self) -> Result<(), Error> {
        let next = expand_label(self.hash, &self.secret, b"tls13 traffic upd", self.secret.len())?;
        *self = Self::derive(next, self.key.algorithm(), self.hash)?;
        Ok(())
    }

    pub(super) fn needs_update(&self) -> bool {
        self.sequence >= RECORDS_PER_KEY
    }

    /// The key and the nonce of the next record. No pair is returned twice.
    pub(super) fn next_record(&mut self) -> Result<(&LessSafeKey, Nonce), Error> {
        let mut nonce = self.iv;
        for (byte, count) in nonce.iter_mut().rev().zip(self.sequence.to_le_bytes()) {
            *byte ^= count;
        }
        self.sequence = self.sequence.checked_add(1).ok_or(Error::EncryptError)?;
        Ok((&self.key, Nonce::assume_unique_for_key(nonce)))
    }
}

/// HKDF-Expand-Label with an empty context.
fn expand_label(
    hash: hkdf::Algorithm,
    secret: &[u8],
    label: &[u8],
    bytes: usize,
) -> Result<Secret, Error> {
    struct Length(usize);
    impl hkdf::KeyType for Length {
        fn len(&self) -> usize {
            self.0
        }
    }
    let short = |length| u8::try_from(length).expect("keys and labels are short");
    let info: [&[u8]; 3] = [&[0, short(bytes), short(label.len())], label, &[0]];
    let mut output = Secret::new(vec![0; bytes]);
    let source = hkdf::Prk::new_less_safe(hash, secret);
    let filled = source.expand(&info, Length(bytes)).and_then(|it| it.fill(&mut output));
    filled.or(Err(Error::EncryptError))?;
    Ok(output)
}

#[cfg(test)]
impl TrafficKey {
    /// A fixed key that needs an update after `records`.
    pub(super) fn lasting(records: u64) -> Self {
        let key = Self::derive(vec![7; 32].into(), &aead::AES_128_GCM, hkdf::HKDF_SHA256);
        Self { sequence: RECORDS_PER_KEY - records, ..key.expect("a key") }
    }
}
