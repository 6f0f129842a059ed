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

    let broker = start(&store.settings(), &[]);
    eventually("the broker refuses it too", || {
        broker.log().contains("not safe to use").then_some(())
    });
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
