//! Stores that OpenSSL and keytool have written; see `fixtures/generate.sh`.

use millrace_base::fuzz;

use super::*;

const KEY_STORES: [&str; 6] =
    ["plain.pem", "encrypted.pem", "openssl.p12", "legacy.p12", "keytool.p12", "keytool.jks"];

fn path(name: &str) -> String {
    format!("{}/src/security/keystore/fixtures/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn identity(name: &str, store_password: &str, key_password: &str) -> Result<Store> {
    let settings = Settings::from_iter([
        ("ssl.keystore.location", path(name).as_str()),
        ("ssl.keystore.password", store_password),
        ("ssl.key.password", key_password),
    ]);
    Store::identity(&settings).map(|store| store.expect("it is set"))
}

fn subjects(store: &Store) -> Vec<String> {
    store.certificates.iter().map(|der| Certificate::parse(der).expect("valid").subject()).collect()
}

fn subject_in_java() -> &'static str {
    include_str!("fixtures/subject.txt").trim_end()
}

#[test]
fn every_format_gives_the_key_and_its_chain_with_javas_names() {
    for name in KEY_STORES {
        let store = identity(name, "store-secret", "key-secret").expect(name);
        assert_eq!(subjects(&store), [subject_in_java(), "CN=ca"], "{name}");
    }
}

#[test]
fn a_wrong_password_is_named_but_not_shown() {
    let cases = KEY_STORES[1..].iter().map(|name| (*name, "hunter2"));
    for (name, store_password) in cases.chain([("keytool.jks", "store-secret")]) {
        let error = identity(name, store_password, "hunter2").err().expect(name);
        assert!(error.contains("password is") && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn the_issuers_of_a_key_are_not_trusted() {
    let trusted = |name: &str| {
        let settings = Settings::from_iter([
            ("ssl.truststore.location", path(name).as_str()),
            ("ssl.truststore.password", "store-secret"),
        ]);
        subjects(&Store::trusted(&settings).expect(name).expect("it is set"))
    };
    assert_eq!(["ca.pem", "trust.jks", "trust.p12"].map(trusted), [["CN=ca"]; 3]);
    assert_eq!(["keytool.jks", "openssl.p12"].map(trusted), [[subject_in_java()]; 2]);
}

#[test]
fn pem_text_may_be_on_one_line_and_must_match_its_key() {
    let store = identity("plain.pem", "", "").expect("valid");
    let read = |chain: &str| {
        Store::identity(&Settings::from_iter([
            ("ssl.keystore.key", store.key_pem().replace('\n', " ")),
            ("ssl.keystore.certificate.chain", chain.replace('\n', "")),
        ]))
    };
    let again = read(&store.certificates_pem()).expect("valid").expect("it is set");
    assert_eq!(again.certificates, store.certificates);
    let error = read(include_str!("fixtures/ca.pem")).err().expect("another key's certificate");
    assert!(error.contains("belongs to its private key"), "{error}");
}

#[test]
fn hostile_stores_never_panic() {
    let files = ["keytool.jks", "trust.jks", "plain.pem"].map(|it| read_file(&path(it)).expect(it));
    fuzz::reaching_runs(|random| {
        let mut bytes = random.choose(&files).to_vec();
        fuzz::damage(random, &mut bytes, &files[0]);
        let store = Store::decode(&bytes, None, Purpose::Identity("key-secret"));
        store.and_then(Store::chain).is_ok_and(|store| !subjects(&store).is_empty())
    });
}
