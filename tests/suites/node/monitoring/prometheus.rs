//! A real Prometheus with the files of `monitoring/`.

use std::{
    fs,
    process::{Child, Command, Stdio},
    thread,
    time::Duration,
};

use millrace_tests::{
    broker::fresh_folder, cluster::eventually, cluster_records::Traffic, command::finish, kernel,
    wire::Connection,
};
use serde_json::Value;
use tempfile::TempDir;

use super::{HOSTILE, Listener, TIER_URL, bucket_url, commit, in_repository, start_cluster};

struct Prometheus {
    process: Child,
    address: Listener,
    _folder: TempDir,
}

impl Prometheus {
    /// Runs the example configuration against `targets`, scraping every second.
    fn start(targets: &[Listener; 3]) -> Self {
        let (folder, address) = (fresh_folder("prometheus"), Listener::free());
        let example = fs::read_to_string(in_repository("monitoring/prometheus.yml"));
        let mut config = example.expect("the example").replace(": 5s", ": 1s");
        for (port, target) in (9142..).zip(targets) {
            let example = format!("127.0.0.1:{port}");
            assert!(config.contains(&example), "{config}");
            config = config.replace(&example, &target.0);
        }
        fs::write(folder.path().join("prometheus.yml"), config).expect("our own folder");
        let rules = folder.path().join("alerts.yml");
        fs::copy(in_repository("monitoring/alerts.yml"), rules).expect("the rules");
        let mut command = Command::new("prometheus");
        command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
        command.arg(format!("--web.listen-address={}", address.0)).current_dir(folder.path());
        kernel::end_with_parent(command.stderr(Stdio::null()));
        let process = command.spawn().expect("prometheus is installed");
        eventually("Prometheus is ready", || address.try_get("/-/ready").filter(|it| it.0 == 200));
        Self { process, address, _folder: folder }
    }

    /// The series of `query` whose value is a number.
    fn query(&self, query: &str) -> Vec<Value> {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let body = self.address.get(&format!("/api/v1/query?query={encoded}"));
        let response: Value = serde_json::from_str(&body).expect("JSON");
        let series = response["data"]["result"].as_array().expect("a vector");
        series.iter().filter(|it| it["value"][1] != "NaN").cloned().collect()
    }

    fn wait_for_data(&self, query: &str) -> Vec<Value> {
        eventually(&format!("{query} returns data"), || {
            let series = Some(self.query(query)).filter(|series| !series.is_empty());
            if series.is_none() {
                thread::sleep(Duration::from_millis(200));
            }
            series
        })
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _may_have_ended = self.process.kill();
        self.process.wait().expect("our own child");
    }
}

fn promtool(arguments: &[&str], input: &str) {
    let mut command = Command::new("promtool");
    command.args(arguments).current_dir(in_repository("monitoring"));
    let output = finish(command, input);
    assert!(output.status.success(), "promtool {arguments:?}: {output:?}");
}

/// The dashboard's queries, with its variables filled in.
fn dashboard_queries() -> Vec<String> {
    let text = fs::read_to_string(in_repository("monitoring/dashboard.json")).expect("the file");
    let text = text.replace("$job", "millrace").replace("$instance", ".*");
    let dashboard: Value =
        serde_json::from_str(&text.replace("$__rate_interval", "1m")).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels").iter();
    let targets = panels.filter_map(|panel| panel["targets"].as_array()).flatten();
    let queries: Vec<_> = targets.map(|it| it["expr"].as_str().expect("a query").into()).collect();
    assert_eq!(queries.len(), text.matches("\"expr\"").count(), "none is missed");
    queries
}

#[test]
#[ignore = "long: needs prometheus and promtool, and waits 30 s for an alert"]
fn prometheus_fills_the_dashboard_and_alerts_on_a_killed_node() {
    let folder = fresh_folder("tier");
    let (mut cluster, listeners) =
        start_cluster(&[("millrace.metrics.jmx.names", "true"), (TIER_URL, &bucket_url(&folder))]);
    let traffic = Traffic::start(&cluster, "orders", 3);
    commit(&mut cluster.admin(), HOSTILE, "orders", &[0, 0, 0]);
    let mut client = Connection::open(cluster.node(1).address()).expect("it listens");
    client.produce("orders", 9, b"value").expect_err("there is no such partition");
    let prometheus = Prometheus::start(&listeners);
    prometheus.wait_for_data("sum(up) == 3");
    for query in dashboard_queries() {
        prometheus.wait_for_data(&query);
    }
    assert_eq!(prometheus.query("millrace_group_lag_records")[0]["metric"]["group"], HOSTILE);
    prometheus.wait_for_data("sum(kafka_controller_kafkacontroller_activecontrollercount) == 1");
    prometheus.wait_for_data("count(kafka_server_replicamanager_leadercount) == 3");
    prometheus.wait_for_data(r#"kafka_network_requestmetrics_totaltimems{quantile="0.99"} > 0"#);
    promtool(&["check", "rules", "alerts.yml"], "");
    promtool(&["test", "rules", "../tests/fixtures/alert-cases.yml"], "");
    promtool(&["check", "config", "prometheus.yml"], "");
    for listener in &listeners {
        // The JMX exporter's names break the naming rules that promtool checks.
        let page = listener.get("/metrics");
        promtool(&["check", "metrics"], &page[..page.find("# HELP kafka_").expect("JMX names")]);
    }
    // The free space of the host is not this test's to judge.
    let firing = r#"ALERTS{alertstate="firing", alertname!="MillraceDiskAlmostFull"}"#;
    assert_eq!(prometheus.query(firing), Vec::<Value>::new());
    traffic.verify(&mut cluster);

    cluster.node(2).kill();
    let alerts = prometheus.wait_for_data(firing);
    let [alert] = &alerts[..] else { panic!("not one alert: {alerts:?}") };
    assert_eq!(alert["metric"]["alertname"], "MillraceNodeDown");
    assert_eq!(alert["metric"]["instance"], *listeners[1].0);
    prometheus.wait_for_data(r#"ALERTS{alertname="MillraceUnderReplicated"}"#);
    let rules = prometheus.address.get("/api/v1/rules");
    assert!(!rules.contains(r#""health":"err""#), "{rules}");
}
