//! Loads on workers, and replies on a second cluster.

use std::{
    io::{BufRead, BufReader},
    process::{Child, Stdio},
    time::Duration,
};

use millrace_tests::{
    broker::{binary, millrace},
    cluster_records::librdkafka,
    kernel,
    logins::Listeners,
};
use rdkafka::producer::BaseProducer;

use super::{service::Answer, *};

const SECRET: &str = concat!("--secret-file=", env!("CARGO_MANIFEST_DIR"), "/../rustfmt.toml");
const LOAD: &str = "run --duration=1 --warmup=0 --reply-timeout=120";

/// A worker in a directory of its own, and its address.
struct Worker(Child, String);

impl Worker {
    fn start(flags: &[&str]) -> Self {
        let mut command = millrace(binary());
        command.args(["bench", "worker", "--listen=127.0.0.1:0", SECRET]).args(flags);
        kernel::end_with_parent(command.current_dir("/").stdout(Stdio::piped()));
        let mut child = command.spawn().expect("it starts");
        let line = BufReader::new(child.stdout.take().expect("piped")).lines().next();
        let line = line.expect("its address").expect("text");
        Self(child, line.rsplit(' ').next().expect("a word").to_owned())
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _gone_already = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Sends 120 Avro orders from files that only the runner has, through the `workers`. Every tenth
/// order gets its reply twice, and every third has a state that is an error.
fn assert_each_reply_counts_once(workers: impl FnOnce(&Shop) -> Vec<String>) -> RunResult {
    let (_broker, registry, shop) = start();
    register_order(&registry);
    let answer: Answer = Box::new(|number, record| {
        vec![(Duration::ZERO, record); if number % 10 == 0 { 2 } else { 1 }]
    });
    let _service = Service::start(&shop.bootstrap, answer);
    shop.save("states.csv", "state\nPAID\nNEW\nPAID\n");
    let template = r#"{"id": {{id}}, "reference": {{uuid}}, "at": {{time ms}}, "items": [],
        "total": {{number 0.01 999.99}}, "state": "{{csv state}}", "note": "n{{seq}}"}"#;
    shop.save("order.json", template);
    let line = format!(
        "{LOAD} --rate=120 --producers=3 --consumers=2 --reply-topic=confirmations \
         --watch-group=service --match=field:id --schema=orders-value --registry={} \
         --value-template=order.json --csv-file=states.csv --expect=field:state=PAID",
        registry.url()
    );
    let rules =
        ["note", "total"].map(|it| format!("--expect=field:{it}={{{{request field:{it}}}}}"));
    let mut command = millrace(binary());
    command.args(shop.arguments(&line, &[])).args(rules).args(workers(&shop));
    let output = command.current_dir(shop.folder.path()).output().expect("it starts");
    assert!(matches!(output.status.code(), Some(3 | 4)), "{output:?}");
    let target = shop.result();
    assert_eq!((counts(&target), target.error_records), ([120, 0, 12], Some(40)), "{output:?}");
    assert_eq!((target.reply_topics[0].replies, target.error_examples.len()), (132, 3));
    let all = &target.application_partitions;
    assert_eq!(all.iter().filter_map(|it| it.answered_records).sum::<u64>(), 120);
    assert!(target.lag_max_records.is_some() || !target.valid, "{output:?}");
    RunResult::read(shop.path("out").as_ref()).expect("a result")
}

#[test]
fn workers_send_templates_and_count_each_reply_once() {
    let workers = [(); 2].map(|()| Worker::start(&[]));
    let flag = format!("--workers={},{}", workers[0].1, workers[1].1);
    let result = assert_each_reply_counts_once(|_| vec![flag, SECRET.to_owned()]);
    assert_eq!(result.manifest.clocks.len(), 2);
}

#[test]
#[ignore = "long: it copies the binary to two hosts"]
fn a_worker_on_another_host_leads_such_a_load() {
    let result = assert_each_reply_counts_once(|shop| {
        shop.save("ssh", crate::benchmark::bench_hosts::SSH);
        let hosts = ["--ssh=sh ssh", "--worker-hosts=a,b", "--worker-dir", &shop.path("")];
        let flags = hosts.into_iter().chain(["--worker-bootstrap-server", &shop.bootstrap]);
        flags.map(str::to_owned).collect()
    });
    assert_eq!(result.manifest.host["led_from"], "a");
}

#[test]
fn replies_are_read_on_a_second_cluster_whose_secrets_reach_no_result_and_no_worker() {
    let (_broker, _, shop) = start();
    let listeners = Listeners::default();
    let second = listeners.start(&[]);
    millrace_tests::command::done(&second, &["topics", "create", "--topic=confirmations"], "");
    let producer: BaseProducer = librdkafka(&second.bootstrap()).create().expect("valid");
    let answer: Answer = Box::new(move |_, record| {
        service::send(&producer, &record);
        Vec::new()
    });
    let _service = Service::start(&shop.bootstrap, answer);
    let file = listeners.properties(&listeners.login("SASL_SSL", "PLAIN"));
    let config = format!("--reply-command-config={file}");
    let line = format!("{LOAD} --rate=50 --reply-topic=confirmations {config}");
    assert_eq!(counts(&shop.measure(&line, &[])), [50, 0, 0]);
    for file in fs::read_dir(shop.path("out")).expect("a result").flatten() {
        let text = fs::read_to_string(file.path()).unwrap_or_default();
        assert!(!text.contains("hunter2"), "{file:?}");
    }
    fs::rename(shop.path("out"), shop.path("first")).expect("the folder is ours");
    let said = shop.refusal(&format!("replay {}", shop.path("first")), &[]);
    assert!(said.contains("--reply-bootstrap-server"), "{said}");

    let without = Worker::start(&[]);
    let output = shop.attempt(&line, &[SECRET, "--workers", &without.1]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("start this worker with a --reply-command-config"), "{said}");
    let with = Worker::start(&[&config]);
    assert_eq!(counts(&shop.measure(&line, &[SECRET, "--workers", &with.1])), [50, 0, 0]);
}
