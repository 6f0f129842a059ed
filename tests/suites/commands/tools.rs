//! Our own tools against a real broker, typed as the README and Kafka's tutorials have it.

use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::SocketAddr,
    process::{Child, Stdio},
    time::{Duration, Instant},
};

use millrace_net::client::{admin::Admin, config::ClientConfig};
use millrace_tests::{
    broker::{Broker, Options, binary, fresh_folder, millrace},
    command::{CONSUME_TIMEOUT, done, failed, run},
    kernel::{self, Signal},
    port::free_port,
    speed::TIMEOUT,
    wire::Connection,
};

fn consumed(broker: &Broker, topic: &str, arguments: &[&str]) -> String {
    done(broker, &[&["consume", "--topic", topic], arguments, &CONSUME_TIMEOUT].concat(), "")
}

#[test]
fn first_records_are_sent_and_read_as_the_readme_says() {
    let broker = Broker::start(Options::default());
    let create = ["topics", "create", "--topic", "greetings", "--partitions", "3"];
    assert_eq!(done(&broker, &create, ""), "Created topic greetings.\n");
    assert_eq!(done(&broker, &["produce", "--topic", "greetings"], "hello, world\n"), "");
    let read = ["--from-beginning", "--max-messages", "1"];
    assert_eq!(consumed(&broker, "greetings", &read), "hello, world\n");
}

#[test]
fn a_record_that_is_refused_is_so_with_its_own_reason() {
    let broker = Broker::start(Options::default().with("log.cleanup.policy", "compact"));
    let produce = ["produce", "--topic=t", "--bootstrap-server", &broker.bootstrap()];
    let complaint = failed(&produce, "no key\n");
    assert!(complaint.contains("cannot accept message without key"), "{complaint}");
}

#[test]
fn a_line_is_sent_while_the_input_stays_open() {
    let broker = Broker::start(Options::default().with_shards(1));
    done(&broker, &["topics", "create", "t"], "");
    let mut command = millrace(binary());
    command.args(["produce", "t", "-b", &broker.bootstrap()]).stdin(Stdio::piped());
    kernel::end_with_parent(&mut command);
    let mut producer = command.spawn().expect("it runs");
    let mut input = producer.stdin.take().expect("piped above");
    for (typed, count, sent) in [("one\ntw", "1", "one\n"), ("o\n", "2", "one\ntwo\n")] {
        input.write_all(typed.as_bytes()).expect("it reads");
        assert_eq!(consumed(&broker, "t", &["--from-beginning", "--max-messages", count]), sent);
    }
    drop(input);
    assert!(producer.wait().expect("our own child").success());
}

#[test]
fn a_topic_with_small_batches_gets_all_lines_that_fit_in_order() {
    let broker = Broker::start(Options::default().with_shards(1));
    let lines = String::from_iter((0..3_000).map(|it| format!("{it:0100}\n")));
    let input = format!("{lines}{}\n", "x".repeat(30_000));
    let server = broker.bootstrap();
    for (topic, flags) in [
        ("split", "--acks all"),
        ("unsplit", "--acks 1"),
        ("small-buffer", "--producer-property buffer.memory=50000"),
    ] {
        done(&broker, &["topics", "create", topic, "--config", "max.message.bytes=20000"], "");
        let line = format!("produce {topic} -b {server} {flags}");
        let complaint = failed(&Vec::from_iter(line.split(' ')), &input);
        assert!(complaint.contains(" 1 of 3001 records failed"), "{complaint}");
        assert!(consumed(&broker, topic, &["--from-beginning", "-e"]) == lines, "{topic}");
    }
}

#[test]
fn a_line_that_is_too_large_for_the_producer_is_named() {
    let broker = Broker::start(Options::default().with_shards(1));
    let input = format!("a\n{}\nc\n", "x".repeat(1 << 20));
    let complaint = failed(&["produce", "t", "-b", &broker.bootstrap()], &input);
    assert!(complaint.contains("1 of 3 records failed: line 2: a record of"), "{complaint}");
    assert_eq!(consumed(&broker, "t", &["--from-beginning", "-e"]), "a\nc\n");
}

