//! A property of real nodes: whatever their roles, lists, format flags and start order, they form
//! exactly one cluster or name the cause. What forms a Kafka cluster always forms one.

use std::collections::{BTreeMap, BTreeSet};

use millrace_net::client::{admin::Admin, config::ClientConfig};
use millrace_tests::{
    cluster::{Cluster, Node, eventually},
    random::Random,
};

use super::{BOOTSTRAP, ID, VOTERS, configure, controller_address, format};

const CAUSES: [&str; 4] = [
    "waiting for the quorum; ",
    "cannot join the cluster; ",
    "founded separately with the same cluster ID",
    "must be listed if process.roles includes controller",
];
const APART: &str = "this node runs alone";
const OTHER_CLUSTER: &str = "belongs to another cluster";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Flag {
    Unformatted,
    Plain,
    Standalone,
    Join,
    Initial,
}

#[derive(Debug)]
struct Drawn {
    /// The first nodes are the controllers. Each is a broker too if this says so.
    is_combined: Vec<bool>,
    is_static: bool,
    /// For each node, the controllers that its file lists, and how it is formatted.
    nodes: Vec<(Vec<usize>, Flag)>,
    /// The start order, and whether the next node waits until this one serves or says why not.
    order: Vec<(usize, bool)>,
    is_valid_for_kafka: bool,
}

fn draw(seed: u64) -> Drawn {
    let mut random = Random::new(seed);
    let mut below = |end: usize| random.below(end);
    let controllers = [1, 2, 3, 3][below(4)];
    let is_combined: Vec<_> = (0..controllers).map(|_| below(3) > 0).collect();
    let count = controllers + below(2).max(usize::from(!is_combined.contains(&true)));
    let (all, style, founder) =
        ((0..controllers).collect::<Vec<_>>(), below(3), below(controllers));
    let listed = if style == 1 && below(2) == 0 { vec![founder] } else { all.clone() };
    let flag = |at: usize| match style {
        0 => Flag::Plain,
        1 if at == founder => Flag::Standalone,
        2 if at < controllers => Flag::Initial,
        _ => Flag::Join,
    };
    let mut nodes: Vec<_> = (0..count).map(|at| (listed.clone(), flag(at))).collect();
    let mistakes = [0, 0, 1, 3][below(4)];
    for _ in 0..mistakes {
        let (list, flag) = &mut nodes[below(count)];
        match below(3) {
            0 => *list = all[below(controllers)..].to_vec(),
            _ => *flag = [Flag::Unformatted, Flag::Plain, Flag::Standalone, Flag::Join][below(4)],
        }
    }
    let mut order: Vec<_> = (0..count).map(|at| (at, below(3) == 0)).collect();
    (1..count).for_each(|at| order.swap(at, below(at + 1)));
    Drawn { is_combined, is_static: style == 0, nodes, order, is_valid_for_kafka: mistakes == 0 }
}

fn prepare(drawn: &Drawn) -> Cluster {
    let controllers = drawn.is_combined.len();
    let mut cluster = configure(drawn.nodes.len(), controllers);
    let addresses: Vec<_> = cluster.nodes()[..controllers].iter().map(controller_address).collect();
    let voter = |at: &usize| format!("{}@{}", at + 1, addresses[*at]);
    let initial = (0..controllers).map(|at| format!("{}:directory{at}", voter(&at)));
    let initial = format!("--initial-controllers={}", initial.collect::<Vec<_>>().join(","));
    for (at, (node, (list, flag))) in cluster.nodes().iter_mut().zip(&drawn.nodes).enumerate() {
        if drawn.is_combined.get(at) == Some(&false) {
            node.set("process.roles", "controller");
            node.set("listeners", &format!("CONTROLLER://{}", addresses[at]));
        }
        match flag {
            Flag::Unformatted => {}
            Flag::Plain => format(node, &[]),
            Flag::Standalone => format(node, &["--standalone"]),
            Flag::Join => format(node, &["--no-initial-controllers"]),
            Flag::Initial => format(node, &[&initial]),
        }
        node.unset(VOTERS);
        let entry = |at: &usize| if drawn.is_static { voter(at) } else { addresses[*at].clone() };
        let list = list.iter().map(entry).collect::<Vec<_>>().join(",");
        node.set(if drawn.is_static { VOTERS } else { BOOTSTRAP }, &list);
    }
    cluster
}

fn serves(node: &mut Node) -> bool {
    !node.has_exited() && node.log().contains(" ready on ")
}

fn names_a_cause(node: &Node) -> bool {
    CAUSES.iter().any(|cause| node.log().contains(cause))
}

/// The cluster ID and the brokers that a node reports; `None` if it has just stopped.
fn view_of(node: &Node) -> Option<(String, BTreeSet<i32>)> {
    let mut admin = Admin::connect(ClientConfig::new(node.address().to_string())).ok()?;
    let described = admin.describe_cluster().ok()?;
    Some((described.cluster_id, described.brokers.iter().map(|it| it.node_id).collect()))
}

fn check(seed: u64) {
    let drawn = draw(seed);
    eprintln!("seed {seed}: {drawn:?}");
    let mut cluster = prepare(&drawn);
    for (at, waits) in &drawn.order {
        let node = &mut cluster.nodes()[*at];
        node.spawn();
        eventually("the node serves or says why not", || {
            (!waits || serves(node) || names_a_cause(node)).then_some(())
        });
    }
    eventually("the nodes are one cluster, or name the cause", || {
        let (mut views, mut brokers) = (BTreeSet::new(), BTreeMap::<_, BTreeSet<_>>::new());
        for (id, node) in (1..).zip(cluster.nodes()) {
            if !serves(node) {
                assert!(!node.has_exited() || names_a_cause(node), "{}", node.log());
                (names_a_cause(node) && !drawn.is_valid_for_kafka).then_some(())?;
            } else if node.log().contains(APART) {
                assert!(!drawn.is_valid_for_kafka && view_of(node)?.0 != ID, "{}", node.log());
            } else if node.serves_clients() {
                let (cluster_id, listed) = view_of(node)?;
                brokers.entry(cluster_id.clone()).or_default().insert(id);
                views.insert((cluster_id, listed));
            }
        }
        let is_named = cluster.nodes().iter().any(|node| node.log().contains(OTHER_CLUSTER));
        (brokers.len() <= 1 || (is_named && !drawn.is_valid_for_kafka)).then_some(())?;
        views.iter().all(|(cluster_id, listed)| *listed == brokers[cluster_id]).then_some(())
    });
}

#[test]
fn drawn_nodes_form_one_cluster_or_name_the_cause() {
    // With the last seed, a founder lists only a node that has founded a cluster with another ID.
    [0, 1, 2, 3, 1_799_564_763].into_iter().for_each(check);
}

#[test]
#[ignore = "long: MILLRACE_TEST_CLUSTERS (100) clusters from MILLRACE_TEST_SEED on"]
fn many_drawn_nodes_form_one_cluster_or_name_the_cause() {
    let number = |name, default| std::env::var(name).map_or(default, |it| it.parse().expect(name));
    let (first, count) = (number("MILLRACE_TEST_SEED", 4), number("MILLRACE_TEST_CLUSTERS", 100));
    std::thread::scope(|scope| {
        for part in 0..4 {
            scope.spawn(move || (first + part..first + count).step_by(4).for_each(check));
        }
    });
}
