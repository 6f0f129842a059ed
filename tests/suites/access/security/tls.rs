//! TLS on a client listener.

use std::{fs, io::Write, path::Path};

use millrace_net::wire::ApiKey;
use millrace_tests::{
    cluster::eventually,
    pki::{self, Authority},
    wire::Writer,
};

use super::rig::{AUTHORIZER, CLOSED, Client, Rig, assert_fails, wait_for_log};

const KEYSTORE: &str = "ssl.keystore.location";

#[test]
fn large_records_cross_both_versions_and_a_changed_record_ends_the_connection() {
    let mut rig = Rig::start("SSL", &[]);
    rig.run("topics create --topic orders", "").expect("created");
    let value: Vec<u8> = (0..200_000_u32).flat_map(u32::to_be_bytes).collect();
    for (offset, version) in (0..).zip(["TLSv1.2", "TLSv1.3"]) {
        let mut client = rig.connect(&[("ssl.enabled.protocols", version)]).expect(version);
        assert_eq!(client.produce(&value), Ok(offset));
        let mut fetch = Writer::default();
        fetch.i32(-1).i32(100_000).i32(1).i32(1 << 20).u8(0);
        fetch.i32(1).string("orders").i32(1).i32(0).i64(offset).i32(1 << 20);
        let response = client.call(ApiKey::Fetch, 4, &fetch.bytes).expect("records");
        assert!(response[..response.len() - 1].ends_with(&value));
        client.socket.write_all(&[&[23, 3, 3, 0, 40], &[7; 40][..]].concat()).expect("open");
        assert_fails(client.frame(), "BadRecordMac");
    }
    wait_for_log(rig.node(), "closed a connection from 127.0.0.1: TLS: cannot decrypt");
    assert_fails(Client::plain(rig.secure).metadata(), CLOSED);
    wait_for_log(rig.node(), "does not speak TLS");
}

#[test]
fn a_listeners_own_versions_and_cipher_suites_win() {
    const SUITE: &str = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256";
    let suites = format!("TLS_AES_256_GCM_SHA384,{SUITE}");
    let rig = Rig::start(
        "SSL",
        &[
            ("ssl.enabled.protocols", "TLSv1.2"),
            ("listener.name.secure.ssl.enabled.protocols", "TLSv1.3"),
            ("ssl.cipher.suites", &suites),
        ],
    );
    assert_eq!(rig.connect(&[]).and_then(|mut it| it.metadata()), Ok(()));
    assert!(rig.connect(&[("ssl.enabled.protocols", "TLSv1.2")]).is_err());
    assert!(rig.connect(&[("ssl.cipher.suites", "TLS_AES_128_GCM_SHA256")]).is_err());
}

#[test]
fn a_valid_client_certificate_names_the_user_and_others_are_refused() {
    for mode in ["required", "requested"] {
        let mut rig = Rig::start(
            "SSL",
            &[
                AUTHORIZER,
                ("super.users", "User:ANONYMOUS;User:admin"),
                ("ssl.client.auth", mode),
                ("ssl.principal.mapping.rules", "RULE:^CN=user-(.*)$/$1/L"),
            ],
        );
        rig.run("topics create --topic orders", "").expect("created");
        let produce = |keystore: String| rig.connect(&[(KEYSTORE, &keystore)])?.produce(b"a");
        assert_eq!(produce(rig.authority.keystore("user-Admin")), Ok(0));
        assert_fails(produce(rig.authority.keystore("user-App")), "29");
        assert!(produce(rig.authority.keystore("admin")).is_err());
        assert!(produce(rig.authority.issue("user-admin", &[], 2001)).is_err());
        assert!(produce(Authority::new("foreign").keystore("user-admin")).is_err());
        assert_eq!(produce(String::new()).ok(), (mode == "requested").then_some(1));
        for line in ["audit: denied: user=\"app\"", "gives no name", "expired", "UnknownIssuer"] {
            wait_for_log(rig.node(), line);
        }
    }
}

#[test]
fn certificates_reload_and_a_client_verifies_them() {
    let mut rig = Rig::start("SSL", &[("millrace.ssl.reload.interval.ms", "20")]);
    let (path, metrics) = (rig.node().setting(KEYSTORE).to_owned(), rig.metrics);
    let install = |keystore: String, expiry_s: u64| {
        pki::replace(Path::new(&path), &fs::read_to_string(keystore).expect("PEM"));
        let line = format!("seconds{{listener=\"SECURE\",store=\"keystore\"}} {expiry_s}");
        eventually(&line, || {
            Client::plain(metrics).get("/metrics", "").contains(&line).then_some(())
        });
    };
    let mut old = rig.connect(&[]).expect("trusted");
    pki::replace(Path::new(&path), "half a file");
    wait_for_log(rig.node(), "keeps its old certificates");
    assert!(rig.connect(&[]).is_ok());

    let unchecked = [("ssl.endpoint.identification.algorithm", "")];
    install(Authority::new("foreign").issue("broker", &["localhost"], 2080), 3_471_292_800);
    assert_fails(rig.connect(&unchecked), "UnknownIssuer");
    install(rig.authority.issue("localhost", &["other.example"], 2060), 2_840_140_800);
    assert_fails(rig.connect(&[]), "not valid for name");
    assert!(rig.connect(&unchecked).is_ok());
    install(rig.authority.issue("localhost", &[], 2070), 3_155_760_000);
    assert!(rig.connect(&[]).is_ok(), "without alternative names, the common name counts");
    assert_eq!(old.metadata(), Ok(()));

    let alter = "configs alter --entity-type brokers --entity-name 1 --add-config";
    rig.run(&format!("{alter} listener.name.secure.{KEYSTORE}={path}"), "").expect("no change");
    assert_fails(rig.run(&format!("{alter} ssl.client.auth=required"), ""), "only with a restart");

    fs::rename(rig.authority.issue("broker", &["localhost"], 2000), &path).expect("our files");
    wait_for_log(rig.node(), "the new certificate has expired");
    assert!(rig.connect(&[]).is_ok());
    rig.node().kill();
    rig.node().start();
    assert_fails(rig.connect(&unchecked), "expired");
}