#[test]
fn keys_codecs_and_formats_come_through() {
    let broker = Broker::start(Options::default());
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let topic = format!("in-{codec}");
        let create = ["topics", "create", "--topic", &topic, "--partitions", "2"];
        done(&broker, &create, "");
        let compression = format!("compression.type={codec}");
        let produce = ["produce", "--topic", &topic, "--partition", "1", "--key-separator", ":"];
        let produce = [&produce[..], &["--producer-property", &compression]].concat();
        done(&broker, &produce, "a:first\nb:second:2\n:third\n");
        let format = "%t/%p@%o %k(%K)=%v(%S)\\n";
        let read = ["--from-beginning", "--max-messages", "3", "--format", format];
        let expected = [(0, "a(1)=first(5)"), (1, "b(1)=second:2(8)"), (2, "(0)=third(5)")];
        let expected = expected.map(|(at, text)| format!("{topic}/1@{at} {text}\n")).concat();
        assert_eq!(consumed(&broker, &topic, &read), expected);
    }
}

#[test]
fn a_consumer_starts_and_ends_where_it_is_told() {
    let broker = Broker::start(Options::default());
    done(&broker, &["topics", "create", "--topic", "line", "--partitions", "2"], "");
    for (partition, lines) in [("0", "a\nb\nc\nd\n"), ("1", "e\n")] {
        done(&broker, &["produce", "--topic", "line", "--partition", partition], lines);
    }
    let cases: [(&[&str], &str); 6] = [
        (&["--partition", "0", "--offset", "2", "--max-messages", "2"], "c\nd\n"),
        (&["--partition", "0", "--offset", "-1", "--max-messages", "1"], "d\n"),
        (&["--partition", "0", "--offset", "earliest", "--max-messages", "3"], "a\nb\nc\n"),
        (&["--partition", "1", "--from-beginning", "--exit-at-end"], "e\n"),
        (&["--partition", "0", "--offset", "latest", "--exit-at-end"], ""),
        (&["--partition", "0", "--offset", "timestamp:0", "--exit-at-end"], "a\nb\nc\nd\n"),
    ];
    for (arguments, expected) in cases {
        assert_eq!(consumed(&broker, "line", arguments), expected, "{arguments:?}");
    }
    let all = consumed(&broker, "line", &["--from-beginning", "--exit-at-end"]);
    let mut all: Vec<&str> = all.lines().collect();
    all.sort_unstable();
    assert_eq!(all, ["a", "b", "c", "d", "e"]);
}

/// The lines of `topics describe`, the topic's id left out.
fn described(broker: &Broker, topic: &str) -> Vec<String> {
    let printed = done(broker, &["topics", "describe", "--topic", topic], "");
    let without_id = |line: &str| {
        let fields = line.split('\t').filter(|field| !field.starts_with("TopicId: "));
        fields.collect::<Vec<_>>().join("\t")
    };
    printed.lines().map(without_id).collect()
}

#[test]
fn topics_are_made_shown_changed_and_deleted() {
    let broker = Broker::start(Options::default());
    for (topic, partitions) in [("orders", "2"), ("audit", "1")] {
        let create = ["topics", "create", "--topic", topic, "--partitions", partitions];
        done(&broker, &[&create[..], &["--config", "retention.ms=5000"]].concat(), "");
    }
    assert_eq!(done(&broker, &["topics", "list"], ""), "audit\norders\n");
    let head = |count: usize, configs: &str| {
        format!("Topic: orders\tPartitionCount: {count}\tReplicationFactor: 1\tConfigs: {configs}")
    };
    let row = |partition: usize| {
        format!("\tTopic: orders\tPartition: {partition}\tLeader: 1\tReplicas: 1\tIsr: 1")
    };
    assert_eq!(described(&broker, "orders"), [head(2, "retention.ms=5000"), row(0), row(1)]);
    let alter = ["topics", "alter", "--topic", "orders", "--partitions", "3"];
    let changes = ["--config", "segment.bytes=1048576", "--delete-config", "retention.ms"];
    assert_eq!(done(&broker, &[&alter[..], &changes].concat(), ""), "");
    assert_eq!(
        described(&broker, "orders"),
        [head(3, "segment.bytes=1048576"), row(0), row(1), row(2)]
    );
    assert_eq!(done(&broker, &["topics", "delete", "--topic", "orders"], ""), "");
    assert_eq!(done(&broker, &["topics", "list"], ""), "audit\n");
}

