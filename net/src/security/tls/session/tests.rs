//! A session talks to plain rustls, which checks its records and its key updates.

use std::io::{Read, Write};

use aws_lc_rs::signature::Ed25519KeyPair;
use millrace_engine::io::buf::{Pool, Slice, copied_bytes};
use rustls::{
    ClientConnection, Connection, DigitallySignedStruct, ServerConnection, SignatureScheme,
    SupportedCipherSuite,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{
        CryptoProvider,
        aws_lc_rs::{cipher_suite::*, default_provider},
    },
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime},
    sign::{CertifiedKey, SingleCertAndKey},
};

use super::*;

type Verdict<T> = std::result::Result<T, Error>;

#[derive(Debug)]
struct AnyCertificate;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Verdict<ServerCertVerified> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Verdict<HandshakeSignatureValid> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Verdict<HandshakeSignatureValid> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }
}

struct Pair {
    ours: Session,
    theirs: Connection,
    pool: Pool,
}

impl Pair {
    /// The server sends session tickets, as Kafka does.
    fn new(suite: SupportedCipherSuite, is_server: bool) -> Self {
        let provider =
            Arc::new(CryptoProvider { cipher_suites: vec![suite], ..default_provider() });
        let key = Ed25519KeyPair::from_seed_unchecked(&[1; 32]).expect("a key");
        let key = PrivateKeyDer::Pkcs8(key.to_pkcs8v1().expect("encodes").as_ref().to_vec().into());
        let key = provider.key_provider.load_private_key(key).expect("loads");
        let key = SingleCertAndKey::from(CertifiedKey::new(vec![vec![1].into()], key));
        let server = ServerConfig::builder_with_provider(provider.clone());
        let server = server.with_protocol_versions(&[suite.version()]).expect("supported");
        let server = Arc::new(server.with_no_client_auth().with_cert_resolver(Arc::new(key)));
        let client = ClientConfig::builder_with_provider(provider);
        let client = client.with_protocol_versions(&[suite.version()]).expect("supported");
        let client = client.dangerous().with_custom_certificate_verifier(Arc::new(AnyCertificate));
        let client = Arc::new(client.with_no_client_auth());
        let name = server_name("host").expect("a name");
        let (ours, theirs) = match is_server {
            true => (Session::accept(server), ClientConnection::new(client, name).map(Into::into)),
            false => {
                (Session::connect(client, "host"), ServerConnection::new(server).map(Into::into))
            }
        };
        let mut theirs: Connection = theirs.expect("starts");
        theirs.set_buffer_limit(None);
        Self { ours: ours.expect("starts"), theirs, pool: Pool::new(8 << 20) }
    }

    /// Returns the data that arrives with the handshake.
    fn handshake(&mut self, piece_bytes: usize) -> Vec<u8> {
        let mut plain = Vec::new();
        for _ in 0..3 {
            self.flush().expect("valid");
            plain.extend(self.receive(piece_bytes));
        }
        plain
    }

    fn flush(&mut self) -> Verdict<Vec<u8>> {
        let wire = self.ours.take_pending();
        self.deliver(&wire)
    }

    fn deliver(&mut self, mut wire: &[u8]) -> Verdict<Vec<u8>> {
        let mut plain = Vec::new();
        while !wire.is_empty() {
            self.theirs.read_tls(&mut wire).expect("fits");
            self.theirs.process_new_packets()?;
            let _would_block = self.theirs.reader().read_to_end(&mut plain);
        }
        Ok(plain)
    }

    fn encrypt(&mut self, plain: &Chain) -> Vec<u8> {
        let out = ChainBuilder::new(&self.pool, 64 << 10);
        self.ours.encrypt(plain, out).expect("encrypts").to_vec()
    }

    fn receive(&mut self, piece_bytes: usize) -> Vec<u8> {
        let (mut wire, mut plain) = (Vec::new(), Vec::new());
        while self.theirs.wants_write() {
            self.theirs.write_tls(&mut wire).expect("a vector");
        }
        for piece in wire.chunks(piece_bytes) {
            let mut out = ChainBuilder::new(&self.pool, 64 << 10);
            self.ours.decrypt(piece, &mut out).expect("valid");
            plain.extend(out.finish().to_vec());
        }
        plain
    }
}

#[test]
fn data_and_key_updates_pass_both_ways_in_pieces_of_any_size() {
    let tls12 = TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256;
    let text = (0..=250).collect::<Vec<u8>>().repeat(800);
    let suites =
        [TLS13_AES_128_GCM_SHA256, TLS13_AES_256_GCM_SHA384, TLS13_CHACHA20_POLY1305_SHA256, tls12];
    for (suite, is_server) in suites.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        for (bytes, piece_bytes) in [(300, 1), (300, 7), (40_000, 5_001), (text.len(), 64 << 10)] {
            let (mut pair, text, mut chain) =
                (Pair::new(suite, is_server), &text[..bytes], Chain::new());
            text.chunks(piece_bytes).for_each(|piece| chain.push(Slice::copy_of(piece)));
            pair.theirs.writer().write_all(text).expect("queued");
            assert!(pair.handshake(piece_bytes) == text, "{suite:?}");
            for _ in 0..3 {
                assert_eq!(pair.theirs.refresh_traffic_keys().is_ok(), suite != tls12);
                pair.theirs.writer().write_all(text).expect("queued");
                assert!(pair.receive(piece_bytes) == text, "{suite:?}");
                let wire = pair.encrypt(&chain);
                assert!(wire.len() > encrypted_bytes(bytes), "the update is answered");
                assert!(pair.deliver(&wire).expect("valid") == text, "{suite:?}");
            }
        }
    }
}

#[test]
fn whole_records_are_not_copied_into_buffers() {
    let mut pair = Pair::new(TLS13_AES_256_GCM_SHA384, true);
    pair.handshake(usize::MAX);
    let text = Slice::copy_of(&vec![7; 200_000]);
    let before = copied_bytes();
    let wire = pair.encrypt(&text.clone().into());
    assert!(pair.deliver(&wire).expect("valid") == *text);
    pair.theirs.writer().write_all(&text[..60_000]).expect("queued");
    assert!(pair.receive(usize::MAX) == text[..60_000]);
    assert_eq!(copied_bytes(), before);
}

#[test]
fn an_invalid_record_ends_the_session_with_an_alert() {
    let mut pair = Pair::new(TLS13_AES_256_GCM_SHA384, true);
    pair.handshake(usize::MAX);
    let error = pair.ours.receive_all(&[&[23, 3, 3, 0, 20][..], &[0; 20]].concat());
    assert!(error.is_err());
    assert_eq!(pair.flush(), Err(Error::AlertReceived(rustls::AlertDescription::BadRecordMac)));
    assert_eq!(pair.ours.receive_all(&[23]), error);
    assert!(pair.ours.send(&[IoSlice::new(b"a")], |_| ()).is_err());
}
