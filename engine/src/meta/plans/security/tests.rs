//! ACLs and credentials in records and snapshots, their protocol level and their limits.

use std::sync::Arc;

use super::*;
use crate::{
    acl::{Entry, Operation, PatternType, PermissionType, ResourceType},
    limits::{ACL_TEXT_BYTES_MAX, ACL_TOTAL_BYTES_MAX},
    meta::{Command, ScramCredential, ScramMechanism, records::replicated::decode_records},
    types::{NodeId, TopicId},
};

fn acl(name: &str) -> Acl {
    let (operation, permission) = (Operation::Read, PermissionType::Allow);
    let entry = Entry { principal: "User:a".into(), host: "*".into(), operation, permission };
    Acl { kind: ResourceType::Topic, pattern: PatternType::Prefixed, name: name.into(), entry }
}

fn user() -> CredentialChange {
    let credential = ScramCredential {
        salt: vec![7],
        stored_key: vec![8],
        server_key: vec![9],
        iterations: 4096,
    };
    CredentialChange {
        user: "a".to_owned(),
        mechanism: ScramMechanism::Sha512,
        credential: Some(credential),
    }
}

fn run(state: &mut State, command: &Command) -> Result<Vec<Record>, Refusal> {
    state.execute(command, TopicId::NONE).map(|(records, _)| records)
}

#[test]
fn a_stored_acl_loads_with_any_host() {
    let mut named = acl("t");
    named.entry.host = "localhost".into();
    let record = Record::AclCreated(named);
    assert_eq!(Record::decode(&encode_records(std::slice::from_ref(&record))[4..]), Ok(record));
}

#[test]
fn the_records_have_their_documented_bytes_and_damaged_ones_never_panic() {
    let deletion = CredentialChange { credential: None, ..user() };
    let cases: [(Record, &[u8]); 4] = [
        (Record::AclCreated(acl("t")), b"\x13\0\x01\0\x02\x04\x03\x03\x01\0t\x06\0User:a\x01\0*"),
        (Record::AclDeleted(acl("t")), b"\x14\0\x01\0\x02\x04\x03\x03\x01\0t\x06\0User:a\x01\0*"),
        (Record::CredentialChanged(deletion), b"\x15\0\x01\0\x01\0a\x02\0\0\0\0"),
        (
            Record::CredentialChanged(user()),
            b"\x15\0\x01\0\x01\0a\x02\0\x10\0\0\x01\0\x07\x01\0\x08\x01\0\x09",
        ),
    ];
    for (record, bytes) in cases {
        assert_eq!(Record::decode(bytes), Ok(record));
        for (at, value) in (0..bytes.len()).flat_map(|at| (0..=255).map(move |it| (at, it))) {
            assert!(Record::decode(&bytes[..at]).is_err());
            let mut changed = bytes.to_vec();
            changed[at] = value;
            if let Ok(record) = Record::decode(&changed) {
                assert_eq!(encode_records(&[record])[4..], changed);
            }
        }
    }
}

#[test]
fn a_single_node_raises_its_level_once_and_its_snapshot_founds_a_cluster() {
    let mut state = State::new(Arc::default());
    assert_eq!(run(&mut state, &Command::DeleteAcls(vec![Filter::default()])), Ok(Vec::new()));
    let records = run(&mut state, &Command::CreateAcls(vec![acl("t"), acl("t")]));
    assert_eq!(records, Ok(vec![Record::ProtocolLevel(3), Record::AclCreated(acl("t"))]));
    let records = run(&mut state, &Command::AlterCredentials(vec![user()]));
    assert_eq!(records, Ok(vec![Record::CredentialChanged(user())]));
    let snapshot = decode_records(&encode_records(&state.replicated_snapshot())).expect("valid");
    let member = State::replicated(Arc::default(), "c", NodeId(1));
    let member = member.with_snapshot(&snapshot, 3).expect("loaded");
    let image = member.image();
    assert_eq!(image.protocol_level(), 3);
    assert!(image.acls().matching(&Filter::default()).eq([acl("t")]));
    assert_eq!(image.scram_credential("a", ScramMechanism::Sha512), user().credential.as_ref());
    assert_eq!(image.scram_credential("a", ScramMechanism::Sha256), None);
}

#[test]
fn a_cluster_stores_neither_until_every_node_is_upgraded() {
    for command in [Command::CreateAcls(vec![acl("t")]), Command::AlterCredentials(vec![user()])] {
        let mut state = State::replicated(Arc::default(), "c", NodeId(1));
        state.apply(&Record::ProtocolLevel(2)).expect("applied");
        assert!(matches!(run(&mut state, &command), Err(Refusal::Unsupported(_))));
        state.apply(&Record::ProtocolLevel(3)).expect("applied");
        assert_eq!(run(&mut state, &command).map(|records| records.len()), Ok(1));
    }
}

#[test]
fn what_exceeds_a_limit_changes_nothing() {
    let mut state = State::new(Arc::default());
    let batch = |first: usize, count: usize, width: usize| {
        Command::CreateAcls(
            (first..first + count).map(|at| acl(&format!("{at:<width$}"))).collect(),
        )
    };
    let is_too_many = |state: &mut State, command| {
        let before = state.image().version();
        matches!(run(state, &command), Err(Refusal::TooMany(_)))
            && state.image().version() == before
    };
    assert!(is_too_many(&mut state, batch(0, SECURITY_CHANGES_MAX + 1, 1)));
    assert!(is_too_many(
        &mut state,
        Command::DeleteAcls(vec![Filter::default(); ACL_SCANS_MAX + 1])
    ));
    let full = (0..99).find(|at| is_too_many(&mut state, batch(at * 400, 400, ACL_TEXT_BYTES_MAX)));
    assert_eq!(full, Some(ACL_TOTAL_BYTES_MAX / ACL_TEXT_BYTES_MAX / 400));
    assert!(is_too_many(&mut state, Command::DeleteAcls(vec![Filter::default()])));
}
