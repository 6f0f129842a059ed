//! Commands as users of Kafka type them, and names that must stay text in what the tools print.

use std::{fs::File, process::Output};

use millrace_engine::text::FileKind;
use millrace_tests::command::{CONSUME_TIMEOUT, done, failed, run};

use crate::commands::shims::Day;

const PRODUCER: &str = "kafka-console-producer.sh";
const CONSUMER: &str = "kafka-console-consumer.sh";
const PRODUCER_PERF: &str = "kafka-producer-perf-test.sh";
const CONSUMER_PERF: &str = "kafka-consumer-perf-test.sh";
const INTEGER: &str = "org.apache.kafka.common.serialization.IntegerDeserializer";

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Standard output and standard error.
fn texts(output: &Output) -> (String, String) {
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    (text(&output.stdout), text(&output.stderr))
}

/// All values of a topic, each followed by a bar.
fn values(day: &Day, topic: &str) -> String {
    let read = format!("consume --topic {topic} --from-beginning --exit-at-end --format %v|");
    done(&day.broker, &words(&read), "")
}

#[test]
fn only_the_script_strips_line_ends_of_other_systems_by_default() {
    let day = Day::begin();
    let input = "one\r\ntwo\r\n\r\na\rb\nlast\r";
    day.done(PRODUCER, &["--topic", "script"], input);
    assert_eq!(values(&day, "script"), "one|two||a|b|last|");
    done(&day.broker, &words("produce --topic default"), input);
    assert_eq!(values(&day, "default"), "one\r|two\r|\r|a\rb|last\r|");
    done(&day.broker, &words("produce --topic crlf --line-end crlf"), input);
    assert_eq!(values(&day, "crlf"), "one|two||a\rb|last\r|");
}

#[test]
fn standard_deserializers_print_numbers() {
    let day = Day::begin();
    let send = "--topic t --property parse.key=True --property null.marker=-";
    day.done(PRODUCER, &words(send), "AB\tABCD\n-\t-\n");
    assert_eq!(day.read("t", "1", &["--value-deserializer", INTEGER]), "1094861636\n");
    let both = format!(
        "--property print.key=true --key-deserializer ShortDeserializer --property \
         value.deserializer={INTEGER}"
    );
    assert_eq!(day.read("t", "2", &words(&both)), "16706\t1094861636\nnull\tnull\n");
}

#[test]
fn a_record_of_another_type_stops_the_consumer_and_is_not_committed() {
    let day = Day::begin();
    day.done(PRODUCER, &["--topic", "t"], "ABCD\nshort\nABCE\n");
    let read = format!("--topic t --group g --from-beginning --value-deserializer {INTEGER}");
    let read = [&words(&read)[..], &CONSUME_TIMEOUT].concat();
    let stopped = day.call(CONSUMER, &read, "");
    let (printed, said) = texts(&stopped);
    assert_eq!((stopped.status.code(), printed.as_str()), (Some(1), "1094861636\n"), "{said}");
    let reason = "cannot print offset 1 of t-0: IntegerDeserializer needs a size of 4, not 5";
    assert!(said.contains(reason), "{said}");
    let skip = words("--skip-message-on-error --max-messages 2");
    let (printed, said) = texts(&day.call(CONSUMER, &[read, skip].concat(), ""));
    assert_eq!(printed, "1094861637\n");
    assert!(said.contains(&format!("{reason}; skipping")), "{said}");
}

#[test]
fn minus_one_and_units_are_understood() {
    let day = Day::begin();
    let create = "topics create --topic t --partitions -1 --replication-factor -1 --timeout-ms 5m";
    done(&day.broker, &words(create), "");
    let send = "produce --topic t --acks -1 --batch-size 16k --linger-ms 1ms";
    done(&day.broker, &words(send), "only\n");
    let read = "consume --topic t --from-beginning -e --max-messages -1 --timeout-ms -1";
    assert_eq!(done(&day.broker, &words(read), ""), "only\n");
    // The record that is no integer ends the consumer, so that nothing waits for the timeout.
    day.done(PRODUCER, &["--topic", "t"], "ABCD\nthe end\n");
    let read = "--topic t --partition 0 --offset earliest --max-messages -1 --timeout-ms 2m";
    let read = format!("{read} --value-deserializer {INTEGER}");
    let (printed, said) = texts(&day.call(CONSUMER, &words(&read), ""));
    assert_eq!(printed, "1869507705\n1094861636\n", "{said}");
    assert!(said.contains("cannot print offset 2 of t-0"), "{said}");
    let complaint = failed(&words("consume --topic t --max-messages -2"), "");
    assert!(complaint.contains("or -1 for no limit"), "{complaint}");
}