#[test]
fn topics_are_chosen_by_regular_expressions() {
    let broker = Broker::start(Options::default().with_shards(1));
    for topic in ["a-1", "a-2", "b.1", "b-1"] {
        done(&broker, &["topics", "create", "--topic", topic], "");
    }
    assert_eq!(done(&broker, &["topics", "list", "--topic", "a-.*,b.1"], ""), "a-1\na-2\nb.1\n");
    done(&broker, &["topics", "delete", "--topic", "a-.*,b.1"], "");
    assert_eq!(done(&broker, &["topics", "list"], ""), "b-1\n", "a dot in a name is a dot");
    let bootstrap = broker.bootstrap();
    let none = ["topics", "delete", "--topic", "a-.*", "--bootstrap-server", &bootstrap];
    assert!(failed(&none, "").contains("a-.*"));
    done(&broker, &["topics", "delete", "--topic", "a-.*", "--if-exists"], "");
    let described = done(&broker, &["topics", "describe", "--topic", "b.*"], "");
    let id = described.split("TopicId: ").nth(1).and_then(|text| text.split('\t').next());
    let by_id = ["topics", "describe", "--topic-id", id.expect("an id")];
    assert_eq!(done(&broker, &by_id, ""), described);
}

#[test]
fn what_is_not_there_is_named_in_one_line() {
    let broker = Broker::start(Options::default());
    let bootstrap = broker.bootstrap();
    let bootstrap = ["--bootstrap-server", &bootstrap];
    let on_missing: [&[&str]; 4] = [
        &["consume", "--from-beginning"],
        &["topics", "describe"],
        &["topics", "delete"],
        &["topics", "alter", "--partitions", "3"],
    ];
    for command in on_missing {
        let arguments = [command, &["--topic", "nowhere"], &bootstrap].concat();
        let complaint = failed(&arguments, "");
        assert!(complaint.contains("nowhere"), "{arguments:?}: {complaint}");
    }
    assert_eq!(done(&broker, &["topics", "list"], ""), "", "asking made no topic");
    done(&broker, &["topics", "create", "--topic", "here", "--partitions", "1"], "");
    let other = ["consume", "--topic", "here", "--partition", "1"];
    let complaint = failed(&[&other[..], &bootstrap].concat(), "");
    assert!(complaint.contains("partition 1 does not exist"), "{complaint}");
    let again = ["topics", "create", "--topic", "here"];
    let complaint = failed(&[&again[..], &bootstrap].concat(), "");
    assert!(complaint.contains("here"), "{complaint}");
}

#[test]
fn a_server_that_does_not_answer_is_named_in_one_line() {
    let nobody = format!("127.0.0.1:{}", free_port());
    let commands: [&[&str]; 4] = [
        &["topics", "list"],
        &["topics", "create", "--topic", "a"],
        &["consume", "--topic", "a"],
        &["produce", "--topic", "a"],
    ];
    for command in commands {
        let arguments = [command, &["--bootstrap-server", &nobody]].concat();
        let complaint = failed(&arguments, "a line\n");
        assert!(complaint.contains(&nobody), "{arguments:?}: {complaint}");
    }
}

/// `--zookeeper` always stands for port 9092, so the test listens there, on an address of its own.
#[test]
fn a_zookeeper_is_taken_for_a_server_and_that_is_said() {
    let bind = |host: u8| std::net::TcpListener::bind((format!("127.21.81.{host}"), 9092)).ok();
    let Some(listener) = (1..255).find_map(bind) else {
        return eprintln!("NOT RUN: another program listens on port 9092 of every address");
    };
    let host = listener.local_addr().expect("bound").ip();
    // A listener that stayed silent would keep the command for its request timeout.
    std::thread::spawn(move || drop(listener.accept()));
    let zookeeper = format!("{host}:2181/kafka");
    let output = run(&["topics", "list", "--zookeeper", &zookeeper, "--timeout-ms", "200"], "");
    let said = String::from_utf8_lossy(&output.stderr);
    let expected = format!("there is no ZooKeeper here; using --bootstrap-server {host}:9092");
    assert_eq!(said.lines().next(), Some(&*format!("millrace: {expected}")), "{said}");
}

/// A broker that was started with a file of settings and nothing else.
struct FromFile(Child);

