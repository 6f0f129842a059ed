//! Certificates and key stores as OpenSSL and keytool write them; see `fixtures/generate.sh`.

use std::{
    fs,
    io::{Read, Write},
    path::Path,
};

use millrace_tests::{cluster::eventually, pki};

use super::rig::{AUTHORIZER, Client, Rig, assert_fails, failed_start, fixture, wait_for_log};

const KEYSTORE: &str = "ssl.keystore.location";
const TRUSTSTORE: &str = "ssl.truststore.location";

/// A node that wants client certificates, and trusts `trust.pem`.
fn with_client_certificates() -> Rig {
    let trusted = fixture("trust.pem");
    Rig::start("SSL", &[AUTHORIZER, ("ssl.client.auth", "required"), (TRUSTSTORE, &trusted)])
}

fn log_in(rig: &Rig, keystore: &str, version: &str) -> Result<(), String> {
    rig.connect(&[(KEYSTORE, &fixture(keystore)), ("ssl.enabled.protocols", version)])?.metadata()
}

/// Starts the node with this key store, and connects with a client that trusts `trust.pem`.
fn connect_to(rig: &mut Rig, keystore: &str) -> Result<(), String> {
    rig.node().kill();
    rig.node().set(KEYSTORE, &fixture(keystore));
    rig.node().start();
    let trusted = fixture("trust.pem");
    ["TLSv1.2", "TLSv1.3"].into_iter().try_for_each(|version| {
        rig.connect(&[(TRUSTSTORE, &trusted), ("ssl.enabled.protocols", version)])?.metadata()
    })
}

#[test]
fn a_root_of_version_1_is_an_authority_for_those_whose_own_certificate_it_has_signed() {
    let (trusted, signed) = (fixture("trust.pem"), fixture("by-self-v1.pem"));
    let stores = [(TRUSTSTORE, &*trusted), (KEYSTORE, &*signed)];
    let mut rig = Rig::start("SSL", &[stores[0], stores[1], ("ssl.client.auth", "required")]);
    let connect = |rig: &Rig| {
        rig.connect(&[stores[0], stores[1], ("ssl.endpoint.identification.algorithm", "")])?
            .metadata()
    };
    assert_eq!(connect(&rig), Ok(()));
    // To have that certificate as its own does not make it an authority.
    rig.node().kill();
    rig.node().set(KEYSTORE, &fixture("self-v1.pem"));
    rig.node().start();
    assert!(connect(&rig).is_err());
}

#[test]
fn a_trusted_certificate_that_is_no_authority_signs_for_nobody() {
    let mut rig = with_client_certificates();
    for issuer in ["keytool", "self-v1", "lone", "no-signer"] {
        assert!(log_in(&rig, &format!("by-{issuer}.pem"), "TLSv1.3").is_err(), "{issuer}");
    }
    assert!(log_in(&rig, "v1-by-keytool.pem", "TLSv1.3").is_err());
    assert_eq!(log_in(&rig, "keytool.pem", "TLSv1.3"), Ok(()));
    wait_for_log(rig.node(), "-addext basicConstraints=CA:TRUE`; the issuer is CN=self-v1");
    assert_fails(connect_to(&mut rig, "by-keytool.pem"), "issuer is no authority");
}

#[test]
fn the_client_certificates_of_common_tutorials_log_in() {
    let mut rig = with_client_certificates();
    for version in ["TLSv1.2", "TLSv1.3"] {
        for name in ["v1.pem", "v1-localhost.pem", "self-v1.pem", "self-ca.pem", "lone.pem"] {
            assert_eq!(log_in(&rig, name, version), Ok(()), "{name} with {version}");
        }
    }
    for (name, reason) in [
        ("v1-expired.pem", "expired"),
        ("v1-by-untrusted.pem", "X.509 version 1 needs"),
        ("v1-by-constrained.pem", "subjectAltName=DNS:HOST`"),
        ("server-only.pem", "InvalidPurpose"),
        ("ca-true.pem", "has CA:TRUE and is not in the trust store; reissue it with `openssl"),
    ] {
        assert!(log_in(&rig, name, "TLSv1.3").is_err(), "{name}");
        wait_for_log(rig.node(), reason);
    }

    // TLS 1.2 sends the client's signature in the clear, just before ChangeCipherSpec.
    let settings = [(KEYSTORE, &*fixture("v1.pem")), ("ssl.enabled.protocols", "TLSv1.2")];
    let (mut tls, mut client) =
        (Client::session(&rig.authority, &settings), Client::plain(rig.secure));
    loop {
        let (mut bytes, mut buffer) = (tls.take_pending(), [0; 4096]);
        let end = bytes.windows(6).position(|it| it == [20, 3, 3, 0, 1, 1]);
        end.into_iter().for_each(|end| bytes[end - 1] ^= 1);
        client.socket.write_all(&bytes).expect("open");
        if end.is_some() {
            break wait_for_log(rig.node(), "BadSignature");
        }
        let count = client.socket.read(&mut buffer).ok().filter(|it| *it > 0).expect("open");
        tls.receive_all(&buffer[..count]).expect("a valid handshake");
    }
}

