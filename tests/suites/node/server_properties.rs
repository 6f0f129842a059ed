//! The settings that start a Kafka broker start Millrace: files, variables and config providers.

use std::{
    fs,
    time::{Duration, Instant},
};

use millrace_engine::config::{BrokerConfig, Sources};
use millrace_net::client::{admin::Admin, config::ClientConfig};
use millrace_tests::{
    broker::{Broker, Options, binary, fresh_folder, millrace},
    command::{failed, finish},
    speed::TIMEOUT,
    wire::Connection,
};

/// The start of a file for a single Kafka node.
const KRAFT: &str = "process.roles=broker,controller\nnode.id=1\n\
    controller.quorum.voters=1@127.0.0.1:32181\ncontroller.listener.names=CONTROLLER\n\
    listeners=PLAINTEXT://127.0.0.1:32180,CONTROLLER://127.0.0.1:32181\n\
    offsets.topic.replication.factor=1\nlog.dirs=data\n";

const PROVIDERS: &str = "config.providers=file,dir,env\n\
    config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
    config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n\
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n";

/// What `millrace config explain` made of a file.
struct Explained {
    is_accepted: bool,
    printed: String,
    said: String,
}

impl Explained {
    /// The value and the origin of a setting.
    fn row(&self, name: &str) -> (&str, &str) {
        assert!(self.is_accepted, "{}", self.said);
        let row = self.printed.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix('='));
        row.and_then(|it| it.split_once("    # ")).unwrap_or_else(|| panic!("no row {name}"))
    }

    fn value(&self, name: &str) -> &str {
        self.row(name).0
    }

    /// Checks the exit code, and that standard error is one line with all of `words`.
    fn assert_says(&self, is_accepted: bool, words: &[&str]) {
        assert_eq!(self.is_accepted, is_accepted, "{}", self.said);
        assert_eq!(self.said.lines().count(), 1, "{}", self.said);
        for word in words {
            assert!(self.said.contains(word), "no `{word}` in: {}", self.said);
        }
    }
}

/// Explains `file` in a folder that also has `site/rack` and `site/more.properties`.
fn explain_with(file: &[u8], arguments: &[&str], variables: &[(&str, &str)]) -> Explained {
    let folder = fresh_folder("server-properties");
    fs::create_dir(folder.path().join("site")).expect("a fresh folder");
    for (name, content) in [
        ("server.properties", file),
        ("site/rack", b"hall-2\n"),
        ("site/more.properties", b"partitions=6\r\nword=hunter2\r\n"),
    ] {
        fs::write(folder.path().join(name), content).expect("a fresh folder");
    }
    let mut command = millrace(binary());
    command.args(["config", "explain", "--config", "server.properties"]).args(arguments);
    command.current_dir(folder.path()).env_clear().envs(variables.iter().copied());
    let output = finish(command, "");
    let [printed, said] = [output.stdout, output.stderr].map(String::from_utf8);
    let (printed, said) = (printed.expect("text"), said.expect("text"));
    Explained { is_accepted: output.status.success(), printed, said }
}

fn explain(file: impl AsRef<[u8]>) -> Explained {
    explain_with(file.as_ref(), &[], &[])
}

/// Starts a broker from `file`, with a port and a data directory of the test's own.
fn start(file: &[u8]) -> Broker {
    let folder = fresh_folder("server-properties");
    let path = folder.path().join("server.properties");
    fs::write(&path, file).expect("a fresh folder");
    let arguments = vec!["--config".to_owned(), path.display().to_string()];
    Broker::start(Options { arguments, ..Options::default() }.with_shards(1))
}

#[test]
fn comments_in_any_encoding_and_cr_line_ends_are_read_as_in_java() {
    let gbk = b"# \xb6\xa9\xb5\xa5\xb7\xfe\xce\xf1\xc5\xe4\xd6\xc3\nnum.partitions=3\n";
    // The second byte of the last GBK character is a backslash.
    let backslash = b"# \xd5\x5c\nnum.partitions=3\n";
    for file in [&b"# Gr\xf6\xdfe\nnum.partitions=3\n"[..], gbk, backslash] {
        assert_eq!(explain(file).row("num.partitions"), ("3", "server.properties:2"));
    }
    let cr = explain("# Orders\rnum.partitions=3\rlog.retention.hours=720\r");
    assert_eq!(cr.value("num.partitions"), "3");
    assert_eq!(cr.row("log.retention.hours"), ("720", "server.properties:3"));
    let kraft = [b"# Testrechner f\xfcr das B\xfcro\n", KRAFT.as_bytes()].concat();
    assert_eq!(explain(kraft).row("node.id"), ("1", "server.properties:3"));
    explain("").assert_says(true, &["server.properties", "is empty"]);
}