#[test]
fn a_listener_name_before_an_address_is_skipped() {
    let day = Day::begin();
    let address = format!("PLAINTEXT://{}", day.broker.bootstrap());
    let file = day.file("client.properties", &format!("bootstrap.servers={address}\n"));
    let load = words("--topic s --num-records 10 --record-size 100 --throughput -1");
    let sent = run(&[&[PRODUCER_PERF, "--producer.config", &file], &load[..]].concat(), "");
    let summary = texts(&sent).0.lines().last().map(str::to_owned);
    assert!(summary.is_some_and(|line| line.starts_with("10 records sent, ")), "{sent:?}");
    assert_eq!(texts(&run(&["topics", "list", "--bootstrap-server", &address], "")).0, "s\n");
    let settings = day.file("server.properties", "num.partitions=7\n");
    let explained = texts(&run(&["config", "explain", &settings, "--listen", &address], "")).0;
    assert!(explained.contains(&format!("\nlisteners={address} ")), "{explained}");
    assert!(explained.contains("\nnum.partitions=7 "), "{explained}");
}

#[test]
fn too_many_replicas_get_the_factor_that_would_work() {
    let day = Day::begin();
    let create = words("--create --topic t --replication-factor 3");
    let said = texts(&day.call("kafka-topics.sh", &create, "")).1;
    assert!(said.ends_with("the cluster has 1 broker, so use --replication-factor 1\n"), "{said}");
}

#[test]
fn the_producer_perf_test_sends_single_bytes_and_reports_progress() {
    let day = Day::begin();
    let load = "--topic t --num-records 1000 --record-size 1 --throughput 2000";
    let sent = day.done(PRODUCER_PERF, &words(&format!("{load} --reporting-interval 100")), "");
    let lines: Vec<&str> = sent.lines().collect();
    let (summary, progress) = lines.split_last().expect("a summary");
    assert!(summary.starts_with("1000 records sent, ") && summary.ends_with("99.9th."), "{sent}");
    assert!(!progress.is_empty(), "the load takes at least 499 ms: {sent}");
    assert!(progress.iter().all(|line| line.ends_with(" ms max latency.")), "{sent}");
    let values = values(&day, "t");
    assert!(values.split_terminator('|').map(str::len).eq([1; 1000]), "{values}");
}

#[test]
fn the_consumer_perf_test_reports_each_interval() {
    let day = Day::begin();
    day.done(PRODUCER, &["--topic", "t"], &"line\n".repeat(500));
    let load = "--topic t --num-records 500 --reporting-interval 1000 --timeout 120000";
    let detailed = day.done(CONSUMER_PERF, &words(&format!("{load} --show-detailed-stats")), "");
    assert!(detailed.starts_with("time, threadId, data.consumed.in.MB, "), "{detailed}");
    let rows: Vec<Vec<&str>> = detailed.lines().map(|line| line.split(", ").collect()).collect();
    assert!(rows[1..].iter().all(|row| row.len() == 10 && row[1] == "0"), "{detailed}");
    assert_eq!(rows[rows.len() - 1][4], "500", "{detailed}");
    let old = format!("{load} --threads 1 --new-consumer");
    let (summary, said) = texts(&day.call(CONSUMER_PERF, &words(&old), ""));
    assert!(summary.starts_with("start.time, ") && summary.lines().count() == 2, "{summary}");
    assert!(said.starts_with("millrace: ignoring --threads: "), "{said}");
}

#[test]
fn a_zookeeper_beside_a_broker_only_gets_a_warning() {
    let day = Day::begin();
    let warning = format!("no ZooKeeper here; using --bootstrap-server {}", day.broker.bootstrap());
    for (script, line) in [
        (PRODUCER, "--topic t"),
        (CONSUMER, "--topic t --from-beginning --max-messages 1"),
        (PRODUCER_PERF, "--topic t --num-records 1 --record-size 1"),
        (CONSUMER_PERF, "--topic t --messages 1 --timeout 120000"),
        ("kafka-topics.sh", "--list"),
    ] {
        let output = day.call(script, &words(&format!("{line} --zookeeper zk.invalid")), "a\n");
        assert!(output.status.success() && texts(&output).1.contains(&warning), "{output:?}");
    }
}

#[test]
fn the_quorum_shows_ages_on_request() {
    let describe = words("describe --replication --human-readable");
    let table = Day::begin().done("kafka-metadata-quorum.sh", &describe, "");
    assert_eq!(table.matches(" ms ago").count(), 2, "{table}");
}

