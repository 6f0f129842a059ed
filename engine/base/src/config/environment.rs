//! Settings in environment variables: `MILLRACE_*`, and `KAFKA_*` as Kafka's container image reads
//! them. The caller hands in the variables.

use super::{Origin, definition::split_list, lookup::all_names, source::Written};

/// Whether `KAFKA_*` variables are settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KafkaVariables {
    Read,
    Ignore,
}

/// Variables of `MILLRACE_*` form that are not settings: switches of the test suites.
const NOT_SETTINGS: [&str; 3] = ["MILLRACE_FUZZ_", "MILLRACE_LOG_SEED", "MILLRACE_TEST_"];

/// Starts of the `KAFKA_*` variables that configure the JVM or the image instead of the broker.
const OF_THE_JVM: [&str; 8] = [
    "GC_LOG_OPTS",
    "HEAP_OPTS",
    "JMX_",
    "JVM_PERFORMANCE_OPTS",
    "LOG4J_",
    "OPTS",
    "TOOLS_LOG4J_",
    "VERSION",
];

/// The environment variable of a setting: its name in upper case with dots as underscores, after
/// `MILLRACE_`, which our own settings already start with (`log.retention.ms` is
/// `MILLRACE_LOG_RETENTION_MS`, `millrace.shards` is `MILLRACE_SHARDS`).
pub(crate) fn environment_name(name: &str) -> String {
    let upper = name.to_ascii_uppercase().replace('.', "_");
    if upper.starts_with("MILLRACE_") { upper } else { format!("MILLRACE_{upper}") }
}

/// The settings in `MILLRACE_*` variables. A variable that matches no setting keeps its own name.
pub(super) fn millrace_settings(variables: &[(String, String)]) -> impl Iterator<Item = Written> {
    let ours = variables.iter().filter(|(variable, text)| {
        variable.starts_with("MILLRACE_")
            && !NOT_SETTINGS.iter().any(|other| variable.starts_with(other))
            && !is_of_a_service(variable, text)
    });
    ours.map(|(variable, text)| {
        let known = all_names().find(|name| environment_name(name) == *variable);
        let prefixed = || {
            let rest = variable.strip_prefix("MILLRACE_")?;
            let is_prefixed =
                ["LISTENER_NAME_", "CONFIG_PROVIDERS_"].map(|it| rest.starts_with(it));
            is_prefixed.contains(&true).then(|| setting_name(rest))
        };
        let name = known.map(str::to_owned).or_else(prefixed);
        let origin = Origin::Environment(variable.clone());
        Written::new(name.as_deref().unwrap_or(variable), text, origin)
    })
}

/// Appends the settings in `KAFKA_*` variables to those of the file.
pub(super) fn add_kafka_settings(variables: &[(String, String)], all: &mut Vec<Written>) {
    let mut advertised = None;
    // Aliases come first, so that a variable with the setting's own name wins.
    let aliases = variables.iter().filter_map(|(variable, text)| {
        Some(Written::new(&aliased(variable)?, text, Origin::Environment(variable.clone())))
    });
    all.extend(aliases.filter(|it| !it.text.is_empty()));
    for (variable, text) in variables.iter().filter(|(variable, _)| aliased(variable).is_none()) {
        let Some(rest) = variable.strip_prefix("KAFKA_") else { continue };
        if OF_THE_JVM.iter().any(|it| rest.starts_with(it)) || is_of_a_service(variable, text) {
            continue;
        }
        // Bitnami's image has `KAFKA_CFG_`. Ignoring those could drop an authorizer or TLS.
        let name = setting_name(rest.strip_prefix("CFG_").unwrap_or(rest));
        let written = Written::new(&name, text, Origin::Environment(variable.clone()));
        if name == "advertised.listeners" && !text.trim().is_empty() {
            advertised = Some(written.clone());
        }
        all.push(written);
    }
    // As in the image, the advertised ports are bound on all interfaces by default.
    if let Some(advertised) = advertised
        && !all.iter().any(|it| it.name == "listeners")
    {
        let bound = split_list(&advertised.text).into_iter().map(on_all_interfaces);
        let bound = bound.collect::<Vec<_>>().join(",");
        all.push(Written::new("listeners", &bound, advertised.origin));
    }
}

/// The setting for which Bitnami's image has a variable with another name.
fn aliased(variable: &str) -> Option<String> {
    let name = match variable.strip_prefix("KAFKA_")? {
        "MAX_MESSAGE_BYTES" => "message.max.bytes",
        "SEGMENT_BYTES" => "log.segment.bytes",
        "TLS_CLIENT_AUTH" => "ssl.client.auth",
        other => {
            let listener = other.strip_prefix("TLS_")?.strip_suffix("_CLIENT_AUTH")?;
            return Some(format!("listener.name.{}.ssl.client.auth", listener.to_lowercase()));
        }
    };
    Some(name.to_owned())
}

/// One underscore stands for a dot, two for an underscore and three for a hyphen. As in Bitnami's
/// image, the listeners `SASL_SSL` and `SASL_PLAINTEXT` may be written with one underscore.
fn setting_name(variable: &str) -> String {
    let name =
        variable.to_ascii_lowercase().replace('_', ".").replace("...", "-").replace("..", "_");
    match name.strip_prefix("listener.name.sasl.") {
        Some(rest)
            if (rest.starts_with("ssl.") || rest.starts_with("plaintext."))
                && all_names().all(|known| known != rest) =>
        {
            format!("listener.name.sasl_{rest}")
        }
        _ => name,
    }
}

fn on_all_interfaces(listener: String) -> String {
    match (listener.split_once("://"), listener.rsplit_once(':')) {
        (Some((name, _)), Some((_, port))) => format!("{name}://0.0.0.0:{port}"),
        _ => listener,
    }
}

/// Whether Kubernetes has set it: a container finds the address and ports of each service of its
/// namespace in such variables, including a service called `millrace` or `kafka`.
pub(super) fn is_of_a_service(name: &str, text: &str) -> bool {
    let of_a_port = |rest: &str| rest.starts_with(|first: char| first.is_ascii_digit());
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || name.ends_with("_PORT") && text.contains("://")
        || name.split("_PORT_").skip(1).any(of_a_port)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(variables: &[&str]) -> Vec<String> {
        let variables: Vec<_> = variables.iter().map(|&it| (it.into(), "1".into())).collect();
        let mut all = Vec::new();
        add_kafka_settings(&variables, &mut all);
        all.into_iter().map(|it| it.name).collect()
    }

    #[test]
    fn bitnamis_aliases_come_before_the_variables_that_override_them() {
        assert_eq!(
            names(&["KAFKA_CFG_NODE_ID", "KAFKA_TLS_CLIENT_AUTH", "KAFKA_TLS_IN_1_CLIENT_AUTH"]),
            ["ssl.client.auth", "listener.name.in_1.ssl.client.auth", "node.id"]
        );
    }

    #[test]
    fn the_listener_sasl_ssl_is_told_from_the_listener_sasl() {
        assert_eq!(
            names(&[
                "KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH",
                "KAFKA_CFG_LISTENER_NAME_SASL_SSL_CLIENT_AUTH",
            ]),
            ["listener.name.sasl_ssl.ssl.client.auth", "listener.name.sasl.ssl.client.auth"]
        );
    }
}
