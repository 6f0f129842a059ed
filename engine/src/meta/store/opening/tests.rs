//! What an older program has written is taken up.

#![expect(clippy::disallowed_methods, reason = "the test writes what an older program did")]

use std::fs;

use super::*;
use crate::{
    meta::{
        format,
        store::{file_format, identity::Identity},
    },
    types::TopicId,
};

/// See `README.md` there.
const LEVEL_1: &[u8] = include_bytes!("../../fixtures/level-1.log");

/// Records of directories were written at level 1: a program that did not know them stopped at the
/// first one as if it were damage.
#[test]
fn a_log_of_level_1_says_that_it_is_of_another_before_it_names_a_directory() {
    let temp = tempfile::tempdir().expect("a directory");
    let log = temp.path().join("__cluster_metadata/00000000000000000000.log");
    fs::create_dir(log.parent().expect("it has one")).expect("made");
    fs::write(&log, LEVEL_1).expect("written");
    let identity = Identity {
        cluster_id: "MkU3OEVBNTcwNTJENDM2Qg".to_owned(),
        node_id: NodeId(7),
        directory_id: "its-id".to_owned(),
    };
    fs::write(temp.path().join("millrace.meta"), identity.encode()).expect("written");
    let mut broker = BrokerConfig::default();
    broker.log_dirs = vec![temp.path().into()];
    let broker = Arc::new(broker);
    for _ in 0..2 {
        let opened = open(broker.clone(), &DiskHealth::new()).expect("taken up");
        let image = opened.state.image();
        assert_eq!((image.version(), image.format_level()), (5, 3));
        assert_eq!(image.directories()[0].id, "its-id");
        let topic = image.topic("orders").expect("there");
        assert_eq!((topic.id, topic.partitions.len()), (TopicId([0x5a; 16]), 2));
        assert_eq!(topic.overrides.get("retention.ms").map(String::as_str), Some("5000"));
    }
    let records = file_format::recover(&fs::read(&log).expect("there")).expect("whole").records;
    let is_in_order = matches!(records[3..], [Record::FormatLevel(3), Record::DirectoryAdded(_)]);
    assert!(is_in_order, "{records:?}");
}

#[test]
fn a_node_begins_in_the_cluster_it_is_given_and_stays_there() {
    let temp = tempfile::tempdir().expect("a directory");
    let mut broker = BrokerConfig::default();
    broker.log_dirs = vec![temp.path().join("data")];
    let id = new_cluster_id().expect("random numbers");
    assert_eq!(format(broker.clone(), &id, &[], None).expect("a new one"), None);
    let other = new_cluster_id().expect("random numbers");
    assert_eq!(format(broker.clone(), &other, &[], None).expect("left alone"), Some(id.clone()));
    let opened = open(Arc::new(broker), &DiskHealth::new()).expect("a start");
    assert_eq!(opened.state.image().cluster_id(), id);
}
