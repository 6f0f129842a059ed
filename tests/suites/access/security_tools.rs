//! The native client, the tools and the benchmark on a broker with TLS, SASL and ACLs.

use std::{
    fs,
    io::{BufRead, BufReader},
    process::{Child, Stdio},
    thread,
    time::{Duration, Instant},
};

use millrace_bench::result::RunResult;
use millrace_net::client::{
    config::{ClientConfig, ConsumerConfig, ProducerConfig},
    consumer::Consumer,
    link::Link,
    links::metadata_request,
    producer::{DirectProducer, Producer, ProducerRecord},
    security::{ClientSecurity, SecuritySettings},
};
use millrace_tests::{
    broker::{binary, millrace},
    command::{done, failed, run},
    logins::{BRIEF_SESSION_MS, Listeners, Login},
};

pub(crate) const AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

const WAIT: Duration = Duration::from_secs(120);

pub(crate) fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// What a command printed that succeeded. The last word of `line` is the flag for `file`.
fn printed(line: &str, file: &str, input: &str) -> String {
    let output = run(&[&words(line)[..], &[file]].concat(), input);
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// Checks that a command fails with one line, so without a notice about retries.
fn assert_refused(line: &str, file: &str, cause: &str) {
    let said = failed(&[&words(line)[..], &["--command-config", file]].concat(), "record\n");
    assert!(said.contains(cause) && !said.contains("hunter2"), "{line}: {said}");
}

/// Runs a load of one second. Checks that every record arrived and that no secret is shown.
pub(crate) fn assert_measures(listeners: &Listeners, login: &Login, flags: &[&str]) {
    let (file, out) = (listeners.properties(login), listeners.path("out"));
    let load = words("bench run --duration=1 --warmup=0 --preheat=0 --rate=200 --partitions=2");
    let output = run(&[&load[..], flags, &["--command-config", &file, "--out", &out]].concat(), "");
    // A busy host may miss the schedule, which is exit code 3.
    assert!(matches!(output.status.code(), Some(0 | 3)), "{} {flags:?}: {output:?}", login.name);
    let result = RunResult::read(out.as_ref()).expect("a result");
    let delivery = &result.targets[0].delivery;
    assert_eq!((delivery.acknowledged, delivery.lost), (200, 0), "{flags:?}: {output:?}");
    let files = fs::read_dir(&out).expect("results").flatten().flat_map(|it| fs::read(it.path()));
    for bytes in files.chain([output.stdout, output.stderr]) {
        let text = String::from_utf8_lossy(&bytes);
        assert!(!["hunter2", &login.secret, "PRIVATE KEY"].iter().any(|it| text.contains(it)));
    }
}

#[test]
fn records_go_both_ways_with_every_login() {
    let listeners = Listeners::default();
    let _broker = listeners.start(&[]);
    for login in listeners.valid_logins() {
        let (file, record) = (listeners.properties(&login), login.name.repeat(5_000) + "\n");
        printed("kafka-console-producer.sh --topic logins --producer.config", &file, &record);
        let consume = "kafka-console-consumer.sh --topic logins --group g --from-beginning \
                       --max-messages 1 --timeout-ms 120000 --consumer.config";
        assert!(printed(consume, &file, "") == record, "{}", login.name);
    }
}

#[test]
fn a_wrong_credential_or_protocol_fails_at_once_with_its_cause() {
    let listeners = Listeners::default();
    let broker = listeners.start(&[]);
    for login in listeners.invalid_logins() {
        let cause = if login.mechanism.is_empty() { "ertificate" } else { "authentication with" };
        let cause = if login.name == "foreign certificate" { "the handshake with" } else { cause };
        assert_refused("produce --topic logins", &listeners.properties(&login), cause);
    }
    for (listener, protocol, cause) in [
        ("SSL", "PLAINTEXT", "uses TLS"),
        ("SASL_SSL", "SASL_PLAINTEXT", "uses TLS"),
        ("SASL_PLAINTEXT", "PLAINTEXT", "requires SASL"),
        ("SASL_SSL", "SSL", "requires SASL"),
        ("PLAINTEXT", "SSL", "is a TLS listener"),
        ("PLAINTEXT", "SASL_PLAINTEXT", "does not expect SASL"),
        ("PLAINTEXT", "TLS", "security.protocol"),
    ] {
        let file = listeners.properties(&Login { protocol, ..listeners.login(listener, "PLAIN") });
        for command in ["topics list", "produce --topic logins", "consume --topic logins"] {
            assert_refused(command, &file, cause);
        }
    }
    assert_eq!(done(&broker, &words("offsets get --topic logins"), ""), "logins:0:0\n");
}

#[test]
fn the_other_commands_take_the_same_file() {
    let listeners = Listeners::default();
    let _broker = listeners.start(&[]);
    let file = listeners.properties(&listeners.login("SASL_SSL", "SCRAM-SHA-512"));
    for (command, expected) in [
        ("kafka-producer-perf-test --topic logins --num-records 9 --transactional-id tx", "9 rec"),
        ("kafka-consumer-perf-test --topic logins --messages 9", ", 9, "),
        ("groups reset-offsets --group g --topic logins --to-earliest --execute", "logins"),
        ("groups describe --group g --json", "logins"),
        ("kafka-transactions list", "tx"),
        ("kafka-log-dirs --describe", "logins-0"),
        ("kafka-broker-api-versions", "SaslHandshake"),
        ("cluster status", "127.0.0.1"),
    ] {
        let text = printed(&format!("{command} --command-config"), &file, "");
        assert!(text.contains(expected), "{command}: {text}");
    }
}

fn security_of(login: &Login) -> ClientSecurity {
    let mut settings = SecuritySettings::default();
    for (name, value) in [
        ("security.protocol", login.protocol),
        ("ssl.ca.location", &login.ca),
        ("sasl.mechanism", login.mechanism),
        ("sasl.username", "alice"),
        ("sasl.password", &login.secret),
    ] {
        assert!(settings.set_if_known(name, value));
    }
    assert!(!format!("{settings:?}").contains("hunter2"));
    settings.build().expect("valid settings")
}

/// Nothing here retries, so a connection that the broker closed would fail a call or lose a record.
pub(crate) fn assert_sessions_are_renewed(login: &Login) {
    let (security, address) = (security_of(login), &login.address);
    let mut config = ProducerConfig::new(address);
    config.retries = 0;
    config.linger_ms = 0;
    let producer = Producer::connect_secured(config.clone(), &security).expect("a producer");
    let mut direct = DirectProducer::connect_secured(config, &["logins"], &security).expect("one");
    let open = || Link::open_secured(address, &ClientConfig::new(""), &security).expect("a link");
    let (mut link, (mut unrenewed, mut its_reader)) = (open(), open().split());
    let record = ProducerRecord { topic: "logins", value: Some(b"v"), ..Default::default() };
    let request = metadata_request(None, false);
    for pause_ms in [0, BRIEF_SESSION_MS + 100] {
        thread::sleep(Duration::from_millis(pause_ms));
        producer.send_and_wait(&record).expect("acknowledged");
        assert_eq!(direct.offer(Instant::now(), None, b"v", &[], ()), Ok(true));
        while !direct.is_idle() {
            for done in direct.poll(Instant::now() + WAIT).expect("polled") {
                done.into_results().0.expect("acknowledged");
            }
        }
        link.call(&request, Instant::now() + WAIT).expect("a response");
    }
    let sent = unrenewed.send(&request, i16::MAX);
    assert!(sent.and_then(|_| its_reader.receive(None)).is_err(), "sessions do end");
}

#[test]
#[ignore = "a host that stalls for seconds lets the session expire"]
fn sessions_are_renewed_on_the_same_connection() {
    let listeners = Listeners::default();
    let _broker = listeners.start(&[]);
    assert_sessions_are_renewed(&listeners.login("BRIEF", "SCRAM-SHA-256"));
}

#[test]
fn running_clients_fail_once_their_user_is_deleted() {
    let listeners = Listeners::default();
    let mut broker = listeners.start(&[]);
    let login = listeners.login("SASL_SSL", "SCRAM-SHA-256");
    let (security, address) = (security_of(&login), &login.address);
    let producer = Producer::connect_secured(ProducerConfig::new(address), &security).expect("one");
    let mut consumer =
        Consumer::connect_secured(ConsumerConfig::new(address), &security).expect("a consumer");
    consumer.assign(&[("logins", 0)]);
    consumer.seek("logins", 0, 0).expect("assigned");
    let record = ProducerRecord { topic: "logins", ..Default::default() };
    producer.send_and_wait(&record).expect("acknowledged");
    assert_eq!(consumer.poll(WAIT).expect("a record").len(), 1);
    done(&broker, &words("users delete --user alice"), "");
    broker.kill();
    broker.restart();
    assert!(producer.send_and_wait(&record).expect_err("refused").is_authentication_failure());
    assert!(consumer.poll(WAIT).expect_err("refused").is_authentication_failure());
}

#[test]
fn deleting_the_own_credential_needs_force() {
    let listeners = Listeners::default();
    let broker = listeners.start(&[]);
    done(&broker, &words("users set --user alice2"), "secret");
    let file = listeners.properties(&listeners.login("SASL_SSL", "SCRAM-SHA-256"));
    let delete = |flags: &str| format!("users delete --user {flags} --command-config");
    assert_refused("users delete --user alice", &file, "--force");
    assert_refused("users delete --user alice --mechanism SCRAM-SHA-256", &file, "--force");
    printed(&delete("alice2"), &file, "");
    printed(&delete("alice --mechanism SCRAM-SHA-512"), &file, "");
    done(&broker, &words("users set --user alice --mechanism SCRAM-SHA-512"), "secret");
    printed(&delete("alice --force"), &file, "");
    assert_eq!(done(&broker, &words("users list --json"), ""), "[]\n");
}

#[test]
fn passwords_are_set_listed_and_deleted() {
    let listeners = Listeners::default();
    let broker = listeners.start(&[]);
    let admin = |line: &str| done(&broker, &words(line), "");
    let logs_in = |mechanism, secret: &str| {
        let login = Login { secret: secret.into(), ..listeners.login("SASL_SSL", mechanism) };
        let file = listeners.properties(&login);
        run(&["topics", "list", "--command-config", &file], "").status.success()
    };
    let path = listeners.path("password");
    fs::write(&path, "\u{feff}pä ss\r\n").expect("our folder");
    done(&broker, &["users", "set", "--user=alice", "--password-file", &path], "");
    let alter = "kafka-configs.sh --alter --entity-type users --entity-name alice";
    let said = admin(&format!("{alter} --add-config SCRAM-SHA-256=[iterations=8192,password=a,b]"));
    assert_eq!(said, "Completed updating config for user alice.\n");
    assert!(logs_in("SCRAM-SHA-256", "a,b") && logs_in("SCRAM-SHA-512", "pä ss"));
    assert!(!logs_in("SCRAM-SHA-256", "pä ss"));
    assert_eq!(
        admin("kafka-configs.sh --describe --entity-type users"),
        "SCRAM credential configs for user-principal 'alice' are SCRAM-SHA-256=iterations=8192, \
         SCRAM-SHA-512=iterations=4096\n"
    );
    admin(&format!("{alter} --delete-config SCRAM-SHA-512"));
    assert_eq!(admin("users list"), "USER  MECHANISM     ITERATIONS\nalice SCRAM-SHA-256 8192\n");
    admin("users delete --user alice");
    let file = listeners.properties(&listeners.login("SSL", ""));
    assert_refused("users delete --user alice", &file, "has no SCRAM credential");
    assert_refused("users set --user a --iterations 9", &file, "4096 to 16384");
    assert_refused("users set --user a --password=", &file, "is empty");
    for wrong in [
        "SCRAM-SHA-1=[password=hunter2]",
        "SCRAM-SHA-256=hunter2",
        "SCRAM-SHA-256=[password=hunter2",
        "SCRAM-SHA-256=[password=hunter2,iterations=8192]",
        "SCRAM-SHA-256=[password=hunter2],producer_byte_rate=1",
    ] {
        assert_refused(&format!("{alter} --add-config {wrong}"), &file, "expected");
    }
    assert_eq!(admin("users list --json"), "[]\n");
}

#[test]
fn acls_grant_and_revoke_access() {
    let listeners = Listeners::default();
    let broker = listeners.start(&AUTHORIZER);
    let acls = |line: &str, input| done(&broker, &words(&format!("kafka-acls.sh {line}")), input);
    let file = listeners.properties(&listeners.login("SASL_SSL", "PLAIN"));
    let produce = "produce --topic logins";
    let consume = "consume --topic logins --from-beginning --max-messages 1 --timeout-ms 120000";
    for command in [produce, consume, "acls list", "users list", "bench load --topic logins"] {
        assert_refused(command, &file, "AUTHORIZATION_FAILED");
    }
    let producer = "--allow-principal User:alice --producer --topic logins";
    acls(&format!("--add {producer}"), "");
    printed(&format!("{produce} --command-config"), &file, "one\n");
    assert_refused(consume, &file, "TOPIC_AUTHORIZATION_FAILED");
    let perf_test = "kafka-producer-perf-test --topic logins --num-records 1 --producer.config";
    assert!(printed(perf_test, &file, "").contains("1 records sent"));
    let consumer = "--allow-principal User:alice --consumer --topic log --group g";
    acls(&format!("--add {consumer} --resource-pattern-type PREFIXED"), "");
    assert_refused(&format!("{consume} --group other"), &file, "GROUP_AUTHORIZATION_FAILED");
    assert_eq!(printed(&format!("{consume} --group g1 --command-config"), &file, ""), "one\n");
    let count = |flags: &str| acls(&format!("--list {flags}"), "").matches("(principal=").count();
    let filters = ["", "--topic logins", "--topic logins --resource-pattern-type match"];
    assert_eq!((filters.map(count), count("--principal User:bob")), ([6, 3, 5], 0));
    acls(&format!("--remove {producer}"), "n\n");
    for slip in ["--operation Read", "--producer", "--allow-host ::1"] {
        let address = broker.bootstrap();
        let line =
            format!("acls remove --bootstrap-server {address} --force --topic logins {slip}");
        assert!(!run(&words(&line), "").status.success(), "{slip}");
    }
    assert_eq!(count(""), 6);
    acls(&format!("--remove {producer}"), "y\n");
    assert_refused(produce, &file, "AUTHORIZATION_FAILED");
    let endless = "produce --topic logins --acks 1 --rate 100 --command-config";
    let said = failed(&[&words(endless)[..], &[&file]].concat(), &"\n".repeat(12_000));
    assert!(said.contains("AUTHORIZATION_FAILED") && !said.contains("12000"), "{said}");
    acls("--remove --force --topic log --group g --resource-pattern-type any", "");
    assert_eq!(count(""), 0);
}

#[test]
fn acls_print_as_in_kafka_and_no_name_forges_a_line() {
    let listeners = Listeners::default();
    let broker = listeners.start(&AUTHORIZER);
    let rule = "acls add --deny-principal User:a --deny-host 10.0.0.1 --operation TWO_PHASE_COMMIT";
    let add = || done(&broker, &[&words(rule)[..], &["--transactional-id", "a\nb"]].concat(), "");
    let of = "ResourcePattern(resourceType=TRANSACTIONAL_ID, name=a\\nb, patternType=LITERAL)";
    let entry =
        "(principal=User:a, host=10.0.0.1, operation=TWO_PHASE_COMMIT, permissionType=DENY)";
    assert_eq!(add(), format!("Adding ACLs for resource `{of}`: \n \t{entry}\n\n"));
    assert_eq!(add(), format!("Acl (pattern={of}, entry={entry}) already exists.\n"));
    let listed = done(&broker, &["acls", "list"], "");
    assert_eq!(listed, format!("Current ACLs for resource `{of}`:\n\t{entry}\n\n"));
    assert!(done(&broker, &words("acls list --json"), "").contains("\"10.0.0.1\""));
    let file = listeners.properties(&listeners.login("SSL", ""));
    assert_refused(&format!("{rule} --topic t"), &file, "a Topic has only");
    assert_refused(rule, &file, "pass --topic");
    assert_refused("acls add --cluster", &file, "pass --allow-principal");
    let slip = "acls add --allow-principal User:a --operation All --topic t --idempotent";
    assert_refused(slip, &file, "needs --producer");
}

#[test]
fn the_benchmark_needs_only_its_topics_and_stores_no_secret() {
    let listeners = Listeners::default();
    let broker = listeners.start(&AUTHORIZER);
    let grant = "acls add --allow-principal User:alice --topic millrace-bench \
        --resource-pattern-type prefixed --operation Create,Delete,Read,Write,DescribeConfigs";
    done(&broker, &words(grant), "");
    let login = listeners.login("SASL_SSL", "SCRAM-SHA-256");
    assert_measures(&listeners, &login, &[]);
    let replay = ["bench", "replay", &listeners.path("out"), "--out", &listeners.path("again")];
    assert!(failed(&replay, "").contains("pass --command-config"));
    let again =
        run(&[&replay[..], &["--command-config", &listeners.properties(&login)]].concat(), "");
    assert!(matches!(again.status.code(), Some(0 | 3)), "{again:?}");
}

#[test]
fn shaped_batches_go_through_tls_and_sasl() {
    let listeners = Listeners::default();
    let _broker = listeners.start(&[]);
    let (file, out) = (
        listeners.properties(&listeners.login("SASL_SSL", "SCRAM-SHA-256")),
        listeners.path("out"),
    );
    let load = "bench run capacity --load=full-batches --producers=2 --consumers=1 --partitions=4 \
        --warmup=0 --duration=10m --repetitions=1 --write-limit=1200k";
    printed(&format!("{load} --out {out} --command-config"), &file, "");
    let delivery = RunResult::read(out.as_ref()).expect("a result").targets[0].delivery;
    assert_eq!((delivery.acknowledged, delivery.delivered_bytes), (1_200, 1_200 << 10));
}

#[test]
fn the_benchmark_says_that_it_may_not_delete_its_topics() {
    let listeners = Listeners::default();
    let broker = listeners.start(&AUTHORIZER);
    let grant = "acls add --allow-principal User:alice --topic millrace-bench \
        --resource-pattern-type prefixed --operation Create,Read,Write,DescribeConfigs";
    done(&broker, &words(grant), "");
    let file = listeners.properties(&listeners.login("SASL_SSL", "SCRAM-SHA-256"));
    let load = words("bench run --duration=1 --warmup=0 --preheat=0 --rate=200 --partitions=1");
    let flags = ["--command-config", &file, "--out", &listeners.path("out")];
    let output = run(&[&load[..], &flags].concat(), "");
    assert!(matches!(output.status.code(), Some(0 | 3)), "{output:?}");
    assert!(done(&broker, &["topics", "list"], "").contains("millrace-bench-"));
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("millrace-bench-* are still on the cluster"), "{said}");
}

