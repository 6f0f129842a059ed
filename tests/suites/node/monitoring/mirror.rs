//! The metrics of mirrored topics.

use millrace_engine::types::{LeaderEpoch, MirrorChange, MirrorSource, TopicId};
use millrace_net::{
    client::{admin::Admin, config::ClientConfig},
    wire::mirror::{AppendPartition, AppendRequest, VERSION},
};
use millrace_tests::{cluster::eventually, cluster_admin::ask, exchange::filled};

use super::{commit, start_broker};

#[test]
fn the_metrics_show_lag_a_stop_and_a_silent_mirror() {
    let (broker, listener) = start_broker(&[]);
    let mut admin = Admin::connect(ClientConfig::new(broker.bootstrap())).expect("a client");
    let create = MirrorChange::Create {
        source: MirrorSource::new("old", TopicId::NONE),
        source_epoch: LeaderEpoch(-1),
        partitions: 2,
        replication_factor: 1,
        configs: Vec::new(),
    };
    admin.change_mirrors(&[("copy".into(), create)]).expect("created");
    let topic = &admin.describe_mirrors().expect("a description").topics["copy"];
    let entry = filled!(AppendPartition {
        topic_id: topic.id,
        first_epoch: topic.mirror.first_epoch.0,
        source_end: 42,
        is_stopped: true,
    });
    let request = filled!(AppendRequest { timeout_ms: 100_000, partitions: vec![entry] });
    assert!(ask(broker.address(), VERSION, &request, |it| it.partitions[0].error_code.is_none()));
    let names = ["lag_records", "stopped_partitions", "lag_seconds", "report_age_seconds"];
    let names = names.map(|name| format!("millrace_mirror_{name}"));
    listener.wait_for(r#"millrace_mirror_partitions{state="copying"}"#, Some(2.0));
    listener.wait_for(&names[0], Some(42.0));
    listener.wait_for(&names[1], Some(1.0));
    for name in &names[2..] {
        eventually(name, || listener.value(name).filter(|seconds| *seconds > 0.1));
    }
    admin.change_mirrors(&[("copy".into(), MirrorChange::Seal)]).expect("sealed");
    names.iter().for_each(|name| listener.wait_for(name, Some(0.0)));

    ["__millrace_mirror", "readers"]
        .iter()
        .for_each(|group| commit(&mut admin, group, "copy", &[0]));
    listener.wait_for(r#"millrace_group_lag_records{group="readers",topic="copy"}"#, Some(0.0));
    assert!(!listener.get("/metrics").contains("__millrace_mirror"), "checkpoints have no lag");
}
