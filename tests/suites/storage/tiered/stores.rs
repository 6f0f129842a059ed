//! `millrace tier check`, and the settings of a store.

use millrace_tests::stores::{Behaviour, KEY_ID, Mock, SECRET};

use super::*;

#[test]
fn the_check_passes_a_correct_store_and_refuses_a_racy_one() {
    let (store, bucket) = (Mock::start(), Directory::new());
    for settings in [store.settings(), bucket.settings()] {
        let output = tier(&settings, &["check", "--races", "3"]);
        assert!(String::from_utf8_lossy(&output.stdout).contains("passed"), "{output:?}");
        assert!(complaint(&tier(&settings, &["verify"])).contains("no metadata"));
    }
    store.behave(Behaviour::Refusing);
    let said = complaint(&tier(&store.settings(), &["check"]));
    assert!(said.contains("403") && !said.contains(KEY_ID) && !said.contains(SECRET), "{said}");
    store.behave(Behaviour::Racy);
    assert!(complaint(&tier(&store.settings(), &["check"])).contains("several conditional writes"));

    let mut broker = start(&store.settings(), &[]);
    eventually("the broker refuses it too", || {
        broker.log().contains("not safe to use").then_some(())
    });
    store.behave(Behaviour::Correct);
    broker.kill();
    broker.restart();
    create(broker.address(), &[]);
    eventually("the refusal is final", || {
        assert!(!store.keys().iter().any(|key| key.ends_with("manifest")));
        bucket_problems(&broker.bootstrap()).contains("bucket_store_unsafe").then_some(())
    });
}

#[test]
fn a_broker_tests_the_store_at_each_new_address() {
    let store = Mock::start();
    let mut broker = start(&store.settings(), &[]);
    fill(&broker);
    broker.kill();
    store.behave(Behaviour::NoConditions);
    let endpoint = store.settings()[1].1.replace("127.0.0.1", "localhost");
    broker.restart_with(&[("millrace.tier.endpoint", &endpoint)]);
    wait_for_problem(&broker.bootstrap(), "ignores If-None-Match");
    assert_has(&broker, 0..13);
}

/// A broker tiers a topic on an imitated store, and leaves no object of a test behind.
fn assert_works(behaviour: Behaviour, more: &[(&'static str, &str)]) {
    let store = Mock::start();
    store.behave(behaviour);
    let more = more.iter().map(|(name, value)| (*name, (*value).to_owned()));
    let settings: Settings = store.settings().into_iter().chain(more).collect();
    let output = tier(&settings, &["check", "--races", "1"]);
    assert!(output.status.success(), "{behaviour:?}: {output:?}");
    let broker = start(&settings, &[]);
    fill(&broker);
    assert_has(&broker, 0..13);
    assert!(!store.keys().iter().any(|key| key.contains("check-")), "{:?}", store.keys());
}

#[test]
fn imitations_of_ceph_object_lock_and_an_encryption_policy_work() {
    assert_works(Behaviour::UnquotedTags, &[]);
    assert_works(Behaviour::ObjectLock, &[]);
    assert_works(Behaviour::EncryptedOnly, &[("millrace.tier.encryption", "AES256")]);
}

#[test]
#[ignore = "long: each write waits for a second"]
fn an_imitation_of_r2_works() {
    assert_works(Behaviour::OneWritePerSecond, &[]);
}

#[test]
fn imitations_of_google_and_of_an_old_minio_are_refused() {
    let store = Mock::start();
    for (behaviour, reason) in [
        (Behaviour::NoConditions, "ignores If-None-Match"),
        (Behaviour::CreatesOnMatch, "lets If-Match create a deleted object"),
        (Behaviour::EncryptedOnly, "millrace.tier.encryption"),
    ] {
        store.behave(behaviour);
        assert!(complaint(&tier(&store.settings(), &["check", "--races", "1"])).contains(reason));
        assert_eq!(store.keys(), [""; 0]);
    }
}

#[test]
fn keys_can_have_a_session_token_and_change_while_the_broker_runs() {
    let (store, folder) = (Mock::start(), fresh_folder("keys"));
    let has_sent = |token: &str| {
        store.traffic().headers.get("x-amz-security-token").is_some_and(|it| it == token)
    };
    let settings =
        [store.settings(), vec![("millrace.tier.session.token", "fixed".into())]].concat();
    assert!(tier(&settings, &["check", "--races", "1"]).status.success() && has_sent("fixed"));
    let file = folder.path().join("credentials");
    let write = |token: &str| {
        let keys = format!("aws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}");
        fs::write(&file, format!("[default]\n{keys}\naws_session_token = {token}\n"))
            .expect("ours");
    };
    write("first");
    let _broker =
        start(&store.settings(), &[("millrace.tier.credentials.file", &file.to_string_lossy())]);
    eventually("it uses the file", || has_sent("first").then_some(()));
    write("second");
    eventually("it uses the new keys", || has_sent("second").then_some(()));
}

#[test]
fn bad_settings_are_named_and_no_secret_is_shown() {
    let with = |name: &'static str, value: &str| {
        let mut settings = Mock::start().settings();
        settings.push((name, value.to_owned()));
        complaint(&tier(&settings, &["check"]))
    };
    for (name, value) in [
        ("millrace.tier.url", "s3://user:hunter2@bucket"),
        ("millrace.tier.url", "s3://bucket/../other"),
        ("millrace.tier.url", "file://relative"),
        ("millrace.tier.endpoint", "http://user:hunter2@127.0.0.1:1"),
        ("millrace.tier.endpoint", "http://127.0.0.1:99999"),
        ("millrace.tier.endpoint", "127.0.0.1:1"),
        ("millrace.tier.secret.access.key", ""),
        ("millrace.tier.region", "no region"),
        ("millrace.tier.restore", "1"),
    ] {
        let said = with(name, value);
        assert!(
            said.contains(name) && !said.contains("hunter2") && !said.contains(SECRET),
            "{said}"
        );
    }
    assert!(with("millrace.tier.ssl.truststore.location", "/no/such.pem").contains("/no/such.pem"));
    assert!(
        complaint(&tier(&Settings::new(), &["check"])).contains("millrace.tier.url is not set")
    );
}