struct Worker(Child);

impl Worker {
    /// Returns it with the flag that names it.
    fn start(flags: &[&str]) -> (Self, String) {
        let mut command = millrace(binary());
        command.args(["bench", "worker", "--listen=127.0.0.1:0"]).args(flags);
        let mut worker = Self(command.stdout(Stdio::piped()).spawn().expect("it starts"));
        let mut lines = BufReader::new(worker.0.stdout.take().expect("piped")).lines();
        let line = lines.next().expect("a line").expect("text");
        (worker, format!("--workers={}", line.rsplit(' ').next().expect("its address")))
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _gone_already = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
fn a_worker_uses_only_its_own_credentials() {
    let listeners = Listeners::default();
    let _broker = listeners.start(&[]);
    let login = listeners.login("SASL_SSL", "PLAIN");
    let (file, secret) = (listeners.properties(&login), listeners.path("secret"));
    fs::write(&secret, "shared").expect("our folder");
    let (secret, config) = (format!("--secret-file={secret}"), format!("--command-config={file}"));
    let (_without, flag) = Worker::start(&[&secret]);
    let said =
        failed(&["bench", "run", &flag, &secret, &config, "--out", &listeners.path("no")], "");
    assert!(said.contains("credentials are not sent to workers"), "{said}");
    let (_with, flag) = Worker::start(&[&secret, &config]);
    assert_measures(&listeners, &login, &[&flag, &secret]);
}
