//! Clusters whose shards have more replicas than they handle in one turn.

use std::{fs, thread, time::Duration};

use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::{Partition, partitions_at},
    fleet::Fleet,
    kernel::cpu_turns,
};

const REPLICAS: [&[i32]; 3] = [&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];

fn wait_for_isrs(cluster: &mut Cluster, size: usize) {
    let are_whole = |all: &Vec<Partition>| all.iter().all(|it| it.isr.len() == size);
    cluster.agree("each ISR has all running nodes", |at| partitions_at(at, "t"), are_whole);
}

#[test]
#[ignore = "long: writes to 2,700 replicas"]
fn every_replica_gets_its_new_role_through_kills() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("t", &REPLICAS.repeat(300), &[]);
    let fleet = Fleet::new(cluster.node(1).address(), 1, 900);
    for (sequence, victim) in [(0, 2), (1, 3)] {
        cluster.node(victim).kill();
        let round = fleet.send(sequence);
        fleet.assert_stored_once(sequence, &round);
        cluster.node(victim).start();
        wait_for_isrs(&mut cluster, 3);
        assert_eq!(fleet.send(sequence).offsets, round.offsets);
    }
}

#[test]
#[ignore = "measures the CPU time of idle nodes"]
fn four_thousand_idle_partitions_cost_less_than_the_heartbeats() {
    let mut cluster = Cluster::start_steady(&[]);
    let pid = cluster.node(1).pid();
    let idle_us = || {
        let [before, after] = [5, 16].map(|seconds| {
            thread::sleep(Duration::from_secs(seconds));
            cpu_turns(pid).expect("it runs").0
        });
        after - before
    };
    let empty_us = idle_us();
    cluster.create_topic("t", &REPLICAS.repeat(1_334), &[]);
    wait_for_isrs(&mut cluster, 3);
    // A node prepares the first files of new partitions one at a time, and is not idle until then.
    for partition in 0..3 * 1_334 {
        let folder = cluster.node(1).data_dir().join(format!("t-{partition}"));
        eventually("a first file is prepared", || {
            let mut files = fs::read_dir(&folder).ok()?.flatten();
            files.find(|it| it.path().extension().is_some_and(|suffix| suffix == "next"))
        });
    }
    // The first round of the cleaner visits each new partition.
    thread::sleep(Duration::from_secs(15));
    let full_us = idle_us();
    assert!(full_us < 2 * empty_us, "{full_us} µs, and {empty_us} µs without partitions");
}