impl Drop for FromFile {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl FromFile {
    /// Starts it and waits until it answers on this port.
    fn start(file: &std::path::Path, port: u16) -> Self {
        let mut command = millrace(binary());
        command.arg("serve").arg("--config").arg(file).stdin(Stdio::null());
        kernel::end_with_parent(&mut command);
        let started = Instant::now();
        let mut broker = Self(command.spawn().expect("the binary starts"));
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        while Connection::open(address).and_then(|mut link| link.api_versions()).is_err() {
            let ended = broker.0.try_wait().expect("our own child");
            assert!(ended.is_none(), "it ended: {ended:?}");
            assert!(started.elapsed() < TIMEOUT, "no answer in {TIMEOUT:?}");
            std::thread::sleep(Duration::from_millis(2));
        }
        broker
    }
}

#[test]
fn each_listener_tells_its_own_address() {
    let folder = fresh_folder("listeners");
    let (data, file) = (folder.path().join("data"), folder.path().join("server.properties"));
    let (near, far, plain) = (free_port(), free_port(), free_port());
    let settings = format!(
        "# As an operator writes it.\n\
         log.dirs={}\n\
         listeners = NEAR://127.0.0.1:{near}, FAR://127.0.0.1:{far}, \
         PLAINTEXT://127.0.0.1:{plain}\n\
         advertised.listeners=NEAR://near.example:19092,FAR://far.example:29092,\\\n  \
         PLAINTEXT://127.0.0.1:{plain}\n\
         listener.security.protocol.map=NEAR:PLAINTEXT,FAR:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
         node.id=7\n",
        data.display()
    );
    fs::write(&file, settings).expect("a file of settings");
    let _broker = FromFile::start(&file, near);
    let told = [
        (near, "near.example:19092".to_owned()),
        (far, "far.example:29092".to_owned()),
        (plain, format!("127.0.0.1:{plain}")),
    ];
    for (port, expected) in told {
        let config = ClientConfig::new(format!("127.0.0.1:{port}"));
        let mut admin = Admin::connect(config).expect("it answers");
        let cluster = admin.metadata(None).expect("it answers");
        let brokers = cluster.brokers.values().map(|it| (it.node_id, it.address()));
        assert_eq!(brokers.collect::<Vec<_>>(), [(7, expected)], "through port {port}");
    }
}

#[test]
fn a_file_of_settings_that_is_no_text_is_refused_with_its_line() {
    let folder = fresh_folder("encodings");
    let path = folder.path().join("server.properties");
    let file = path.to_str().expect("our own name");
    fs::write(&path, b"node.id=1\ncaf\0\n").expect("written");
    let complaint = failed(&["serve", "--config", file], "");
    assert!(complaint.contains(&format!("{file}:2: a NUL byte")), "{complaint}");
    fs::write(&path, "\u{feff}nodeid=1\n").expect("written");
    let complaint = failed(&["serve", "--strict-config", "--config", file], "");
    assert!(complaint.contains("node.id"), "the nearest name, without the mark: {complaint}");
}

#[test]
fn a_cluster_has_the_id_that_its_directories_were_begun_with() {
    let folder = fresh_folder("formatted");
    let data_dir = folder.path().join("data");
    let data = data_dir.to_str().expect("our own name");
    let id = run(&["storage", "random-uuid"], "").stdout;
    let id = String::from_utf8(id).expect("text");
    let format = ["storage", "format", "--data-dir", data, "--cluster-id", id.trim()];
    assert!(run(&format, "").status.success());
    assert!(failed(&format, "").contains("already formatted"));
    assert!(run(&[&format[..], &["--ignore-formatted"]].concat(), "").status.success());
    let options = Options { data_dir: Some(data_dir), ..Options::default() };
    let broker = Broker::start(options.with_shards(1));
    assert_eq!(done(&broker, &["cluster", "id"], ""), format!("Cluster ID: {id}"));
}

#[test]
fn loads_are_reported_as_kafkas_tools_do() {
    let broker = Broker::start(Options::default().with_shards(1));
    let load = ["bench", "load", "--topic", "t", "--partitions=-1", "--as-kafka"];
    let sent = ["--records", "500", "--record-size", "100"];
    let sent = done(&broker, &[&load[..], &sent].concat(), "");
    assert!(sent.starts_with("500 records sent, ") && sent.ends_with(" ms 99.9th.\n"), "{sent}");
    let read = ["--mode", "consume", "--records", "500", "--wait-ms", "120000"];
    let read = done(&broker, &[&load[..], &read].concat(), "");
    let lines: Vec<&str> = read.lines().collect();
    assert!(lines.len() == 2 && lines[0].starts_with("start.time, end.time, "), "{read}");
    let fields: Vec<&str> = lines[1].split(", ").collect();
    assert_eq!((fields.len(), fields[2], fields[4]), (10, "0.0477", "500"), "{read}");
}

/// The names behind "Commands:" in the help of a command.
fn subcommands(path: &[&str]) -> Vec<String> {
    let help = run(&[path, &["--help"]].concat(), "");
    let help = String::from_utf8(help.stdout).expect("text");
    let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    let names = listed.take_while(|line| !line.is_empty()).filter_map(|line| {
        // Lines that go on with the text above are indented further.
        let name = line.strip_prefix("  ").filter(|rest| !rest.starts_with(' '))?;
        name.split_whitespace().next().map(str::to_owned)
    });
    names.filter(|name| name != "help").collect()
}

#[test]
fn completions_and_man_pages_know_every_command() {
    let folder = fresh_folder("man");
    let pages = folder.path().join("man1");
    let written = run(&["man", pages.to_str().expect("our own name")], "");
    assert!(written.status.success(), "{written:?}");
    let scripts = ["bash", "zsh", "fish"].map(|shell| {
        let printed = run(&["completions", shell], "");
        assert!(printed.status.success(), "{printed:?}");
        String::from_utf8(printed.stdout).expect("text")
    });
    let top = subcommands(&[]);
    assert!(top.iter().any(|name| name == "topics"), "{top:?}");
    for command in top {
        let inner = subcommands(&[&command]).into_iter().map(|it| vec![command.clone(), it]);
        for path in inner.chain([vec![command.clone()]]) {
            let page = pages.join(format!("millrace-{}.1", path.join("-")));
            let page = fs::read_to_string(page).expect("a page");
            assert!(page.contains(".SH SYNOPSIS"), "{path:?}: {page}");
            let name = path.last().expect("it has one");
            assert!(scripts.iter().all(|script| script.contains(name)), "{path:?}");
        }
    }
}

#[test]
fn a_setting_that_no_topic_has_cannot_be_taken_back() {
    let broker = Broker::start(Options::default().with_shards(1));
    done(&broker, &["topics", "create", "--topic", "t", "--config", "flush.ms=9"], "");
    let bootstrap = broker.bootstrap();
    let alter = ["topics", "alter", "--topic", "t", "--bootstrap-server", &bootstrap];
    let nope = ["--delete-config", "flush.ms", "--delete-config", "nope"];
    let complaint = failed(&[&alter[..], &nope].concat(), "");
    assert!(complaint.contains("`nope`"), "{complaint}");
    let described = done(&broker, &["topics", "describe", "--topic", "t"], "");
    assert!(described.contains("flush.ms=9"), "nothing was changed: {described}");
    done(&broker, &["topics", "alter", "--topic", "t", "--delete-config", "flush.ms"], "");
    let described = done(&broker, &["topics", "describe", "--topic", "t"], "");
    assert!(!described.contains("flush.ms"), "{described}");
}

/// What a command printed that did as it was told, and the one line that it said about it.
fn done_with_a_word(arguments: &[&str], input: &str) -> (String, String) {
    let output = run(arguments, input);
    let said = String::from_utf8(output.stderr).expect("text");
    assert!(output.status.success(), "{arguments:?}: {said}");
    assert_eq!(said.lines().count(), 1, "one line: {said}");
    (String::from_utf8(output.stdout).expect("text"), said)
}

#[test]
fn a_file_of_client_settings_is_taken_and_names_of_other_clients_are_told() {
    let broker = Broker::start(Options::default().with_shards(1));
    let folder = fresh_folder("client-settings");
    let path = folder.path().join("client.properties");
    let file = path.to_str().expect("our own name");
    let servers = format!("bootstrap.servers={}\n", broker.bootstrap());
    fs::write(&path, format!("{servers}linger.ms = 1 \nauto.offset.reset=earliest\n"))
        .expect("written");
    let consume = ["consume", "--max-messages=1", "--timeout-ms=120000", "--consumer.config"];
    let commands: [(&[&str], &str, &str, &str); 3] = [
        (&["topics", "create", "--command-config"], "", "Created topic t.\n", "linger.ms, auto"),
        (&["produce", "--producer.config"], "a line\n", "", "client: auto.offset.reset\n"),
        (&consume, "", "a line\n", "client: linger.ms\n"),
    ];
    for (command, input, printed, told) in commands {
        let (output, said) = done_with_a_word(&[command, &[file, "--topic", "t"]].concat(), input);
        assert_eq!(output, printed, "{command:?}");
        assert!(said.contains(told), "{command:?}: {said}");
    }
    let nobody = format!("127.0.0.1:{}", free_port());
    let elsewhere = ["topics", "list", "--bootstrap-server", &nobody];
    let output = run(&[&elsewhere[..], &["--command-config", file]].concat(), "");
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(said.contains(&nobody), "a flag goes before the file: {said}");
    fs::write(&path, format!("{servers}linger.ms=soon\n")).expect("written");
    let complaint = failed(&["produce", "--topic", "t", "--command-config", file], "");
    assert!(complaint.contains(&format!("{file}:2: linger.ms=soon")), "{complaint}");
}

#[test]
fn partitions_are_chosen_by_their_replicas_in_sync() {
    let broker = Broker::start(Options::default().with_shards(1));
    for (topic, in_sync_min) in [("enough", "1"), ("wanting", "2")] {
        let config = format!("min.insync.replicas={in_sync_min}");
        done(&broker, &["topics", "create", "--topic", topic, "--config", &config], "");
    }
    for (flag, expected) in [
        ("--at-min-isr-partitions", Some("enough")),
        ("--under-min-isr-partitions", Some("wanting")),
        ("--under-replicated-partitions", None),
        ("--unavailable-partitions", None),
    ] {
        let printed = done(&broker, &["topics", "describe", flag], "");
        let row =
            |topic| format!("\tTopic: {topic}\tPartition: 0\tLeader: 1\tReplicas: 1\tIsr: 1\n");
        assert_eq!(printed, expected.map_or_else(String::new, row), "{flag}");
    }
}

/// It read on for ever and said nothing.
#[test]
fn a_consumer_says_once_what_it_waits_for_and_goes_on_when_it_is_served() {
    let mut broker = Broker::start(Options::default().with_shards(1));
    done(&broker, &["topics", "create", "--topic", "t", "--partitions", "2"], "");
    done(&broker, &["produce", "--topic", "t", "--partition", "1"], "a line\n");
    assert!(broker.stop(Signal::Terminate).0.success(), "{}", broker.log());
    // A directory in place of the file that names the topic: the partition does not open.
    let mark = broker.data_dir().join("t-1/partition.metadata");
    let aside = broker.data_dir().with_extension("mark");
    fs::rename(&mark, &aside).expect("our own folder");
    fs::create_dir(&mark).expect("our own folder");
    broker.restart();
    let waiting = [["--offset", "0"], ["--offset", "earliest"]].map(|start| {
        let mut command = millrace(binary());
        command.args(["consume", "--topic", "t", "--partition", "1", "--max-messages", "1"]);
        command.args(start).args(CONSUME_TIMEOUT).args(["--bootstrap-server", &broker.bootstrap()]);
        kernel::end_with_parent(&mut command);
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary starts")
    });
    let waiting = waiting.map(|mut consumer| {
        let mut said = BufReader::new(consumer.stderr.take().expect("piped above"));
        let mut line = String::new();
        said.read_line(&mut line).expect("text");
        assert!(line.starts_with("millrace: trying again: ") && line.contains("t-1"), "{line}");
        (consumer, said)
    });
    fs::remove_dir(&mark).expect("made above");
    fs::rename(&aside, &mark).expect("our own folder");
    for (consumer, mut said) in waiting {
        let output = consumer.wait_with_output().expect("our own child");
        assert_eq!(String::from_utf8_lossy(&output.stdout), "a line\n");
        let mut more = String::new();
        said.read_to_string(&mut more).expect("text");
        assert_eq!(more, "", "once");
    }
}

#[test]
fn topics_are_told_to_programs() {
    let broker = Broker::start(Options::default().with_shards(1));
    let json =
        |arguments: &[&str]| done(&broker, &[&["topics"], arguments, &["--json"]].concat(), "");
    assert_eq!(json(&["list"]), "[]\n");
    done(&broker, &["topics", "create", "--topic", "t", "--config", "retention.ms=5000"], "");
    let listed = json(&["list"]);
    let end = "\"internal\":false,\"partition_count\":1,\"replication_factor\":1}]\n";
    assert!(
        listed.starts_with(r#"[{"topic":"t","topic_id":"#) && listed.ends_with(end),
        "{listed}"
    );
    let described = json(&["describe"]);
    for part in [
        r#"{"name":"retention.ms","value":"5000"}"#,
        r#""partitions":[{"partition":0,"leader":1,"replicas":[1],"isr":[1]}]}]"#,
    ] {
        assert!(described.contains(part), "{described}");
    }
    assert_eq!(json(&["describe", "--unavailable-partitions"]), "[]\n");
}