#[test]
fn one_warning_lists_everything_that_is_ignored() {
    let leftovers = [
        "inter.broker.protocol.version",
        "log.message.format.version",
        "zookeeper.connection.timeout.ms",
        "confluent.support.metrics.enable",
        "reserved.broker.max.id",
        "advertised.host.name",
        "offsets.commit.required.acks",
        "max.partition.fetch.bytes",
        "super.users",
        "num.io.threads",
        "listener.name.plaintext.ssl.keystore.location",
    ];
    let lines = leftovers.map(|name| format!("{name}=3\n")).concat();
    let file = format!("{KRAFT}{lines}num.partition=3\nretention.ms=5\ncolour=red\n");
    let words = [
        "have no effect in Millrace: ",
        &leftovers.join(", ").replace("host.name", "host.name (use advertised.listeners)"),
        "unknown settings: num.partition (server.properties:19; did you mean num.partitions?), \
         retention.ms (server.properties:20; did you mean log.retention.ms?), \
         colour (server.properties:21)",
    ];
    explain(&file).assert_says(true, &words);
    explain_with(file.as_bytes(), &["--strict-config"], &[]).assert_says(false, &words);
    explain(file + "millrace.config.strict=TRUE").assert_says(false, &words);
    let strict = explain_with(b"num.partitions=3", &["--strict-config"], &[]);
    assert_eq!((strict.value("num.partitions"), strict.said.as_str()), ("3", ""));
}

#[test]
fn a_broker_starts_from_old_names_prefixes_and_a_provider() {
    let site = fresh_folder("site");
    fs::write(site.path().join("rack"), "hall-2").expect("a fresh folder");
    let settings = format!(
        "{PROVIDERS}broker.rack=${{dir:{}:rack}}\nreserved.broker.max.id=2000\n\
         listener.name.plaintext.max.connections=500\nsuper.users=User:ops\n\
         ssl.key.password=hunter2\nvendor.license=hunter2\n",
        site.path().display()
    );
    let broker = start(&[b"# f\xfcr das B\xfcro\n", settings.as_bytes()].concat());
    let mut admin = Admin::connect(ClientConfig::new(broker.bootstrap())).expect("it answers");
    let cluster = admin.metadata(None).expect("it answers");
    let racks: Vec<_> = cluster.brokers.values().map(|it| it.rack.as_deref()).collect();
    assert_eq!(racks, [Some("hall-2")]);
    let log = broker.log();
    let warnings: Vec<_> = log.lines().filter(|it| it.contains("ignoring")).collect();
    let [warning] = warnings[..] else { panic!("not one warning: {log}") };
    assert!(warning.ends_with("reserved.broker.max.id, super.users, ssl.key.password"), "{log}");
    assert!(warning.contains("vendor.license") && !log.contains("hunter2"), "{log}");
}

#[test]
fn a_listener_has_its_own_connection_limit() {
    let prefixed = explain(format!("{KRAFT}listener.name.plaintext.max.connections=500"));
    assert_eq!(prefixed.value("listener.name.plaintext.max.connections"), "500");
    explain("listener.name.other.max.connections=5").assert_says(true, &["no effect", "other"]);
    explain("listener.name.plaintext.max.connections=few").assert_says(false, &["=few"]);

    let broker = start(b"listener.name.plaintext.max.connections=2");
    let connect = || {
        let mut link = Connection::open(broker.address()).ok()?;
        link.api_versions().ok().map(|_| link)
    };
    // The broker may not have seen the end of an earlier connection yet.
    let connect_soon = || {
        let started = Instant::now();
        loop {
            if let Some(link) = connect() {
                return link;
            }
            assert!(started.elapsed() < TIMEOUT, "no place became free");
            std::thread::sleep(Duration::from_millis(5));
        }
    };
    let (first, _second) = (connect_soon(), connect_soon());
    assert!(connect().is_none(), "a third connection was served");
    drop(first);
    connect_soon();
}

