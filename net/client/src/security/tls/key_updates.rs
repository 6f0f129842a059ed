//! Lets a peer repeat its key update of TLS 1.3, as Java does.
//!
//! Once Java has read its limit of bytes under one key, it queues a KeyUpdate for each further
//! record that it reads, until it sees the answer. A large fetch response can cause hundreds.
//! rustls ends a connection at the 33rd in a row, and has no setting for that, but it counts again
//! from each record of application data. So a session hands rustls an empty record of its own now
//! and then, and the decrypter leaves that record out of the sequence. rustls's own ciphers still
//! authenticate every byte that the peer has sent.

use std::{cell::Cell, sync::LazyLock};

use rustls::{
    CipherSuiteCommon, Connection, ConnectionTrafficSecrets, Error, ProtocolVersion,
    SupportedCipherSuite, Tls13CipherSuite,
    crypto::{
        aws_lc_rs::DEFAULT_CIPHER_SUITES,
        cipher::{
            AeadKey, InboundOpaqueMessage, InboundPlainMessage, Iv, MessageDecrypter,
            MessageEncrypter, Tls13AeadAlgorithm, UnsupportedOperationError,
        },
    },
};

/// Full records under one key stay below Java's default limit of 2^37 bytes.
const RECORDS_PER_KEY_MAX: u64 = 8_000_000;

/// After this many records in a row without data, rustls's count is reset.
const REPEATS_PER_RESET: u64 = 16;

/// A peer that is not reset within this many is sending only key updates and empty records.
const REPEATS_MAX: u64 = 64;

/// A record of application data with a length of zero.
const EMPTY_RECORD: [u8; 5] = [23, 3, 3, 0, 0];

thread_local! {
    /// Set only while rustls reads our own empty record, so no peer can send one.
    static IS_OWN_RECORD: Cell<bool> = const { Cell::new(false) };
}

/// rustls's default cipher suites, for sessions that use [`KeyUpdates`].
pub(super) static CIPHER_SUITES: LazyLock<Vec<SupportedCipherSuite>> =
    LazyLock::new(|| DEFAULT_CIPHER_SUITES.iter().map(adapt).collect());

fn adapt(suite: &SupportedCipherSuite) -> SupportedCipherSuite {
    let Some(Tls13CipherSuite { common, hkdf_provider, aead_alg, .. }) = suite.tls13() else {
        return *suite;
    };
    let confidentiality_limit = common.confidentiality_limit.min(RECORDS_PER_KEY_MAX);
    SupportedCipherSuite::Tls13(Box::leak(Box::new(Tls13CipherSuite {
        common: CipherSuiteCommon { confidentiality_limit, ..*common },
        hkdf_provider: *hkdf_provider,
        aead_alg: Box::leak(Box::new(Algorithm(*aead_alg))),
        quic: None,
    })))
}

/// Counts the records of one session. Each that was sent allows the peer one more key update, which
/// bounds the work that a peer can cause without sending data.
#[derive(Default)]
pub(super) struct KeyUpdates {
    allowed: u64,
    in_a_row: u64,
}

impl KeyUpdates {
    pub(super) fn note_sent(&mut self, records: usize) {
        self.allowed = self.allowed.saturating_add(records as u64);
    }

    /// Call it when `connection` has read a whole record, and nothing of the next.
    pub(super) fn note_received(
        &mut self,
        connection: &mut Connection,
        has_data: bool,
    ) -> Result<(), Error> {
        self.in_a_row = if has_data { 0 } else { self.in_a_row + 1 };
        if self.in_a_row > REPEATS_MAX {
            return Err(Error::General("too many records without data".into()));
        }
        if self.in_a_row < REPEATS_PER_RESET
            || self.allowed < self.in_a_row
            || connection.protocol_version() != Some(ProtocolVersion::TLSv1_3)
        {
            return Ok(());
        }
        self.allowed -= std::mem::take(&mut self.in_a_row);
        connection.read_tls(&mut &EMPTY_RECORD[..]).map_err(|it| Error::General(it.to_string()))?;
        IS_OWN_RECORD.set(true);
        let processed = connection.process_new_packets();
        IS_OWN_RECORD.set(false);
        processed.map(drop)
    }
}

/// A cipher of rustls, with its decrypters wrapped.
struct Algorithm(&'static dyn Tls13AeadAlgorithm);

impl Tls13AeadAlgorithm for Algorithm {
    fn encrypter(&self, key: AeadKey, iv: Iv) -> Box<dyn MessageEncrypter> {
        self.0.encrypter(key, iv)
    }

    fn decrypter(&self, key: AeadKey, iv: Iv) -> Box<dyn MessageDecrypter> {
        Box::new(Decrypter { inner: self.0.decrypter(key, iv), own_records: 0 })
    }

    fn key_len(&self) -> usize {
        self.0.key_len()
    }

    fn extract_keys(
        &self,
        key: AeadKey,
        iv: Iv,
    ) -> Result<ConnectionTrafficSecrets, UnsupportedOperationError> {
        self.0.extract_keys(key, iv)
    }
}

struct Decrypter {
    inner: Box<dyn MessageDecrypter>,
    /// The sequence numbers of this key that our own records have taken.
    own_records: u64,
}

impl MessageDecrypter for Decrypter {
    fn decrypt<'a>(
        &mut self,
        record: InboundOpaqueMessage<'a>,
        sequence: u64,
    ) -> Result<InboundPlainMessage<'a>, Error> {
        if record.payload.is_empty() && IS_OWN_RECORD.take() {
            self.own_records += 1;
            return Ok(record.into_plain_message());
        }
        self.inner.decrypt(record, sequence - self.own_records)
    }
}
