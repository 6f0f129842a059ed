//! The SASL messages, against the example of RFC 7677 and against mutations.

use std::sync::Arc;

use base64::{Engine, prelude::BASE64_STANDARD};
use millrace_engine::fuzz;

use super::{scram::Challenge, *};
use crate::security::Settings;
use crate::security::scram::{
    ScramCredential,
    ScramMechanism::{self, Sha256},
    credential, salted_password,
};

const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
const CLIENT_FIRST: &str = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
const SERVER_FIRST: &str =
    "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
const CLIENT_FINAL: &str = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                            p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
const SERVER_FINAL: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

fn users() -> impl Fn(&str, ScramMechanism) -> Option<ScramCredential> {
    let salt = BASE64_STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").expect("Base64");
    let stored = credential(Sha256, &salted_password(Sha256, "pencil", &salt, 4096), &salt, 4096);
    move |user, _| ["user", "a=2C,b"].contains(&user).then(|| stored.clone())
}

#[test]
fn both_sides_of_scram_follow_the_rfcs_example() {
    let (challenge, first) =
        Challenge::new(Sha256, CLIENT_FIRST, SERVER_NONCE, &users()).expect("valid");
    assert_eq!(first, SERVER_FIRST);
    let client = scram::client_final(Sha256, "pencil", &CLIENT_FIRST[3..], SERVER_FIRST);
    assert_eq!(client, Ok((CLIENT_FINAL.into(), SERVER_FINAL.into())));
    let (identity, last) = challenge.verify(CLIENT_FINAL, &users()).expect("valid");
    assert_eq!([identity.user, last], ["user", SERVER_FINAL]);
}

#[test]
fn scram_refuses_replays_and_other_identities_and_hides_unknown_users() {
    let users = users();
    let begin = |message: &str, nonce| Challenge::new(Sha256, message, nonce, &users);
    let replayed = begin(CLIENT_FIRST, "fresh").expect("valid").0.verify(CLIENT_FINAL, &users);
    assert!(replayed.is_err_and(|it| it.reason.contains("nonce")));
    for wrong in ["n,a=admin,n=user,r=a", "n,,n=user,r=a,tokenauth=true", "p=x,,n=user,r=a"] {
        assert!(begin(wrong, "b").is_err(), "{wrong}");
    }
    let challenge = |message| begin(message, SERVER_NONCE).expect("valid").0;
    assert!(challenge(CLIENT_FIRST).verify(CLIENT_FINAL, &|_, _| None).is_err(), "deleted");
    let as_franz_go = CLIENT_FIRST.replace(",,", ",a=user,");
    assert!(challenge(&as_franz_go).verify(CLIENT_FINAL, &users).is_ok());
    assert!(begin(&format!("n,,n=user,r={}", "a".repeat(5_000)), "b").is_err());
    let unknown = || begin(&CLIENT_FIRST.replace("user", "nobody"), SERVER_NONCE).expect("valid");
    assert_eq!(unknown().1, unknown().1, "the salt is stable");
    assert_eq!(
        unknown().0.verify(CLIENT_FINAL, &users),
        Err(Rejection::of("nobody", WRONG_PASSWORD))
    );
}

#[test]
fn a_scram_client_checks_the_server() {
    let settings = Settings::from_iter([("sasl.username", "a=2C,b"), ("sasl.password", "pencil")]);
    let credentials = Credentials::load(Mechanism::Scram(Sha256), &settings).expect("valid");
    let (mut client, mut response) = (credentials.exchange().expect("no I/O"), Vec::new());
    let mut server = ServerExchange::new(Arc::default(), Mechanism::Scram(Sha256));
    for _ in 0..2 {
        let message = client.step(&response).expect("valid").expect("a message");
        response = server.step(&message, &users()).expect("valid").0;
    }
    assert!(client.step(SERVER_FINAL.as_bytes()).is_err() && client.step(b"").is_err());
    assert_eq!(client.step(&response), Ok(None));
    for (from, to) in [("4096", "1"), ("4096", "4000000000"), ("r=rO", "r=xx")] {
        let first = SERVER_FIRST.replace(from, to);
        assert!(scram::client_final(Sha256, "pencil", &CLIENT_FIRST[3..], &first).is_err());
    }
}

#[test]
fn hostile_scram_messages_never_log_in() {
    let users = users();
    fuzz::reaching_runs(|random| {
        let mut messages = [CLIENT_FIRST, CLIENT_FINAL, SERVER_FIRST].map(Vec::from);
        let changed = random.below(3);
        fuzz::damage(random, &mut messages[changed], CLIENT_FINAL.as_bytes());
        let [first, last, server] = messages.map(|it| String::from_utf8_lossy(&it).into_owned());
        assert!(scram::client_final(Sha256, "pencil", "n=user,r=another", &server).is_err());
        let Ok((challenge, _)) = Challenge::new(Sha256, &first, SERVER_NONCE, &users) else {
            return false;
        };
        let is_original = first == CLIENT_FIRST && last == CLIENT_FINAL;
        assert_eq!(challenge.verify(&last, &users).is_ok(), is_original, "{first:?} {last:?}");
        !is_original
    });
}

#[test]
fn hostile_plain_and_oauthbearer_messages_never_log_in() {
    let keys = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&keys, r#"{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}"#).expect("written");
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required user_a=secret;";
    let authenticator = Authenticator::load(&Settings::from_iter([
        ("sasl.enabled.mechanisms", "PLAIN,OAUTHBEARER"),
        ("plain.sasl.jaas.config", module),
        ("sasl.oauthbearer.jwks.endpoint.url", &format!("file:{}", keys.path().display())),
        ("sasl.oauthbearer.expected.issuer", "i"),
        ("sasl.oauthbearer.expected.audience", "k"),
    ]));
    let authenticator = authenticator.expect("valid");
    let logs_in = |mechanism, message: &[u8]| {
        ServerExchange::new(authenticator.clone(), mechanism).step(message, &|_, _| None).is_ok()
    };
    // Anyone who can read a symmetric key of the set could have signed this.
    let key = jsonwebtoken::EncodingKey::from_secret(b"secret").expect("a key");
    let claims = serde_json::json!({ "sub": "a", "iss": "i", "aud": "k", "exp": u32::MAX });
    let token = jsonwebtoken::encode(&Default::default(), &claims, &key).expect("signed");
    let bearer = format!("n,a=a,\x01auth=Bearer {token}\x01x=y\x01\x01").into_bytes();
    let right: [&[u8]; 2] = [b"\0a\0secret", b"a\0a\0secret"];
    assert!(right.iter().all(|message| logs_in(Mechanism::Plain, message)));
    assert!(!logs_in(Mechanism::OAuthBearer, &bearer));
    fuzz::runs(|random| {
        let mut message = random.pick(&[right[0], right[1], &bearer]).to_vec();
        fuzz::damage(random, &mut message, &bearer);
        assert_eq!(logs_in(Mechanism::Plain, &message), right.contains(&&message[..]));
        assert!(!logs_in(Mechanism::OAuthBearer, &message));
    });
}
