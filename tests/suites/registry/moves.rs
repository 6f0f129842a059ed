//! A registry that another program has written, before and after a mirror's cut-over.

use std::{fs, path::Path};

use millrace_tests::mirror::Mirror;

use super::*;

/// `topic.tsv` has the records that Karapace has written, and `responses.json` what it then served.
/// Only the lists of subjects were sorted.
fn fixture(name: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("suites/registry/karapace");
    fs::read_to_string(folder.join(name)).expect("a fixture")
}

fn assert_serves_as_karapace(registry: &Registry) {
    let responses: serde_json::Map<_, _> =
        serde_json::from_str(&fixture("responses.json")).expect("JSON");
    for (target, response) in &responses {
        assert_eq!(&registry.get(target), response, "{target}");
        if let Some(subject) = response["subject"].as_str() {
            assert_eq!(response["id"], registry.register(subject, response), "{target}");
        }
    }
}

#[test]
fn a_registry_of_karapace_is_served_unchanged_after_a_mirror() {
    let source = Broker::start(Options::default().with_shards(1));
    run(
        &source,
        "topics create --topic _schemas --partitions 1 --config cleanup.policy=compact",
        "",
    );
    run(&source, "produce _schemas --property parse.key=true", &fixture("topic.tsv"));
    let (target, registry) = start();
    let mirror = Mirror::new(&source.bootstrap(), &target.bootstrap());
    let mut copy = mirror.spawn(&["run"]);
    copy.wait_for("caught up");
    assert_serves_as_karapace(&registry);
    let (status, early) = registry.call("POST /subjects/new/versions", &record_of(&["new"]));
    assert!(status != 200 && early.to_string().contains("mirror"), "{early}");
    mirror.succeeds(&["cut-over", "--yes"]);
    assert_serves_as_karapace(&registry);
    assert!(registry.register("new", &record_of(&["new"])) > 10_000);
    assert!(registry.register(":.dr:new", &record_of(&["new"])) > 10_000, "it may have been lost");
}
