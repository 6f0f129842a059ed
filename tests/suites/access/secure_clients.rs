//! Other clients on a secured Millrace, and the benchmark on a secured Apache Kafka.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use millrace_tests::{
    broker::Broker,
    command::{done, run},
    install,
    kafka::{self, Installation, Kafka},
    logins::{Listeners, Login, MECHANISMS, PASSWORD},
    port::free_port,
    speed,
};

use crate::access::security_tools::{
    AUTHORIZER, assert_measures, assert_sessions_are_renewed, words,
};

const DRIVERS: [&str; 3] = ["--driver=native", "--driver=librdkafka", "--driver=java"];

fn source(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("clients").join(name)
}

/// Has one process of `client` try all logins, and `more` valid ones.
fn assert_logins(mut client: Command, listeners: &Listeners, brokers: &[Broker], more: &[Login]) {
    let (valid, invalid) = ([&listeners.valid_logins(), more].concat(), listeners.invalid_logins());
    let line = |it: &Login| {
        let Login { name, address, protocol, ca, identity, mechanism, secret } = it;
        format!("{name}\t{address}\t{protocol}\t{ca}\t{identity}\t{mechanism}\t{secret}\n")
    };
    let file = listeners.path("logins.tsv");
    fs::write(&file, valid.iter().chain(&invalid).map(line).collect::<String>()).expect("a file");
    let printed = install::output(client.arg(file)).expect("the client runs");
    let results: BTreeMap<_, _> = printed.lines().filter_map(|it| it.split_once('\t')).collect();
    valid.iter().chain(&invalid).for_each(|it| println!("{}: {}", it.name, results[&*it.name]));
    for Login { name, .. } in &valid {
        assert_eq!(results[name.as_str()], format!("read {name}"));
    }
    for Login { name, mechanism, .. } in &invalid {
        let causes = match *mechanism {
            "" => ["certificate", "handshake", "alert"],
            _ => ["authentication", "invalid_token", "unexpected data in oauth response"],
        };
        let said = results[name.as_str()].to_lowercase();
        assert!(!said.starts_with("read ") && causes.iter().any(|it| said.contains(it)), "{name}");
    }
    let consume = words("consume --topic logins --from-beginning --exit-at-end");
    let stored: String = brokers.iter().map(|broker| done(broker, &consume, "")).collect();
    assert_eq!(stored.lines().collect::<BTreeSet<_>>(), valid.iter().map(|it| &*it.name).collect());
}

fn assert_client_logs_in(client: Command) {
    let listeners = Listeners::default();
    assert_logins(client, &listeners, &[listeners.start(&[])], &[]);
}

fn python(script: &str) -> Command {
    let (cache, lock) =
        (install::cache("clients").expect("a cache"), source("python/requirements.txt"));
    let (home, wanted) = (cache.join("python"), fs::read_to_string(&lock).expect("the lock file"));
    let installed = install::once(&home, &wanted, |home| {
        install::venv(home)?;
        install::run(Command::new(home.join("bin/pip")).args(["install", "-q", "-r"]).arg(&lock))
    });
    installed.expect("the Python clients");
    let mut python = Command::new(home.join("bin/python"));
    python.arg(source(script));
    python
}

fn secure_python(client: &str) -> Command {
    let mut python = python("python/secure.py");
    python.arg(client);
    python
}

#[test]
#[ignore = "needs Python"]
fn aiokafka_stops_at_once_over_tls() {
    let listeners = Listeners::default();
    let (_broker, login) = (listeners.start(&[]), listeners.login("SSL", ""));
    let printed = install::output(python("python/stopping.py").args([login.address, login.ca]));
    let printed = printed.expect("the client runs");
    let times: Vec<f64> = printed.lines().map(|it| it.parse().expect("seconds")).collect();
    // Without an answer to its close_notify, it waits for 30 s.
    let most = speed::limit(Duration::from_secs(1)).as_secs_f64().min(25.0);
    assert!(times.len() == 2 && times.iter().all(|it| *it < most), "{times:?}");
}

/// Java asks for a new key with each record that it reads beyond its limit.
#[test]
#[ignore = "needs Java and Maven"]
fn java_stays_connected_when_it_reaches_the_limit_of_a_key() {
    let listeners = Listeners::default();
    let (broker, login) = (listeners.start(&[]), listeners.login("SSL", ""));
    done(&broker, &words("topics create large --partitions 4"), "");
    done(&broker, &words("bench load --topic large --records 3000 --record-size 10000"), "");
    let limits = listeners.path("java.security");
    fs::write(&limits, "jdk.tls.keyLimits=AES/GCM/NoPadding KeyUpdate 2^22").expect("a file");
    let program = source("java/Reconnects.java").display().to_string();
    let mut java = Installation::fetch().expect("Kafka's jars").java(&program, 256);
    java.env("JAVA_TOOL_OPTIONS", format!("-Djava.security.properties={limits}"));
    let printed =
        install::output(java.args([&login.address, &login.ca, "3000"])).expect("it reads");
    assert_eq!(printed.lines().last(), Some("0 connections closed"));
    assert!(!broker.log().contains("TLS:"), "{}", broker.log());
}