#[test]
fn a_misspelled_millrace_setting_or_lost_protection_stops_the_startup() {
    for name in ["millrace.shard", "milrace.shards", "Millrace.Shards", "millrace_shards"] {
        explain(format!("{name}=1")).assert_says(false, &[name, "did you mean millrace.shards?"]);
    }
    let map = "listeners=IN://localhost:1\nlistener.security.protocol.map=IN:sasl_ssl";
    explain(map).assert_says(false, &["SASL_SSL"]);
    explain("authorizer.class.name=a.B").assert_says(false, &["authorization"]);
    for variable in ["KAFKA_AUTHORIZER_CLASS_NAME", "KAFKA_CFG_AUTHORIZER_CLASS_NAME"] {
        let explained = explain_with(b"#", &["--kafka-env"], &[(variable, "a.B")]);
        explained.assert_says(false, &[variable, "authorization"]);
    }
    let provided = format!("{PROVIDERS}authorizer.class.name=${{env:CLASS}}");
    explain_with(provided.as_bytes(), &[], &[("CLASS", "a.B")]).assert_says(false, &["authoriz"]);
    explain(provided).assert_says(false, &["CLASS is not set"]);
}

#[test]
fn config_providers_give_values_within_their_limits() {
    let with = |lines: &str| {
        explain_with(format!("{PROVIDERS}{lines}").as_bytes(), &[], &[("ZONE", "eu")])
    };
    let all = with(
        "num.partitions=${file:site/more.properties:partitions}\n\
         broker.rack=${env:ZONE}/${dir:site:rack}\nlog.dirs=/${other:x}/${env:ZONE}",
    );
    assert_eq!((all.value("num.partitions"), all.value("broker.rack")), ("6", "eu/hall-2"));
    assert_eq!((all.value("log.dirs"), all.said.as_str()), ("/${other:x}/eu", ""));
    with("ssl.key.password=${file:missing:key}").assert_says(true, &["ssl.key.password"]);
    for (lines, cause) in [
        ("broker.rack=${file:missing:key}", "missing: No such file"),
        ("broker.rack=${file:site/more.properties:key}", "has no setting key"),
        ("broker.rack=${dir:site:../server.properties}", "not the name of a file"),
        ("broker.rack=${env:site:ZONE}", "expected ${env:VARIABLE}"),
        ("broker.rack=${env:ZONE}\nconfig.providers.env.param.allowlist.pattern=Z", "not match"),
        ("broker.rack=${dir:site:rack}\nconfig.providers.dir.param.allowed.paths=/a", "outside"),
        ("broker.rack=${dir:/a/../b:c}\nconfig.providers.dir.param.allowed.paths=/a", "outside"),
        ("broker.rack=${env:ZONE}\nconfig.providers.env.class=a.Vault", "a.Vault is not supp"),
    ] {
        with(lines).assert_says(false, &["server.properties:5: broker.rack=", cause]);
    }
    let ill_typed = with("num.partitions=${file:site/more.properties:word}");
    ill_typed.assert_says(false, &["Not a number"]);
    assert!(!ill_typed.said.contains("hunter2"), "{}", ill_typed.said);
}

#[test]
fn kafka_variables_are_read_only_with_the_flag() {
    let variables = [
        ("KAFKA_NUM_PARTITIONS", "4"),
        ("KAFKA_LOG_RETENTION_HOURS", "5"),
        ("MILLRACE_LOG_RETENTION_HOURS", "6"),
        ("KAFKA_ADVERTISED_LISTENERS", "IN_1://kafka:29092"),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "IN_1:PLAINTEXT"),
        ("KAFKA_LISTENER_NAME_IN__1_MAX_CONNECTIONS", "7"),
        ("KAFKA_A___B_C", "1"),
        ("KAFKA_HEAP_OPTS", "-Xmx1G"),
        ("KAFKA_PORT", "tcp://10.0.0.11:9092"),
    ];
    let without = explain_with(b"num.partitions=3", &[], &variables);
    assert_eq!((without.value("num.partitions"), without.said.as_str()), ("3", ""));
    let with = explain_with(b"num.partitions=3", &["--kafka-env"], &variables);
    assert_eq!(with.row("num.partitions"), ("4", "KAFKA_NUM_PARTITIONS"));
    assert_eq!(with.value("log.retention.hours"), "6");
    assert_eq!(with.value("listeners"), "IN_1://0.0.0.0:29092");
    assert_eq!(with.value("listener.name.in_1.max.connections"), "7");
    assert_eq!(with.said, "millrace: ignoring unknown settings: a-b.c (KAFKA_A___B_C)\n");
    let bound = explain_with(b"listeners=IN_1://127.0.0.1:1", &["--kafka-env"], &variables);
    assert_eq!(bound.value("listeners"), "IN_1://127.0.0.1:1", "the file's address stays");
}

