//! A session talks to a connection of rustls.

use std::io::Read;

use aws_lc_rs::signature::Ed25519KeyPair;
use millrace_base::io::buf::{Pool, Slice};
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

use super::{super::key_updates::CIPHER_SUITES, *};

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
        let suite =
            *CIPHER_SUITES.iter().find(|it| it.suite() == suite.suite()).expect("a default");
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

    fn their_bytes(&mut self) -> Vec<u8> {
        let mut wire = Vec::new();
        while self.theirs.wants_write() {
            self.theirs.write_tls(&mut wire).expect("a vector");
        }
        wire
    }

    fn receive(&mut self, piece_bytes: usize) -> Vec<u8> {
        let mut plain = Vec::new();
        for piece in self.their_bytes().chunks(piece_bytes) {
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
                let unanswered = bytes + bytes.div_ceil(CONTENT_BYTES_MAX) * (HEADER_BYTES + 17);
                assert!(wire.len() > unanswered, "the update is answered");
                assert!(pair.deliver(&wire).expect("valid") == text, "{suite:?}");
            }
        }
    }
}

/// Java sends a key update for each record that it reads until it has the answer.
#[test]
fn a_peer_may_update_its_key_once_for_each_record_that_it_was_sent() {
    for (is_server, piece_bytes) in [(true, 1), (true, 100), (false, usize::MAX)] {
        let mut pair = Pair::new(TLS13_AES_256_GCM_SHA384, is_server);
        pair.handshake(usize::MAX);
        let wire = pair.encrypt(&Slice::copy_of(&vec![7; 200 << 14]).into());
        pair.deliver(&wire).expect("valid");
        for round in [96, 97] {
            (0..round).for_each(|_| pair.theirs.refresh_traffic_keys().expect("TLS 1.3"));
            for text in [b"first", b"other"] {
                pair.theirs.writer().write_all(text).expect("queued");
                assert_eq!(pair.receive(piece_bytes), text);
            }
        }
        (0..50).for_each(|_| pair.theirs.refresh_traffic_keys().expect("TLS 1.3"));
        let wire = pair.their_bytes();
        assert!(pair.ours.receive_all(&wire).expect_err("too many").contains("KeyUpdate"));
    }
}

#[test]
fn a_peer_cannot_send_the_empty_record_that_resets_the_count() {
    let mut pair = Pair::new(TLS13_AES_256_GCM_SHA384, true);
    pair.handshake(usize::MAX);
    assert!(pair.ours.receive_all(&[23, 3, 3, 0, 0]).expect_err("no tag").contains("decrypt"));
}

#[test]
fn close_notify_ends_a_stream_after_its_data_and_is_answered() {
    for suite in [TLS13_AES_128_GCM_SHA256, TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256] {
        let mut pair = Pair::new(suite, true);
        pair.handshake(usize::MAX);
        pair.theirs.writer().write_all(b"last").expect("queued");
        pair.theirs.send_close_notify();
        let wire = [pair.their_bytes(), b"ignored".to_vec()].concat();
        assert_eq!(pair.ours.receive_all(&wire), Ok(b"last".to_vec()));
        assert!(pair.ours.has_ended());
        let wire = [pair.encrypt(&Slice::copy_of(b"response").into()), pair.ours.close()].concat();
        assert_eq!(pair.deliver(&wire), Ok(b"response".to_vec()));
        assert!(pair.theirs.process_new_packets().expect("valid").peer_has_closed());
        assert!(pair.ours.close().is_empty());
    }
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
