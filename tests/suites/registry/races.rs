//! Registrations that race on all nodes, while leaders are killed and the topic is compacted.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};

use millrace_tests::{
    cluster::{Cluster, eventually},
    mirror::read_topic,
    suspend::Suspended,
};

use super::*;

/// The field that tells the schema of each acknowledged ID.
type Acknowledged = Mutex<BTreeMap<i64, String>>;

/// Registers new schemas, and asks `other` for each at once.
fn write(name: &str, [own, other]: [&Registry; 2], all: &Acknowledged, must_stop: &AtomicBool) {
    for count in (0..).take_while(|_| !must_stop.load(Ordering::Acquire)) {
        let field = format!("{name}_{count}_");
        let line = format!("POST /subjects/s{}/versions", count % 4);
        let Some((status, body)) = own.attempt(&line, &record_of(&[&field])) else {
            thread::sleep(Duration::from_millis(20));
            continue;
        };
        assert_eq!(status, 200, "{body}");
        let id = body["id"].as_i64().expect("an ID");
        if let Some((_, found)) = other.attempt(&format!("GET /schemas/ids/{id}"), NONE) {
            assert!(found.to_string().contains(&field), "{id} is {field}, not {found}");
        }
        assert_eq!(all.lock().expect("no panic").insert(id, field), None, "ID {id}");
    }
}

fn kill_leaders(cluster: &mut Cluster, all: &Acknowledged) {
    let wait_for_more = || {
        let count = || all.lock().expect("no panic").len();
        let wanted = count() + 15;
        eventually("more are registered", || (count() >= wanted).then_some(()));
    };
    for _ in 0..2 {
        wait_for_more();
        let leader = cluster.wait_for_isr("_schemas", &[1, 2, 3]).leader;
        cluster.node(leader).kill();
        wait_for_more();
        cluster.node(leader).start();
    }
}

/// Sets the flag when it is dropped, so that a failure ends the writers too.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

#[test]
fn no_id_means_two_schemas_and_every_node_knows_all() {
    let compacting = [("log.cleaner.backoff.ms", "20"), ("log.cleaner.min.cleanable.ratio", "0")];
    let (mut cluster, registries) =
        Registry::start_cluster(&[&compacting[..], &[("log.roll.ms", "200")]].concat());
    let doomed = registries[0].register("doomed", &record_of(&["doomed"]));
    registries[1].done("DELETE /subjects/doomed", NONE);
    registries[2].done("DELETE /subjects/doomed?permanent=true", NONE);
    let (all, must_stop) = (Acknowledged::default(), AtomicBool::default());
    thread::scope(|scope| {
        for (at, name) in ["a", "b", "c", "d", "e", "f"].into_iter().enumerate() {
            let pair = [&registries[at % 3], &registries[(at + 1) % 3]];
            let (all, must_stop) = (&all, &must_stop);
            scope.spawn(move || write(name, pair, all, must_stop));
        }
        let _stop = Stop(&must_stop);
        kill_leaders(&mut cluster, &all);
    });
    eventually("the deleted schema is compacted away", || {
        registries[0].done("PUT /config", &json!({"compatibility": "FULL"}));
        registries[0].done("PUT /config", &json!({"compatibility": "BACKWARD"}));
        let isolation = millrace_tests::transactions::Isolation::Committed;
        let records = read_topic(&cluster.bootstrap(), "_schemas", isolation);
        records.first().filter(|it| it.offset > 0).map(drop)
    });
    cluster.nodes().iter_mut().for_each(millrace_tests::cluster::Node::kill);
    cluster.start_all();
    let all = all.into_inner().expect("no panic");
    assert!(!all.contains_key(&doomed));
    for registry in &registries {
        for (id, field) in &all {
            let found = registry.get(&format!("/schemas/ids/{id}"));
            assert!(found.to_string().contains(field), "{id} is {field}, not {found}");
        }
        registry.assert_refuses(&format!("GET /schemas/ids/{doomed}"), NONE, 40403, "");
    }
}

#[test]
fn a_deletion_that_the_node_repeats_deletes_one_version() {
    let (mut cluster, registries) = Registry::start_cluster(&[]);
    for field in ["a", "b", "c"] {
        registries[0].register("s", &record_of(&[field]));
    }
    let leader = cluster.wait_for_isr("_schemas", &[1, 2, 3]).leader;
    let registry = &registries[usize::try_from(leader - 1).expect("a node")];
    assert_eq!(registry.get("/subjects"), json!(["s"]));
    let followers = [1, 2, 3].into_iter().filter(|it| *it != leader);
    let paused = Vec::from_iter(
        followers.map(|it| Suspended::new(cluster.node(it).pid()).expect("it runs")),
    );
    let response = thread::scope(|scope| {
        scope.spawn(|| {
            // The first append times out meanwhile, and is committed afterwards.
            thread::sleep(Duration::from_secs(4));
            drop(paused);
        });
        registry.attempt("DELETE /subjects/s/versions/latest", NONE)
    });
    let left = registry.get("/subjects/s/versions");
    match response {
        Some(response) => assert_eq!((response, left), ((200, json!(3)), json!([1, 2]))),
        None => assert!(left[1] == 2, "{left}"),
    }
}
