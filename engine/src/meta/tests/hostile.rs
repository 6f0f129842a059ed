//! The small texts that say whose a directory is, damaged.

use crate::{
    crc::crc32c,
    fuzz::{damage, reaching_runs},
    meta::store::{identity::Identity, partition_metadata},
    types::{NodeId, TopicId, uuid_text},
};

#[test]
fn marks_name_a_topic_or_none() {
    let text = partition_metadata::text_of(TopicId([0xA5; 16])).into_bytes();
    reaching_runs(|random| {
        let mut bytes = text.clone();
        damage(random, &mut bytes, &text);
        let Some(topic) = partition_metadata::parse(&bytes) else { return false };
        assert_ne!(topic, TopicId::NONE);
        assert_eq!(
            partition_metadata::parse(partition_metadata::text_of(topic).as_bytes()),
            Some(topic)
        );
        true
    });
}

#[test]
fn identities_are_what_was_written_or_refused() {
    let identity = Identity {
        cluster_id: uuid_text(&[7; 16]),
        node_id: NodeId(3),
        directory_id: uuid_text(&[9; 16]),
    };
    let text = identity.encode();
    let (first, body) = text.split_once('\n').expect("it has a first line");
    let (start, _) = first.rsplit_once(' ').expect("it ends in a checksum");
    reaching_runs(|random| {
        let mut damaged = text.clone().into_bytes();
        damage(random, &mut damaged, text.as_bytes());
        if let Ok(found) = Identity::decode(&damaged) {
            assert_eq!(found, identity);
        }
        let mut forged = body.as_bytes().to_vec();
        damage(random, &mut forged, text.as_bytes());
        let line = format!("{start} {:08x}\n", crc32c(&forged));
        Identity::decode(&[line.as_bytes(), &forged].concat()).is_ok()
    });
}