#[test]
#[ignore = "needs Python"]
fn librdkafka_logs_in_only_with_valid_credentials() {
    assert_client_logs_in(secure_python("librdkafka"));
}

#[test]
#[ignore = "needs Python"]
fn kafka_python_logs_in_only_with_valid_credentials() {
    assert_client_logs_in(secure_python("kafka-python"));
}

#[test]
#[ignore = "needs Go"]
fn franz_go_logs_in_only_with_valid_credentials() {
    let mut go = Command::new(install::go().expect("Go"));
    go.args(["run", "."]).current_dir(source("go/secure"));
    assert_client_logs_in(go);
}

/// Starts a broker whose key store and trust store `keytool` has made, with a login by mutual TLS.
fn with_keytool_stores(listeners: &Listeners, kind: &str) -> (Broker, Login) {
    let login = listeners.login("MUTUAL", "");
    let [keys, trusted, ca] = ["keys", "trusted", "broker.pem"].map(|name| listeners.path(name));
    let keytool = |store: &str, action: &str, last: &str| {
        let mut keytool = Command::new("keytool");
        keytool.args(words(action)).args([last, "-noprompt", "-storepass", "changeit"]);
        install::run(keytool.args(["-storetype", kind, "-keystore", store])).expect("keytool");
    };
    let key_password = if kind == "JKS" { "another" } else { "changeit" };
    keytool(
        &keys,
        "-genkeypair -keyalg RSA -dname CN=b -ext san=ip:127.0.0.1 -keypass",
        key_password,
    );
    keytool(&keys, "-exportcert -rfc -file", &ca);
    keytool(&trusted, "-importcert -file", &login.ca);
    let broker = listeners.start(&[
        ("ssl.keystore.type", kind),
        ("ssl.keystore.location", &keys),
        ("ssl.keystore.password", "changeit"),
        ("ssl.key.password", key_password),
        ("ssl.truststore.type", kind),
        ("ssl.truststore.location", &trusted),
        ("ssl.truststore.password", "changeit"),
    ]);
    (broker, Login { name: kind.to_owned(), ca, ..login })
}

#[test]
#[ignore = "needs Java and Maven"]
fn java_logs_in_only_with_valid_credentials() {
    let [pem, jks, pkcs12] = [(); 3].map(|()| Listeners::default());
    let stores = [with_keytool_stores(&jks, "JKS"), with_keytool_stores(&pkcs12, "PKCS12")];
    let (mut brokers, mut more): (Vec<_>, Vec<_>) = stores.into_iter().unzip();
    brokers.push(pem.start(&[]));
    let with = |what, login: Login| Login { name: format!("{}, {what}", login.name), ..login };
    more.extend([more[0].clone(), pem.login("SASL_SSL", "PLAIN")].map(|it| with("TLS 1.2", it)));
    more.extend(MECHANISMS.map(|it| with("re-authentication", pem.login("BRIEF", it))));
    let program = source("java/Secure.java").display().to_string();
    let java = Installation::fetch().expect("Kafka's jars").java(&program, 256);
    assert_logins(java, &pem, &brokers, &more);
}

#[test]
#[ignore = "needs Java, Maven and OpenSSL's headers"]
fn every_driver_uses_client_certificates_and_tokens() {
    let listeners = Listeners::default();
    let _broker = listeners.start(&[]);
    for login in [listeners.login("MUTUAL", ""), listeners.login("SASL_SSL", "OAUTHBEARER")] {
        DRIVERS.iter().for_each(|driver| assert_measures(&listeners, &login, &[driver]));
    }
}

fn secured_kafka(listeners: &Listeners) -> Kafka {
    let controller = format!("127.0.0.1:{}", free_port());
    let mut settings = listeners.settings(&["PLAIN", "SCRAM-SHA-512"]);
    let (_, urls) = settings.iter_mut().find(|it| it.0 == "listeners").expect("listeners");
    *urls += &format!(",CONTROLLER://{controller}");
    settings.push(("controller.quorum.voters".to_owned(), format!("1@{controller}")));
    settings.extend(AUTHORIZER.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let port = Some(listeners.plaintext_port());
    Kafka::start(kafka::Options { port, settings, ..Default::default() }).expect("Kafka")
}

#[test]
#[ignore = "needs Java, Maven and OpenSSL's headers"]
fn every_driver_measures_a_kafka_that_requires_sasl_over_tls() {
    let listeners = Listeners::default();
    let kafka = secured_kafka(&listeners);
    let server = format!("--bootstrap-server={}", kafka.address());
    let admin = |line: &str| {
        let output = run(&words(&format!("{line} {server}")), PASSWORD);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    admin("users set --user alice");
    admin("topics create --topic logins --partitions 1");
    admin("acls add --allow-principal User:alice --topic *");
    let list =
        || kafka.installation().tool("org.apache.kafka.tools.AclCommand", &["--list", &server]);
    assert_eq!(list().expect("Kafka's tool"), admin("kafka-acls.sh --list"));
    let login = listeners.login("SASL_SSL", "SCRAM-SHA-512");
    DRIVERS.iter().for_each(|driver| assert_measures(&listeners, &login, &[driver]));
    assert_sessions_are_renewed(&listeners.login("BRIEF", "SCRAM-SHA-512"));
}
