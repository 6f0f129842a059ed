//! TLS, SASL and ACLs on the nodes' client listeners, and the users that log in there.

use std::{
    fs,
    net::IpAddr,
    path::{Path, PathBuf},
    process::Command,
};

use millrace_net::client::security::SecuritySettings;
use millrace_tests::{broker, cluster::Node, command, install::Outcome, view::Servers};

use crate::nodes::Nodes;

/// The super user. It logs in with PLAIN, because a new cluster has no SCRAM user.
pub(crate) const ADMIN: &str = "admin";

/// The user of the load, which has only its ACLs.
pub(crate) const APP: &str = "app";

/// The password of both.
pub(crate) const PASSWORD: &str = "soak-secret";

/// Each node has a network namespace to itself, so this port is free.
const METRICS_PORT: u16 = 9404;

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";

/// Makes the settings of clients.
pub(crate) struct Logins {
    bootstrap: String,
    truststore: String,
    admin_file: PathBuf,
}

impl Logins {
    /// Secures the client and metrics listeners of nodes that do not run yet.
    pub(crate) fn secure(nodes: &mut Nodes, folder: &Path) -> Outcome<Self> {
        nodes.cluster.nodes().iter_mut().for_each(secure);
        let (bootstrap, truststore) = (nodes.cluster.bootstrap(), nodes.authority.truststore());
        let logins = Self { bootstrap, truststore, admin_file: folder.join("admin.properties") };
        fs::write(&logins.admin_file, logins.properties(ADMIN, PASSWORD))?;
        Ok(logins)
    }

    /// The text of a user's properties file, for Java's clients and ours.
    pub(crate) fn properties(&self, user: &str, password: &str) -> String {
        let (mechanism, module) =
            if user == ADMIN { ("PLAIN", PLAIN) } else { ("SCRAM-SHA-512", SCRAM) };
        format!(
            "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\n\
             sasl.mechanism={mechanism}\n\
             sasl.jaas.config={module} username=\"{user}\" password=\"{password}\";\n",
            self.truststore
        )
    }

    /// The super user's properties file.
    pub(crate) fn admin_file(&self) -> &Path {
        &self.admin_file
    }

    /// How a native client connects as this user.
    pub(crate) fn servers(&self, user: &str, password: &str) -> Outcome<Servers> {
        let (mut settings, text) = (SecuritySettings::default(), self.properties(user, password));
        for (name, value) in text.lines().filter_map(|line| line.split_once('=')) {
            assert!(settings.set_if_known(name, value), "{name} is a security setting");
        }
        Ok(Servers { bootstrap: self.bootstrap.clone(), security: settings.build()? })
    }

    /// Runs a `millrace` command as the super user once, and returns its output.
    pub(crate) fn try_command(&self, words: &str, input: &str) -> Outcome<String> {
        let mut command = bounded_millrace();
        command.args(words.split_whitespace()).args(["-b", &self.bootstrap, "--command-config"]);
        command.arg(&self.admin_file);
        output_of(command, input).map_err(|it| format!("millrace {words}: {it}").into())
    }

    /// The same, but repeats a command that fails, as an operator would during a fail-over.
    pub(crate) fn command(&self, words: &str, input: &str) -> Outcome<String> {
        let attempt = || self.try_command(words, input).inspect_err(|it| println!("again: {it}"));
        millrace_tests::view::patiently(attempt)
    }

    /// The metrics page of the node on `host`.
    pub(crate) fn scrape(&self, host: IpAddr) -> Outcome<String> {
        let mut curl = Command::new("curl");
        curl.args(["-sSf", "--noproxy", "*", "--max-time", "20", "--cacert", &self.truststore]);
        curl.args(["--user", &format!("{ADMIN}:{PASSWORD}")]);
        curl.arg(format!("https://{host}:{METRICS_PORT}/metrics"));
        output_of(curl, "")
    }
}

/// The `millrace` binary, which is ended if it hangs.
pub(crate) fn bounded_millrace() -> Command {
    let mut command = broker::millrace(Path::new("timeout"));
    command.arg("10m").arg(broker::binary());
    command
}

/// The standard output of a command that succeeds. An error has all that it printed.
pub(crate) fn output_of(command: Command, input: &str) -> Outcome<String> {
    let output = command::finish(command, input);
    let [printed, said] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    if !output.status.success() {
        return Err(format!("{}: {printed}{}", output.status, said.trim_end()).into());
    }
    Ok(printed.into_owned())
}

fn secure(node: &mut Node) {
    let listeners = node.setting("listeners").replace("PLAINTEXT://", "CLIENT://");
    node.set("listeners", &listeners);
    node.set("listener.security.protocol.map", "CLIENT:SASL_SSL,CONTROLLER:SASL_SSL");
    node.set("listener.name.client.sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512");
    let users = format!("{PLAIN} user_{ADMIN}=\"{PASSWORD}\";");
    node.set("listener.name.client.plain.sasl.jaas.config", &users);
    node.set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    node.set("super.users", &format!("User:{ADMIN}"));
    node.set("millrace.metrics.listener", &format!("{}:{METRICS_PORT}", node.address().ip()));
    node.set("millrace.metrics.ssl.enable", "true");
}