#[test]
fn a_trusted_certificate_expires() {
    let mut rig = Rig::configure("SSL", &[("ssl.client.auth", "required")]);
    let [valid, expired] = [2090, 2001].map(|year| rig.authority.issue("app", &[], year));
    let both = [&valid, &expired].map(|path| fs::read_to_string(path).expect("PEM")).concat();
    let trusted = rig.authority.keystore("replaced");
    pki::replace(Path::new(&trusted), &both);
    rig.node().set(TRUSTSTORE, &trusted);
    rig.node().start();
    let log_in = |keystore: &str| rig.connect(&[(KEYSTORE, keystore)])?.metadata();
    assert_eq!(log_in(&valid), Ok(()));
    assert!(log_in(&expired).is_err() && log_in(&rig.authority.keystore("app")).is_err());
}

#[test]
fn a_client_accepts_the_server_certificates_of_common_tutorials_for_their_host() {
    let mut rig = Rig::configure("SSL", &[]);
    for name in ["v1-localhost.pem", "self-ca.pem", "lone.pem"] {
        assert_eq!(connect_to(&mut rig, name), Ok(()), "{name}");
    }
    assert_fails(connect_to(&mut rig, "v1.pem"), "NotValidForName");
    assert_fails(connect_to(&mut rig, "keytool.pem"), "not valid for name");
}

#[test]
fn an_older_authority_of_the_same_name_stays_out_of_the_chain() {
    let mut rig = Rig::configure("SSL", &[("ssl.keystore.password", "hunter2")]);
    for name in ["rotated.pem", "rotated.p12", "rotated.jks"] {
        assert_eq!(connect_to(&mut rig, name), Ok(()), "{name}");
    }
}

#[test]
fn a_pem_key_may_be_encrypted_with_triple_des() {
    let mut rig = Rig::configure("SSL", &[("ssl.key.password", "hunter2")]);
    assert_eq!(connect_to(&mut rig, "3des.pem"), Ok(()));
    rig.node().kill();
    rig.node().set("ssl.key.password", "other");
    assert!(failed_start(rig.node()).contains("ssl.key.password is missing or wrong"));
    rig.node().set(KEYSTORE, &fixture("2des.pem"));
    assert!(failed_start(rig.node()).contains("`openssl pkcs8 -topk8 -v2 aes256` converts it"));
}

#[test]
fn a_client_listener_keeps_its_certificate_until_the_new_one_is_valid() {
    let mut rig = Rig::start("SSL", &[("millrace.ssl.reload.interval.ms", "20")]);
    let early = rig.authority.keystore_valid_in("broker", 86_400);
    fs::rename(early, rig.node().setting(KEYSTORE)).expect("our files");
    eventually("the node reads the file", || {
        let log = rig.node().log();
        (log.contains("becomes valid in") || log.contains("has reloaded")).then_some(())
    });
    assert_eq!(rig.connect(&[]).and_then(|mut it| it.metadata()), Ok(()));
}

#[test]
fn a_store_in_ber_is_read_and_its_mac_is_checked() {
    let mut rig = Rig::start("SSL", &[]);
    rig.node().set("ssl.keystore.password", "store-secret");
    assert_eq!(connect_to(&mut rig, "ber-bouncy-castle.p12"), Ok(()));
    let node = rig.node();
    node.kill();
    let whole = fs::read(node.setting(KEYSTORE)).expect("a fixture");
    // Only the MAC protects the name of the key.
    let mut renamed = whole.clone();
    renamed[whole.windows(5).position(|it| it == b"k\0e\0y").expect("its name")] = b'h';
    let path = node.write_settings().with_file_name("store.p12");
    node.set(KEYSTORE, &path.to_string_lossy());
    for bytes in [renamed, whole[..500].to_vec(), [0x30, 0x80].repeat(50_000)] {
        fs::write(&path, bytes).expect("our own folder");
        assert!(failed_start(node).contains("not a valid PKCS12 file"));
    }
}

#[test]
#[ignore = "NSS derives each key in 600,000 iterations, which is slow in a debug build"]
fn a_store_with_ber_inside_its_encryption_is_read() {
    let mut rig = Rig::start("SSL", &[]);
    rig.node().set("ssl.keystore.password", "store-secret");
    assert_eq!(connect_to(&mut rig, "ber-nss.p12"), Ok(()));
}
