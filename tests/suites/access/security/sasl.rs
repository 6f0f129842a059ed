//! SASL logins, sessions and tokens.

use std::{
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    sync::{Arc, Mutex},
    thread,
};

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use millrace_net::{handler::ROWS, security::ClientSecurity, wire::ApiKey};
use millrace_tests::{cluster::eventually, pki::TokenIssuer, wire};

use super::rig::{
    AUTHORIZER, CLOSED, Client, PLAIN, Rig, assert_fails, fixture, wait_for_log, with_length,
};

const WITH_PASSWORDS: [&str; 3] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];

#[test]
fn each_mechanism_takes_the_right_password_only() {
    let mechanisms = WITH_PASSWORDS.join(",");
    let users = ("super.users", "User:ANONYMOUS;User:admin");
    let mut rig = Rig::start("SASL_SSL", &[PLAIN[1], (PLAIN[0].0, &mechanisms), AUTHORIZER, users]);
    rig.run("topics create --topic orders", "").expect("created");
    for (offset, mechanism) in (0..).zip(WITH_PASSWORDS) {
        if mechanism != "PLAIN" {
            let alter = "configs alter --entity-type users --entity-name admin --add-config";
            rig.run(&format!("{alter} {mechanism}=[password=hunter2]"), "").expect("created");
        }
        let mut client = rig.connect(&[]).expect("TLS");
        assert_eq!(client.log_in(mechanism, "admin", "hunter2"), Ok(0));
        assert_eq!(client.produce(&vec![7; 100_000]), Ok(offset));
        for (user, password) in [("admin", "hunter2-app"), ("x\"\ny", "hunter2")] {
            let mut client = rig.connect(&[]).expect("TLS");
            assert_fails(client.log_in(mechanism, user, password), "Invalid username or password");
            assert_fails(client.frame(), CLOSED);
        }
    }
    let mut client = rig.connect(&[]).expect("TLS");
    client.call(ApiKey::ApiVersions, 0, &[]).expect("allowed before a login");
    assert_eq!(client.log_in("PLAIN", "app", "hunter2-app"), Ok(0));
    assert_fails(client.produce(b"a"), "29");
    assert_fails(rig.connect(&[]).expect("TLS").handshake(1, "GSSAPI"), "error 33");
    wait_for_log(rig.node(), r#"audit: authentication failed: user="x\"\ny" host=127.0.0.1"#);
    let described = rig.run("configs describe --entity-type brokers --entity-name 1 --all", "");
    assert!(described.is_ok_and(|it| it.contains("sasl.jaas.config") && !it.contains("hunter2")));
}

#[test]
fn nothing_is_served_before_a_login() {
    let mut rig = Rig::start("SASL_PLAINTEXT", &PLAIN);
    rig.run("topics create --topic orders", "").expect("created");
    let produce = wire::produce_body("orders", 0, &wire::one_record_batch(b"a"));
    let early = [ApiKey::ApiVersions, ApiKey::SaslHandshake];
    for key in ROWS.iter().map(|row| row.api_key).filter(|key| !early.contains(key)) {
        assert_fails(Client::plain(rig.secure).call(key, 1, &[0; 4]), CLOSED);
    }
    assert_fails(Client::plain(rig.secure).produce(b"a"), CLOSED);
    let wrong = wire::request(ApiKey::SaslAuthenticate.code(), 1, 1, &with_length(b"\0admin\0no"));
    for before in [Vec::new(), wrong] {
        let mut client = Client::plain(rig.secure);
        client.handshake(1, "PLAIN").expect("enabled");
        client.send(&[before, wire::request(0, 7, 2, &produce)].concat());
        assert!(!client.read_to_end().contains("orders"));
    }
    let mut client = Client::plain(rig.secure);
    client.send(&(65_u32 << 10).to_be_bytes());
    assert_fails(client.frame(), CLOSED);

    // After version 0 of the handshake, messages have no request header.
    for (password, outcome) in [("no", Err(CLOSED.into())), ("hunter2", Ok(0))] {
        let mut client = Client::plain(rig.secure);
        client.handshake(0, "PLAIN").expect("enabled");
        client.send(&with_length(format!("\0admin\0{password}").as_bytes()));
        assert_eq!(client.frame().and_then(|_| client.produce(b"first")), outcome);
    }
}

#[test]
fn a_session_ends_unless_the_same_user_authenticates_again() {
    let issuer = TokenIssuer::default();
    let mut rig = with_tokens(&issuer);
    rig.node().set("connections.max.reauth.ms", "3600000");
    rig.node().set("listener.name.secure.plain.connections.max.reauth.ms", "50");
    rig.node().start();
    let mut client = Client::plain(rig.secure);
    assert_eq!(client.log_in("PLAIN", "admin", "hunter2"), Ok(50));
    eventually("the session ends", || client.metadata().err());

    let [mut renewed, mut lapsed] = [0; 2].map(|_| Client::plain(rig.secure));
    // The tolerance of 600 s leaves a second or two of a token that has expired.
    let token = eventually("both have a short session", || {
        [renewed, lapsed] = [0; 2].map(|_| Client::plain(rig.secure));
        let token = issuer.token("app", -598);
        present(&mut renewed, &token).and(present(&mut lapsed, &token)).ok().map(|_| token)
    });
    assert_eq!(present(&mut renewed, &issuer.token("app", 86_400)), Ok(3_600_000));
    eventually("the token's session ends", || lapsed.metadata().err());
    assert_eq!(renewed.metadata(), Ok(()));
    assert_fails(present(&mut renewed, &issuer.token("admin", 600)), "user cannot change");
    assert_fails(renewed.frame(), CLOSED);
    assert!(!rig.node().log().contains(&token));
}

fn with_tokens(issuer: &TokenIssuer) -> Rig {
    let mut rig = Rig::configure("SASL_PLAINTEXT", &[(PLAIN[0].0, "PLAIN,OAUTHBEARER"), PLAIN[1]]);
    rig.node().set("sasl.oauthbearer.clock.skew.seconds", "600");
    for (name, value) in issuer.broker_settings().iter().filter_map(|it| it.split_once('=')) {
        rig.node().set(name, value);
    }
    rig
}

fn present(client: &mut Client, token: &str) -> Result<i64, String> {
    client.handshake(1, "OAUTHBEARER")?;
    Ok(client.authenticate(format!("n,,\x01auth=Bearer {token}\x01\x01").as_bytes())?.1)
}

#[test]
fn a_token_needs_a_signature_an_issuer_an_audience_and_an_expiry() {
    let issuer = TokenIssuer::default();
    let mut rig = with_tokens(&issuer);
    rig.node().start();
    let present = |token: &str| present(&mut Client::plain(rig.secure), token);
    let good = issuer.token("app", 3_600);
    assert!(present(&good).is_ok_and(|lifetime_ms| (1..=3_600_000).contains(&lifetime_ms)));
    for (changes, reason) in [
        (r#"{"exp":1}"#, "has expired"),
        (r#"{"nbf":9999999999}"#, "not valid yet"),
        (r#"{"iss":"other"}"#, "another issuer"),
        (r#"{"aud":["other"]}"#, "another audience"),
        (r#"{"aud":[]}"#, "another audience"),
        (r#"{"exp":null}"#, "lacks"),
        (r#"{"iss":null}"#, "lacks"),
        (r#"{"aud":null}"#, "lacks"),
        (r#"{"sub":""}"#, "no user"),
    ] {
        assert_fails(present(&issuer.token_with("app", 3_600, changes)), reason);
    }
    let header = BASE64_URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);
    let unsigned = format!("{header}.{}.", good.split('.').nth(1).expect("claims"));
    for token in [unsigned, TokenIssuer::default().token("app", 3_600), String::new()] {
        assert_fails(present(&token), "not a validly signed JWT");
    }
}

#[test]
fn tokens_and_keys_that_java_has_written_are_verified() {
    let mut rig = with_tokens(&TokenIssuer::default());
    let url = format!("file:{}", fixture("jwks.json"));
    rig.node().set("sasl.oauthbearer.jwks.endpoint.url", &url);
    rig.node().start();
    let present = |name: &str| {
        let mut tokens = include_str!("fixtures/tokens.txt").lines();
        let token = tokens.find_map(|line| line.strip_prefix(name)).expect(name);
        present(&mut Client::plain(rig.secure), token.trim()).map(drop)
    };
    assert_eq!(["RS256", "ES256", "ES384", "ES512"].map(present), [const { Ok(()) }; 4]);
    assert_fails(present("expired"), "has expired");
    assert_fails(present("audience"), "another audience");
    assert_fails(present("critical"), "not a validly signed JWT");
    assert_fails(present("forged"), "not a validly signed JWT");
}

/// An OAuth provider on loopback, which fails until it has an issuer. Returns its URL.
fn provider(issuer: Arc<Mutex<Option<TokenIssuer>>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    thread::spawn(move || {
        for mut socket in listener.incoming().flatten() {
            let lines = BufReader::new(&socket).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let (status, body) = match &*issuer.lock().expect("no panic") {
                Some(it) if head.starts_with("GET /keys ") => (200, it.key_set()),
                Some(it) if head.contains("Basic YXBwOmh1bnRlcjI=") => {
                    (200, format!("{{\"access_token\":\"{}\"}}", it.token("app", 600)))
                }
                _ => (401, String::new()),
            };
            let length = body.len();
            drop(write!(socket, "HTTP/1.1 {status} X\r\nContent-Length: {length}\r\n\r\n{body}"));
            drop(std::io::copy(&mut socket, &mut std::io::sink()));
        }
    });
    url
}

#[test]
fn keys_and_tokens_come_from_a_provider_and_nobody_logs_in_without_keys() {
    let (first, current) = (TokenIssuer::default(), Arc::<Mutex<_>>::default());
    let (mut rig, url, old) =
        (with_tokens(&first), provider(current.clone()), first.token("a", 600));
    let setting = "listener.name.secure.oauthbearer.sasl.oauthbearer.jwks.endpoint.url";
    rig.node().set(setting, &format!("{url}/keys"));
    rig.node().set("sasl.oauthbearer.jwks.endpoint.refresh.ms", "100");
    rig.node().start();
    assert_fails(present(&mut Client::plain(rig.secure), &old), "does not have the key");
    let log_in = |secret| {
        Client::plain(rig.secure).log_in_with(&ClientSecurity::from_settings([
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "OAUTHBEARER"),
            ("sasl.oauthbearer.token.endpoint.url", &url),
            ("sasl.oauthbearer.client.credentials.client.id", "app"),
            ("sasl.oauthbearer.client.credentials.client.secret", secret),
        ])?)
    };
    for (issuer, takes_old) in [(first, true), (TokenIssuer::default(), false)] {
        *current.lock().expect("no panic") = Some(issuer);
        eventually("the broker has the new key", || log_in("hunter2").ok());
        assert_eq!(present(&mut Client::plain(rig.secure), &old).is_ok(), takes_old);
    }
    assert_fails(log_in("wrong"), "401");
}

#[test]
fn an_unknown_user_keeps_its_salt_like_a_known_one() {
    let mut rig = Rig::start("SASL_PLAINTEXT", &[("sasl.enabled.mechanisms", "SCRAM-SHA-256")]);
    let add = "configs alter --user known --add-config SCRAM-SHA-256=[iterations=8192,password=a]";
    rig.run(add, "").expect("a user");
    let salts = |rig: &Rig| {
        ["known", "unknown", "other"].map(|user| {
            let mut client = Client::plain(rig.secure);
            client.handshake(1, "SCRAM-SHA-256").expect("it is enabled");
            let (challenge, _) =
                client.authenticate(format!("n,,n={user},r=a").as_bytes()).expect(user);
            String::from_utf8_lossy(&challenge).split_once(",s=").expect("a salt").1.to_owned()
        })
    };
    let before = salts(&rig);
    rig.node().kill();
    rig.node().start();
    assert_eq!(salts(&rig), before);
    assert!(
        before.iter().all(|it| it.ends_with(",i=8192") && it.len() == before[0].len()),
        "{before:?}"
    );
    assert_ne!(before[1], before[2]);
}
