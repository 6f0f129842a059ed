//! HTTPS and logins on the metrics listener.

use base64::{Engine, prelude::BASE64_STANDARD};
use millrace_net::security::ClientSecurity;
use millrace_tests::cluster::eventually;

use super::rig::{AUTHORIZER, Client, PLAIN, Rig, assert_fails, wait_for_log};

fn get(rig: &Rig, path: &str, login: &str, keystore: &str) -> String {
    let settings = [("ssl.keystore.location", keystore)];
    let client = || Client::plain(rig.metrics).start_tls(&rig.authority, &settings).expect("TLS");
    let header = format!("Basic {}", BASE64_STANDARD.encode(login));
    let get = || client().get(path, if login.is_empty() { "" } else { &header });
    eventually("the pause after a failure ends", || Some(get()).filter(|it| &it[9..12] != "429"))
}

#[test]
fn the_console_and_the_metrics_need_a_user_who_may_describe_the_cluster() {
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
    for path in ["/", "/metrics", "/console/topics"] {
        let statuses = logins.map(|login| get(&rig, path, login, "")[9..12].to_owned());
        assert_eq!(statuses, ["401", "401", "401", "403", "200", "200"], "{path}");
    }
    assert!(get(&rig, "/", "", "").contains("Authenticate: Basic"));
    assert!(get(&rig, "/readyz", "", "").starts_with("HTTP/1.1 200"));
    assert!(get(&rig, "/", "", &rig.authority.keystore("other")).starts_with("HTTP/1.1 403"));
    assert!(!Client::plain(rig.metrics).get("/readyz", "").contains("HTTP"));
    let scraper = rig.authority.keystore("scraper");
    let page = eventually("lag is measured over SASL_SSL", || {
        Some(get(&rig, "/metrics", "", &scraper))
            .filter(|it| it.contains("{group=\"readers\",topic"))
    });
    assert!(!page.contains("hunter2"));
    wait_for_log(rig.node(), "user=\"ops\" host=127.0.0.1 listener=METRICS");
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
