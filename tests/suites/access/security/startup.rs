//! A node stops rather than protect less than its settings say, and warns about what is open.

use super::rig::{AUTHORIZER, PLAIN, Rig, failed_start, wait_for_log};

/// The protocol, settings separated by `&`, and a part of the error.
const REFUSED: &str = "\
SSL | ssl.keystore.location= | needs a certificate
SSL | ssl.keystore.location=missing.jks | missing.jks: cannot read
SSL | ssl.keystore.location=/dev/zero | larger than
SSL | ssl.client.auth=required & ssl.truststore.location= | need ssl.truststore.location
SSL | ssl.client.auht=required | looks like ssl.client.auth
SSL | listener.name.secure.ssl.client-auth=required | looks like ssl.client.auth
SSL | kafka.ssl.client.auth=required | looks like ssl.client.auth
SSL | listener.name.secur.ssl.client.auth=required | unknown listener
SSL | listener.name.plaintext.ssl.client.auth=required | does not use TLS
SSL | ssl.enabled.protocols=TLSv1.1 | TLSv1.2 or TLSv1.3
SSL | ssl.cipher.suites=TLS_RSA_WITH_NULL_MD5 | no supported suite
SSL | ssl.principal.mapping.rules=RULE:a | rule 1
SSL | principal.builder.class=a.B | cannot load Java classes
SSL | authorizer.class.name=a.B | StandardAuthorizer
SSL | super.users=User:a,User:b | semicolons
SSL | allow.everyone.if.no.acl.found=flase | allow.everyone
SASL_SSL | ssl.key.password=hunter2 | Kerberos
SASL_SSL | sasl.enabled.mechanisms=PLAIN | has no users
SASL_SSL | sasl.enabled.mechanisms=PLAIN & sasl.jaas.config=a.B required a=hunter2; | custom login
SASL_SSL | sasl.enabled.mechanisms=PLAIN & sasl.jaas.config=hunter2 | control flag
SASL_SSL | sasl.enabled.mechanisms=PLAIN & sasl.server.callback.handler.class=a.B | Java classes
SASL_SSL | sasl.enabled.mechanisms=OAUTHBEARER | jwks.endpoint.url is not set
SASL_SSL | sasl.enabled.mechanisms=OAUTHBEARER & sasl.oauthbearer.jwks.endpoint.url=file:a | issuer
SASL_SSL | delegation.token.secret.key=hunter2 | delegation tokens are not supported";

#[test]
fn a_listener_never_starts_weaker_than_configured() {
    for case in REFUSED.lines().map(|line| line.split(" | ").collect::<Vec<_>>()) {
        let settings = case[1].split(" & ").filter_map(|it| it.split_once('='));
        let settings: Vec<_> = [AUTHORIZER].into_iter().chain(settings).collect();
        let log = failed_start(Rig::configure(case[0], &settings).node());
        assert!(log.contains(case[2]) && !log.contains("hunter2"), "{case:?}: {log}");
    }
}

#[test]
fn the_tls_settings_of_other_software_are_only_warned_about() {
    let names = [
        "zookeeper.ssl.keystore.location",
        "zookeeper.ssl.truststore.password",
        "confluent.ssl.truststore.location",
        "ldap.sasl.jaas.config",
        "listener.name.secure.confluent.ssl.truststore.location",
    ];
    let mut rig = Rig::start("SSL", &names.map(|name| (name, "hunter2")));
    names.iter().for_each(|name| wait_for_log(rig.node(), name));
}

#[test]
fn open_listeners_on_public_addresses_and_readable_keys_are_warned_about() {
    use std::{fs, os::unix::fs::PermissionsExt};
    let mut rig = Rig::configure("SASL_PLAINTEXT", &PLAIN);
    let node = rig.node();
    let (listeners, keystore) = (node.setting("listeners"), node.setting("ssl.keystore.location"));
    let (listeners, warning) = (listeners.to_owned(), format!("read the secrets in {keystore}"));
    fs::set_permissions(keystore, fs::Permissions::from_mode(0o644)).expect("our file");
    node.start();
    wait_for_log(node, &warning);
    wait_for_log(node, "no effect in Millrace: ssl.keystore.location");
    assert!(!node.log().contains("docs/security.md"));
    node.kill();
    node.set("advertised.listeners", &listeners);
    node.set("listeners", &listeners.replace("127.0.0.1", "0.0.0.0"));
    node.start();
    wait_for_log(node, "accepts connections without authentication");
    wait_for_log(node, "takes passwords or tokens without TLS");
}

#[test]
fn a_check_for_revoked_certificates_is_refused_and_not_dropped() {
    let mut rig = Rig::configure("SSL", &[("ssl.client.auth", "required")]);
    rig.node().launch_with(&["env", "KAFKA_OPTS=-Dcom.sun.net.ssl.checkRevocation=true"]);
    let log = failed_start(rig.node());
    assert!(log.contains("listener SECURE") && log.contains("no revocation lists"), "{log}");
    rig.node().unset("ssl.client.auth");
    rig.node().start();

    let file = rig.node().data_dir().with_file_name("client.properties");
    let settings = "security.protocol=SSL\nssl.crl.location=revoked.pem\n";
    std::fs::write(&file, settings).expect("our own folder");
    let refused = rig.run(&format!("topics list --command-config {}", file.display()), "");
    assert!(refused.is_err_and(|it| it.contains("revocation lists are not supported")));
}