#[test]
fn an_unknown_variable_only_warns() {
    let variables = [("MILLRACE_BIN", "/bin/millrace"), ("MILLRACE_SHARD", "2")];
    let words = ["MILLRACE_BIN (environment)", "did you mean MILLRACE_SHARDS?"];
    explain_with(b"#", &[], &variables).assert_says(true, &words);
}

#[test]
fn values_are_taken_in_every_spelling_that_kafka_takes() {
    let explained = explain(
        "delete.topic.enable=False\ncompression.type=ZSTD\nlog.cleanup.policy=Compact, DELETE\n\
         log.message.timestamp.type=logappendtime\nnum.partitions=later\nnum.partitions=2\n\
         group.consumer.assignors=org.apache.kafka.coordinator.group.assignor.RangeAssignor",
    );
    for (name, value) in [
        ("delete.topic.enable", "false"),
        ("compression.type", "zstd"),
        ("log.cleanup.policy", "compact,delete"),
        ("log.message.timestamp.type", "LogAppendTime"),
        ("num.partitions", "2"),
        ("group.consumer.assignors", "range"),
    ] {
        assert_eq!(explained.value(name), value);
    }
}

#[test]
fn a_listener_without_a_host_advertises_the_host_name() {
    let host = fs::read_to_string("/proc/sys/kernel/hostname").expect("Linux");
    let bound = "listeners=PLAINTEXT://:9092";
    for file in [bound.to_owned(), format!("{bound}\nadvertised.{bound}")] {
        let explained = explain(file);
        explained.assert_says(true, &["host name", host.trim()]);
        let expected = format!("PLAINTEXT://{}:9092", host.trim());
        assert_eq!(explained.value("advertised.listeners"), expected);
    }
    explain_with(b"#", &["--listen", ":9092"], &[]).assert_says(false, &["--advertise"]);
}

#[test]
fn secrets_and_control_characters_are_not_shown() {
    let explained = explain(
        "ssl.keystore.password=hunter2\nsasl.jaas.config=m required password=\"hunter2\";\n\
         listener.name.in.plain.sasl.jaas.config=hunter2\nvendor.api.secret=hunter2\n\
         ssl.keystore.key=-----BEGIN PRIVATE KEY-----\nMIIhunter2\nhunter2Ag==\n\
         broker.rack=a\\nnode.id=9\\u001b\nforged\\n\\u001b=1\n",
    );
    explained.assert_says(true, &["a line without a value (server.properties:7)", "forged\\n"]);
    assert_eq!(explained.value("ssl.keystore.password"), "[hidden]");
    assert_eq!(explained.value("broker.rack"), "a\\nnode.id=9\\u{1b}");
    let all = explained.printed + &explained.said;
    assert!(!all.contains("hunter2") && !all.contains('\u{1b}'), "{all}");
    let complaint = failed(&["config", "explain", "--set", "ssl.key.password:hunter2"], "");
    assert_eq!(complaint, "millrace: --set [hidden]: expected name=value\n");
}

#[test]
fn the_warning_has_a_limit() {
    let text = (0..2000).map(|number| format!("zookeeper.{number}=1\n")).collect();
    let sources = Sources { file: Some(("file".to_owned(), text)), ..Sources::default() };
    let warnings = BrokerConfig::load(&sources).expect("only a warning").warnings();
    assert!(warnings[0].ends_with("zookeeper.499; and 1500 more"), "{warnings:?}");
}

#[test]
fn a_near_miss_of_a_refused_or_millrace_setting_stops_the_startup() {
    for line in [
        "Authorizer.Class.Name=a.B",
        "authorizer.class.name\u{a0}=a.B",
        "authorizer.class.name\u{a0}a.B",
        "authoriser_class_name=a.B",
    ] {
        explain(line).assert_says(false, &["looks like authorizer.class.name", "authorization"]);
    }
    let variable = [("MILLRACE_AUTHORIZER_CLASSNAME", "a.B")];
    explain_with(b"#", &[], &variable).assert_says(false, &["authorization"]);
    explain("millrace_shards").assert_says(false, &["did you mean millrace.shards?"]);
    explain("kafka.authorizer.class.name=a.B").assert_says(true, &["no effect"]);
}

#[test]
fn the_login_of_a_url_is_not_shown() {
    let name = "sasl.oauthbearer.jwks.endpoint.url";
    let explained = explain(format!("{name}=https://me:hunter2@host/"));
    assert_eq!(explained.value(name), "https://[hidden]@host/");
    let invalid = explain("num.partitions=https://me:hunter2@host/");
    invalid.assert_says(false, &["=https://[hidden]@host/"]);
}