#[test]
fn names_cannot_forge_rows_or_control_the_terminal() {
    const NAME: &str = "a\nforged\u{1b}[2J\u{9b}";
    let day = Day::begin();
    day.done(PRODUCER, &["--topic", "t"], "a\n");
    let reset = "groups reset-offsets --topic t --to-latest --execute --group";
    let quota = "configs alter --add-config producer_byte_rate=1000000 --client";
    for (line, name) in [
        (reset, Some(NAME)),
        ("groups list", None),
        ("groups list --state", None),
        ("kafka-groups --list --consumer", None),
        ("groups describe --group", Some(NAME)),
        ("groups delete --group", Some(NAME)),
        ("groups delete --group", Some(NAME)),
        (quota, Some(NAME)),
        ("configs describe --entity-type clients", None),
        ("topics create --topic", Some(NAME)),
    ] {
        let server = ["--bootstrap-server", &day.broker.bootstrap()];
        let output = run(&[&words(line)[..], name.as_slice(), &server].concat(), "");
        let (printed, said) = texts(&output);
        let all = printed + &said;
        assert!(all.contains(r"a\nforged\u{1b}[2J\u{9b}"), "{line}: {all:?}");
        assert!(!all.contains("\nforged") && !all.contains(['\u{1b}', '\u{9b}']), "{all:?}");
    }
}

#[test]
fn the_consumer_perf_test_warns_if_records_are_missing() {
    let day = Day::begin();
    day.done(PRODUCER, &["--topic", "t"], "a\n");
    let warning = "\nWARNING: Exiting before consuming the expected number of messages: timeout (1";
    for more in ["", " --show-detailed-stats"] {
        let load = format!("--topic t --num-records 2 --timeout 100{more}");
        let printed = texts(&day.call(CONSUMER_PERF, &words(&load), "")).0;
        assert_eq!(printed.matches(warning).count(), 1, "{printed}");
    }
}

#[test]
fn a_payload_file_is_read_like_any_text_file() {
    let day = Day::begin();
    let file = day.file("values", "\u{feff}ab\r\nab\r\n");
    for (topic, delimiter) in [("lf", r"\n"), ("crlf", r"\r\n")] {
        let load = format!("--topic {topic} --num-records 9 --payload-delimiter {delimiter}");
        day.done(PRODUCER_PERF, &[words(&load), vec!["--payload-file", &file]].concat(), "");
        assert_eq!(values(&day, topic), "ab|".repeat(9));
    }
    let large = File::create(&file).expect("it is ours");
    large.set_len(FileKind::Payload.max_bytes() + 1).expect("a hole needs no space");
    let load = [words("--topic t --num-records 1 --payload-file"), vec![&file]].concat();
    let said = texts(&day.call(PRODUCER_PERF, &load, "")).1;
    assert!(said.contains("values: the file is larger than 256 MiB"), "{said}");
}

#[test]
fn bad_values_are_refused_with_their_cause_and_without_their_secrets() {
    let day = Day::begin();
    let server = ["--bootstrap-server", &day.broker.bootstrap()];
    for (line, cause) in [
        ("bench load --record-size 100g", "--record-size must be at most 1 GiB"),
        ("bench load --batch-size 100g", "--batch-size must be below 2 GiB"),
        ("bench load --duration 18446744073709551615", "must be below 2^32 s"),
        ("bench load --duration 18446744073709551615s1000000000ns", "expected whole seconds"),
        ("bench load --duration 5M", "expected whole seconds"),
        ("bench load --warmup 1h2months", "expected whole seconds"),
        ("consume --topic t --timeout-ms 1y", "expected whole milliseconds"),
        ("consume --topic t --property basic.auth.user.info=me:hunter2", "info=[hidden] is not"),
        ("consume --topic t --property schema.registry.url=http://me:hunter2@a", "//[hidden]@a"),
        ("consume --topic t --consumer-property ssl.key.password=hunter2", "no effect without"),
        ("produce --topic t --producer-property sasl.mechanism=PLAIN", "no effect without"),
        ("produce --topic t --property basic.auth.user.info=me:hunter2", "basic.auth.user.info"),
        ("produce --topic t --producer-property ssl.key.password:hunter2==", "[hidden]: expected"),
        ("bench load --producer-property ssl.keystore.password:hunter2", "[hidden]: expected"),
        ("bench load --producer-property ssl.keystore.password:hunter2==", "[hidden]: expected"),
    ] {
        let said = failed(&[&words(line)[..], &server].concat(), "");
        assert!(said.contains(cause) && !said.contains("hunter2"), "{line}: {said}");
    }
}
