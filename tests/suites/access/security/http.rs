//! HTTPS and logins on the listeners of the metrics and of the schema registry.

use std::{fs, net::SocketAddr};

use base64::{Engine, prelude::BASE64_STANDARD};
use millrace_net::security::ClientSecurity;
use millrace_tests::{
    broker::fresh_folder, cluster::eventually, command, pki::Authority, port::free_port,
};

use super::rig::{AUTHORIZER, Client, PLAIN, Rig, assert_fails, wait_for_log};

fn get(rig: &Rig, path: &str, login: &str, keystore: &str) -> String {
    let settings = [("ssl.keystore.location", keystore)];
    let client = || Client::plain(rig.metrics).start_tls(&rig.authority, &settings).expect("TLS");
    let header = format!("Basic {}", BASE64_STANDARD.encode(login));
    let get = || client().get(path, if login.is_empty() { "" } else { &header });
    eventually("the pause after a failure ends", || Some(get()).filter(|it| &it[9..12] != "429"))
}

#[test]
fn the_console_needs_a_login_and_the_metrics_a_user_who_may_describe_the_cluster() {
    let mut rig = Rig::start(
        "SASL_SSL",
        &[
            PLAIN[0],
            PLAIN[1],
            AUTHORIZER,
            ("super.users", "User:ANONYMOUS;User:admin;User:CN=scraper"),
            ("millrace.metrics.ssl.enable", "true"),
            ("listener.name.metrics.ssl.client.auth", "requested"),
            ("inter.broker.listener.name", "SECURE"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            ("millrace.metrics.lag.interval.ms", "100"),
            ("group.initial.rebalance.delay.ms", "0"),
        ],
    );
    for line in [
        "configs alter --user ops --add-config SCRAM-SHA-512=[password=hunter2]",
        "acls add --allow-principal User:ops --operation Describe --cluster",
        "produce --topic orders",
        "consume --topic orders --group readers --from-beginning --max-messages 1",
    ] {
        rig.run(line, "a\nb\n").expect(line);
    }
    let logins = ["", "admin:no", "ops:no", "app:hunter2-app", "admin:hunter2", "ops:hunter2"];
    for (path, without_acl) in [("/metrics", "403"), ("/console/topics", "200")] {
        let statuses = logins.map(|login| get(&rig, path, login, "")[9..12].to_owned());
        assert_eq!(statuses, ["401", "401", "401", without_acl, "200", "200"], "{path}");
    }
    assert!(get(&rig, "/metrics", "", "").contains("Authenticate: Basic"));
    assert!(get(&rig, "/", "", "").contains("Sign in"));
    assert!(get(&rig, "/readyz", "", "").starts_with("HTTP/1.1 200"));
    assert!(!get(&rig, "/console/topics", "app:hunter2-app", "").contains("orders"));
    assert!(
        get(&rig, "/metrics", "", &rig.authority.keystore("other")).starts_with("HTTP/1.1 403")
    );
    assert!(!Client::plain(rig.metrics).get("/readyz", "").contains("HTTP"));
    let scraper = rig.authority.keystore("scraper");
    let page = eventually("lag is measured over SASL_SSL", || {
        Some(get(&rig, "/metrics", "", &scraper))
            .filter(|it| it.contains("{group=\"readers\",topic"))
    });
    assert!(!page.contains("hunter2"));
    wait_for_log(rig.node(), "user=\"ops\" host=127.0.0.1 listener=METRICS");
    rig.run("users delete --user ops", "").expect("deleted");
    eventually("the remembered login ends", || {
        get(&rig, "/console/topics", "ops:hunter2", "").starts_with("HTTP/1.1 401").then_some(())
    });
}

#[test]
fn without_an_authorizer_only_a_login_that_a_client_listener_takes_opens_private_views() {
    let https = [
        ("millrace.metrics.ssl.enable", "true"),
        ("listener.name.metrics.ssl.client.auth", "requested"),
    ];
    // A request that has logged in gets as far as the check of its X-Requested-With header.
    let has_logged_in = |rig: &Rig, login: &str, keystore: &str| {
        let response = get(rig, "/console/acls", login, keystore);
        assert!(
            response.contains("X-Requested-With") != response.starts_with("HTTP/1.1 401"),
            "{response}"
        );
        response.contains("X-Requested-With")
    };
    let mut rig = Rig::start("SASL_SSL", &[PLAIN, https].concat());
    rig.run("configs alter --user old --add-config SCRAM-SHA-512=[password=hunter2]", "")
        .expect("a user");
    let scraper = rig.authority.keystore("scraper");
    let logins = [("admin:hunter2", ""), ("old:hunter2", ""), ("", &*scraper)];
    assert_eq!(logins.map(|it| has_logged_in(&rig, it.0, it.1)), [true, false, false]);
    rig.node().kill();
    rig.node().set(PLAIN[0].0, "PLAIN,SCRAM-SHA-512");
    rig.node().start();
    assert!(has_logged_in(&rig, "old:hunter2", ""));

    let rig = Rig::start("SSL", &[https[0], https[1], ("ssl.client.auth", "required")]);
    assert!(has_logged_in(&rig, "", &rig.authority.keystore("app")));
}

#[test]
fn the_login_for_lag_measures_a_share_group_and_checks_the_health() {
    let settings = [
        ("inter.broker.listener.name", "SECURE"),
        ("millrace.metrics.lag.interval.ms", "100"),
        ("share.coordinator.state.topic.num.partitions", "1"),
    ];
    let mut rig = Rig::start("SASL_PLAINTEXT", &[&PLAIN[..], &settings].concat());
    for line in [
        "produce --topic jobs",
        "groups reset-offsets --group workers --topic jobs --share --to-earliest --execute",
    ] {
        rig.run(line, "a\nb\n").expect(line);
    }
    eventually("its lag is measured", || {
        let page = Client::plain(rig.metrics).get("/metrics", "");
        page.contains("{group=\"workers\",topic").then_some(())
    });
    let login = format!("Basic {}", BASE64_STANDARD.encode("admin:hunter2"));
    let health = eventually("the console has checked the cluster", || {
        let request = minreq::get(format!("http://{}/console/health", rig.metrics));
        let request = request.with_header("Authorization", &login);
        let response = request.with_header("X-Requested-With", "console").send().ok()?;
        Some(response.as_str().ok()?.to_owned()).filter(|it| it.contains("problems"))
    });
    assert!(
        health.contains(r#""failure":null"#) && health.contains(r#""problems":[]"#),
        "{health}"
    );
    assert!(!rig.node().log().contains("may only read"), "{}", rig.node().log());
}

#[test]
fn the_login_for_lag_takes_no_client_and_is_off_if_brokers_have_a_user() {
    let settings = [PLAIN[0], PLAIN[1], ("inter.broker.listener.name", "SECURE")];
    let mut rig = Rig::start("SASL_PLAINTEXT", &settings);
    // A SCRAM user with the name of the node.
    rig.run("configs alter --user 1 --add-config SCRAM-SHA-256=[password=hunter2]", "")
        .expect("set");
    let security = ClientSecurity::from_settings([
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "SCRAM-SHA-256"),
        ("sasl.username", "1"),
        ("sasl.password", "hunter2"),
    ]);
    let mut exchange = security.and_then(|it| it.sasl()).expect("valid").expect("SASL");
    let mut next = |response: &[u8]| exchange.step(response).expect("valid").expect("a message");
    let mut client = Client::plain(rig.secure);
    client.handshake(1, "MILLRACE-LAG").expect("it is on");
    let (challenge, _) = client.authenticate(&next(&[])).expect("a challenge");
    assert_fails(client.authenticate(&next(&challenge)), "Invalid username or password");
    rig.node().kill();
    rig.node().set("sasl.mechanism.inter.broker.protocol", "PLAIN");
    rig.node().start();
    assert_fails(Client::plain(rig.secure).handshake(1, "MILLRACE-LAG"), "error 33");
}

#[test]
fn the_registry_serves_https_and_takes_a_password_or_a_certificate() {
    let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let listener = address.to_string();
    let settings = [
        PLAIN[0],
        PLAIN[1],
        AUTHORIZER,
        ("super.users", "User:ANONYMOUS;User:admin;User:CN=deployer"),
        ("millrace.registry.listener", &listener),
        ("millrace.registry.ssl.enable", "true"),
        ("listener.name.registry.ssl.client.auth", "requested"),
    ];
    let rig = Rig::start("SASL_SSL", &settings);
    let folder = fresh_folder("https");
    let (file, schema) = (folder.path().join("client.properties"), folder.path().join("a.avsc"));
    fs::write(&schema, r#"{"type": "enum", "name": "E", "symbols": ["A"]}"#).expect("our folder");
    let register = |truststore: &str| {
        let text = format!(
            "schema.registry.url=https://localhost:{}\nbasic.auth.user.info=admin:hunter2\n\
             schema.registry.ssl.truststore.location={truststore}\n",
            address.port()
        );
        fs::write(&file, text).expect("our folder");
        let [file, schema] = [&file, &schema].map(|it| it.to_str().expect("text"));
        command::run(&["schemas", "register", "a-value", schema, "--command-config", file], "")
    };
    let refused = register(&Authority::new("other").truststore());
    assert!(!refused.status.success(), "{refused:?}");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("certificate"), "{refused:?}");
    let registered = register(&rig.authority.truststore());
    assert!(registered.status.success(), "{registered:?}");

    let get = |keystore: &str| {
        let settings = [("ssl.keystore.location", keystore)];
        let mut client = Client::plain(address).start_tls(&rig.authority, &settings).expect("TLS");
        client.send(b"GET /subjects HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
        client.read_to_end()
    };
    assert!(get("").starts_with("HTTP/1.1 401"));
    assert!(get(&rig.authority.keystore("deployer")).ends_with(r#"["a-value"]"#));
    assert!(get(&rig.authority.keystore("other")).ends_with("[]"));
    assert!(!Client::plain(address).get("/subjects", "").contains("HTTP"));
}
