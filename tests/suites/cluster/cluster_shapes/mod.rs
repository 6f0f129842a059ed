//! Three nodes start, restart and keep their records in each shape that Kafka's images, charts and
//! roles configure. `tests/fixtures/clusters/README.md` describes the shapes.

pub(crate) mod sandbox;
mod site;

use millrace_tests::cluster::eventually;
use site::Site;

/// A shape's cluster, and the records that it has acknowledged.
struct Story {
    site: Site,
    /// The flags that lead a client to each of the brokers.
    brokers: Vec<String>,
    written: Vec<String>,
}

impl Story {
    /// Starts the nodes. Their names resolve only once all of them listen.
    fn begin(shape: &str, client_port: u16) -> Self {
        let mut site = Site::new(shape);
        site.run_script("setup.sh");
        (0..site.nodes.len()).for_each(|at| site.spawn(at));
        site.wait_until_listening();
        site.publish_names();
        site.wait_until_ready();
        let brokers = site.nodes.iter().filter(|it| it.role != "controller").map(|it| {
            format!(
                "--bootstrap-server {}:{client_port} --command-config client.properties",
                it.host
            )
        });
        Self { brokers: brokers.collect(), site, written: Vec::new() }
    }

    fn ask(&self, broker: usize, line: &str, input: &str) -> String {
        self.site.client(&format!("{line} {}", self.brokers[broker]), input)
    }

    /// Every broker must report the chosen cluster ID, all brokers, and all controllers as voters.
    fn assert_one_cluster(&self) {
        let controllers = self.site.nodes.iter().filter(|it| it.role != "broker");
        let controllers: Vec<_> = controllers.map(|it| it.id).collect();
        let id = format!("Cluster ID: {}", self.site.file("cluster-id"));
        for broker in 0..self.brokers.len() {
            assert_eq!(self.ask(broker, "kafka-cluster.sh cluster-id", ""), id);
            eventually("all controllers are voters", || {
                let rows = self.ask(broker, "kafka-metadata-quorum.sh describe --replication", "");
                let rows = rows.lines().filter(|it| !it.contains("Observer"));
                let mut voters: Vec<i64> =
                    rows.filter_map(|it| it.split_whitespace().next()?.parse().ok()).collect();
                voters.sort_unstable();
                (voters == controllers).then_some(())
            });
            eventually("all brokers are listed", || {
                let versions = self.ask(broker, "kafka-broker-api-versions.sh", "");
                (versions.matches("(id: ").count() == self.brokers.len()).then_some(())
            });
        }
    }

    /// Waits until every broker reports three in-sync replicas for each partition.
    fn wait_for_full_isr(&self) {
        for broker in 0..self.brokers.len() {
            eventually("all replicas are in sync", || {
                let topics = self.ask(broker, "kafka-topics.sh --describe", "");
                let lists = topics.split("Isr: ").skip(1).filter_map(|it| it.split('\t').next());
                (lists.filter(|it| it.split(',').count() == 3).count() == 3).then_some(())
            });
        }
    }

    /// Writes records to each partition through another broker, with `acks=all`.
    fn write(&mut self) {
        self.wait_for_full_isr();
        for partition in 0..3 {
            let values: Vec<_> = (self.written.len()..).take(10).map(|it| it.to_string()).collect();
            let line =
                format!("millrace produce --topic orders --acks all --partition {partition}");
            self.ask(partition, &line, &values.join("\n"));
            self.written.extend(values);
        }
    }

    fn assert_all_records_are_read(&self) {
        let line = "millrace consume --topic orders --from-beginning --exit-at-end";
        let read = self.ask(0, line, "");
        let mut read: Vec<_> = read.lines().collect();
        read.sort_by_key(|it| (it.len(), *it));
        assert_eq!(read, self.written);
    }
}

fn start_write_restart_and_read(shape: &str, client_port: u16) {
    if !sandbox::is_available() {
        return;
    }
    let mut story = Story::begin(shape, client_port);
    story.assert_one_cluster();
    let create = "kafka-topics.sh --create --topic orders --partitions 3 --replication-factor 3";
    story.ask(0, &format!("{create} --config min.insync.replicas=2"), "");
    story.write();

    let all: Vec<_> = (0..story.site.nodes.len()).collect();
    for &at in &all {
        story.site.stop(&[at]);
        if !story.site.has_addresses_in_files() {
            story.site.move_node(at);
        }
        story.site.spawn(at);
        story.site.wait_until_ready();
        story.write();
    }

    story.site.stop(&all);
    all.iter().for_each(|at| story.site.move_node(*at));
    all.iter().rev().for_each(|at| story.site.spawn(*at));
    story.site.wait_until_ready();
    story.write();
    story.assert_one_cluster();
    story.assert_all_records_are_read();
    story.site.run_script("check.sh");
}

#[test]
fn apaches_image_with_combined_nodes() {
    start_write_restart_and_read("apache-combined", 19092);
}

#[test]
#[ignore = "long: six nodes; needs OpenSSL 3 and keytool"]
fn apaches_image_with_tls_between_brokers_only() {
    start_write_restart_and_read("apache-isolated-ssl", 19093);
}

#[test]
#[ignore = "long: restarts three nodes twice"]
fn confluents_image_with_a_jaas_file() {
    start_write_restart_and_read("confluent-jaas", 9092);
}

#[test]
#[ignore = "long: restarts three nodes twice"]
fn bitnamis_image_with_static_voters() {
    start_write_restart_and_read("bitnami-image", 9092);
}

#[test]
#[ignore = "long: restarts three nodes twice"]
fn bitnamis_chart_with_its_defaults() {
    start_write_restart_and_read("bitnami-chart", 9092);
}

#[test]
#[ignore = "long: six nodes; needs OpenSSL 3 and keytool"]
fn bitnamis_chart_with_dedicated_controllers_and_tls() {
    start_write_restart_and_read("bitnami-chart-tls", 9092);
}

#[test]
#[ignore = "long: six nodes; needs OpenSSL 3 and keytool"]
fn strimzi_with_node_pools() {
    start_write_restart_and_read("strimzi", 9093);
}

#[test]
#[ignore = "long: six nodes; needs OpenSSL 3 and keytool"]
fn confluents_ansible_roles() {
    start_write_restart_and_read("cp-ansible", 9092);
}

#[test]
fn a_role_with_a_dynamic_quorum() {
    start_write_restart_and_read("role-dynamic", 9092);
}

#[test]
#[ignore = "long: restarts three nodes twice"]
fn a_role_that_writes_ip_addresses() {
    start_write_restart_and_read("role-addresses", 9092);
}
