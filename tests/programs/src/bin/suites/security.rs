//! The SASL and TLS listeners of a suite that has a user. They take the two ports after each
//! node's plaintext port, because kafka-go expects SASL there.

use std::net::SocketAddr;

use millrace_net::client::{
    admin::{Admin, ScramMechanism},
    config::ClientConfig,
};
use millrace_tests::{install::Outcome, pki::Authority};

/// How many ports in a row a node with these listeners takes.
pub(crate) const PORTS_PER_NODE: u16 = 3;
/// How far the `SASL_PLAINTEXT` port is from the plaintext port.
pub(crate) const SASL_OFFSET: u16 = 1;
/// How far the `SSL` port is from it.
pub(crate) const TLS_OFFSET: u16 = 2;

const SCRAM_ITERATIONS: u32 = 4096;

/// The user that a suite's tests log in as, with PLAIN or SCRAM.
pub(crate) struct User {
    /// Its name.
    pub name: &'static str,
    /// Its password.
    pub password: &'static str,
}

impl User {
    /// The broker settings of both listeners, with a certificate from `authority`.
    pub(crate) fn broker_settings(&self, authority: &Authority) -> Vec<(&'static str, String)> {
        let Self { name, password } = self;
        let package = "org.apache.kafka.common.security";
        let plain =
            format!("{package}.plain.PlainLoginModule required user_{name}=\"{password}\";");
        let scram = format!("{package}.scram.ScramLoginModule required;");
        let protocols =
            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SSL:SSL";
        vec![
            ("listener.security.protocol.map", protocols.into()),
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512".into()),
            ("listener.name.sasl_plaintext.plain.sasl.jaas.config", plain),
            ("listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config", scram.clone()),
            ("listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config", scram),
            ("ssl.keystore.type", "PEM".into()),
            ("ssl.keystore.location", authority.keystore("broker")),
        ]
    }

    /// Creates its SCRAM credentials through the plaintext listener.
    ///
    /// # Errors
    /// The broker refuses them.
    pub(crate) fn create(&self, bootstrap: &str) -> Outcome<()> {
        let mut admin = Admin::connect(ClientConfig::new(bootstrap))?;
        for mechanism in [ScramMechanism::Sha256, ScramMechanism::Sha512] {
            admin.set_credential(self.name, mechanism, self.password, SCRAM_ITERATIONS)?;
        }
        Ok(())
    }
}

/// Both listeners of the node with this plaintext port, as the setting `listeners` lists them.
pub(crate) fn listeners(host: &str, port: u16) -> String {
    format!("SASL_PLAINTEXT://{host}:{},SSL://{host}:{}", port + SASL_OFFSET, port + TLS_OFFSET)
}

/// The address of the listener at `offset` from a node's plaintext address.
///
/// # Errors
/// `plaintext` is not an IP address with a port.
pub(crate) fn address(plaintext: &str, offset: u16) -> Outcome<String> {
    let plaintext: SocketAddr = plaintext.parse()?;
    Ok(SocketAddr::new(plaintext.ip(), plaintext.port() + offset).to_string())
}
