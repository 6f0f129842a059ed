//! Our own client and a broker whose answers are damaged: each call ends with an error or a value,
//! in memory that follows the bytes that came.

use std::{
    io::Write,
    net::{Shutdown, TcpStream},
    os::{fd::OwnedFd, unix::net::UnixStream},
};

use millrace_base::{
    fuzz::{Random, damage, reaching_runs},
    io::buf::Pool,
};

use super::{
    admin::{Admin, AlterOp, NewTopic, OffsetSpec, Resource},
    config::ClientConfig,
    group::Leaving,
    link::Link,
    links::Links,
};
use crate::{
    counting::counted,
    filled,
    wire::{
        ApiKey, Encoder, ErrorCode, List, Message, SERVED_APIS,
        api_versions::{ApiVersion, ApiVersionsResponse},
        tests::golden,
        typed::{
            create_partitions::{CreatePartitionsResponse, CreatePartitionsTopicResult},
            create_topics::{CreatableTopicResult, CreateTopicsResponse},
            delete_groups::{DeletableGroupResult, DeleteGroupsResponse},
            delete_records::{
                DeleteRecordsPartitionResult, DeleteRecordsResponse, DeleteRecordsTopicResult,
            },
            delete_topics::{DeletableTopicResult, DeleteTopicsResponse},
            describe_cluster::{DescribeClusterBroker, DescribeClusterResponse},
            describe_configs::{
                DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult,
                DescribeConfigsSynonym,
            },
            describe_groups::{DescribeGroupsResponse, DescribedGroup, DescribedGroupMember},
            find_coordinator::{Coordinator, FindCoordinatorResponse},
            incremental_alter_configs::{
                AlterConfigsResourceResponse, IncrementalAlterConfigsResponse,
            },
            leave_group::{LeaveGroupResponse, MemberResponse},
            list_offsets::{
                ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
            },
            metadata::{
                MetadataResponse, MetadataResponseBroker, MetadataResponsePartition,
                MetadataResponseTopic,
            },
            offset_delete::{
                OffsetDeleteResponse, OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
            },
            offset_fetch::{
                OffsetFetchResponse, OffsetFetchResponseGroup, OffsetFetchResponsePartitions,
                OffsetFetchResponseTopics,
            },
        },
    },
};

/// Memory of a call whose answer is short, in bytes: headers to send, and the first piece of a
/// frame, which may claim 100 MiB.
const MEMORY_BASE_BYTES: i64 = 2 << 20;

/// The same for each byte of the answer, as the wire's own messages take it, and again as values.
const MEMORY_FACTOR: i64 = 200;

/// What a group's coordinator is asked, which has to be found first.
const COORDINATED: [ApiKey; 5] = [
    ApiKey::DescribeGroups,
    ApiKey::OffsetFetch,
    ApiKey::OffsetDelete,
    ApiKey::DeleteGroups,
    ApiKey::LeaveGroup,
];

/// The answer to one call of an [`Admin`].
struct Answer {
    key: ApiKey,
    /// What the broker says before, which is sound, with the lengths.
    before: Vec<u8>,
    /// Correlation id of the answer, which comes behind that.
    id: i32,
    /// Header and body, to be damaged.
    frame: Vec<u8>,
}

/// `body` in a version and under an id, with its length.
fn encoded<M: Message>(version: i16, id: i32, body: &M) -> Vec<u8> {
    let frame = Encoder::new(Pool::new(1 << 20)).response(version, id, body);
    frame.expect("the version can say it").to_vec()
}

/// A cluster whose node 1 leads partition 0 of the topic "t".
fn cluster() -> MetadataResponse {
    let broker = filled!(MetadataResponseBroker { node_id: 1, host: "localhost".into() });
    let partition = filled!(MetadataResponsePartition {
        leader_id: 1,
        replica_nodes: vec![1, 2],
        isr_nodes: vec![1],
    });
    let topic =
        filled!(MetadataResponseTopic { name: Some("t".into()), partitions: vec![partition] });
    filled!(MetadataResponse { brokers: vec![broker], controller_id: 1, topics: vec![topic] })
}

impl Answer {
    fn new(key: ApiKey, version: i16, frame: Vec<u8>) -> Self {
        let metadata = ApiKey::Metadata.api().max;
        let coordinator = ApiKey::FindCoordinator.api().max;
        let offers =
            [(ApiKey::Metadata, metadata), (ApiKey::FindCoordinator, coordinator), (key, version)];
        let offers = offers.map(|(key, version)| ApiVersion {
            api_key: key.code(),
            min_version: version,
            max_version: version,
        });
        let nothing = ApiVersionsResponse::refused(ErrorCode::None);
        let api_versions_request =
            ApiVersionsResponse { api_keys: List::Values(&offers), ..nothing };
        let (mut before, mut id) = (encoded(3, 0, &api_versions_request), 1);
        let changes = [ApiKey::CreateTopics, ApiKey::DeleteTopics, ApiKey::CreatePartitions];
        if matches!(key, ApiKey::ListOffsets | ApiKey::DeleteRecords) || changes.contains(&key) {
            // The topic is looked up first.
            before.extend(encoded(metadata, id, &cluster()));
            id += 1;
        }
        if COORDINATED.contains(&key) {
            let found = filled!(Coordinator { node_id: 1, host: "localhost".into() });
            let found = filled!(FindCoordinatorResponse { coordinators: vec![found] });
            before.extend(encoded(coordinator, id, &found));
            id += 1;
        }
        Self { key, before, id, frame }
    }

    fn of<M: Message>(body: &M) -> Self {
        Self::at(M::API.api().max, body)
    }

    fn at<M: Message>(version: i16, body: &M) -> Self {
        Self::new(M::API, version, encoded(version, 0, body)[4..].to_vec())
    }
}

/// What coordinators of groups answer.
fn answers_about_groups() -> Vec<Answer> {
    let assignment = b"\0\0\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\0\xff\xff\xff\xff".to_vec();
    let member = filled!(DescribedGroupMember { member_assignment: assignment.into() });
    let group = filled!(DescribedGroup {
        group_state: "Stable".into(),
        protocol_type: "consumer".into(),
        members: vec![member],
    });
    let offset = filled!(OffsetFetchResponsePartitions { committed_offset: 5 });
    let offsets = filled!(OffsetFetchResponseTopics { name: "t".into(), partitions: vec![offset] });
    let offsets = filled!(OffsetFetchResponseGroup { topics: vec![offsets] });
    let forgotten = filled!(OffsetDeleteResponseTopic {
        name: "t".into(),
        partitions: vec![OffsetDeleteResponsePartition::default()],
    });
    vec![
        Answer::of(&filled!(DescribeGroupsResponse { groups: vec![group] })),
        // The newest that names topics.
        Answer::at(9, &filled!(OffsetFetchResponse { groups: vec![offsets] })),
        Answer::of(&filled!(OffsetDeleteResponse { topics: vec![forgotten] })),
        Answer::of(&filled!(DeleteGroupsResponse {
            results: vec![DeletableGroupResult::default()],
        })),
        Answer::of(&filled!(LeaveGroupResponse { members: vec![MemberResponse::default()] })),
    ]
}

/// Answers that an admin takes, of each kind.
fn good_answers() -> Vec<Answer> {
    let synonym = filled!(DescribeConfigsSynonym { name: "a".into(), value: Some("1".into()) });
    let setting = filled!(DescribeConfigsResourceResult {
        name: "retention.ms".into(),
        value: Some("1".into()),
        synonyms: vec![synonym],
    });
    let settings = filled!(DescribeConfigsResult { configs: vec![setting] });
    let broker = filled!(DescribeClusterBroker { broker_id: 1, host: "localhost".into() });
    let offset = filled!(ListOffsetsPartitionResponse { offset: 5, timestamp: 7 });
    let offsets = filled!(ListOffsetsTopicResponse { name: "t".into(), partitions: vec![offset] });
    let mark = filled!(DeleteRecordsPartitionResult { low_watermark: 5 });
    let marks = filled!(DeleteRecordsTopicResult { name: "t".into(), partitions: vec![mark] });
    vec![
        Answer::of(&cluster()),
        Answer::of(&filled!(DescribeClusterResponse { brokers: vec![broker] })),
        Answer::of(&filled!(DescribeConfigsResponse { results: vec![settings] })),
        Answer::of(&filled!(IncrementalAlterConfigsResponse {
            responses: vec![AlterConfigsResourceResponse::default()],
        })),
        Answer::of(&filled!(CreateTopicsResponse {
            topics: vec![CreatableTopicResult::default()],
        })),
        Answer::of(&filled!(DeleteTopicsResponse {
            responses: vec![DeletableTopicResult::default()],
        })),
        Answer::of(&filled!(CreatePartitionsResponse {
            results: vec![CreatePartitionsTopicResult::default()],
        })),
        Answer::of(&filled!(ListOffsetsResponse { topics: vec![offsets] })),
        Answer::of(&filled!(DeleteRecordsResponse { topics: vec![marks] })),
    ]
}

/// A link to a broker that says this and no more, and the broker's end of it.
fn linked(said: &[u8], config: &ClientConfig) -> super::error::Result<(Link, UnixStream)> {
    let (ours, mut theirs) = UnixStream::pair().expect("descriptors are left");
    theirs.write_all(said).expect("a socket's buffer holds it");
    theirs.shutdown(Shutdown::Write).expect("open until now");
    let link =
        Link::over(TcpStream::from(OwnedFd::from(ours)), "a broker", config, &Default::default())?;
    Ok((link, theirs))
}

/// `frame`, damaged, as the answer `id`, behind its length, which may be a lie.
fn damaged(random: &mut Random, frame: &[u8], other: &[u8], id: i32) -> Vec<u8> {
    let mut frame = frame.to_vec();
    damage(random, &mut frame, other);
    frame.iter_mut().zip(id.to_be_bytes()).for_each(|(byte, new)| *byte = new);
    let length = u32::try_from(frame.len()).expect("short");
    let claimed = if random.chance(95) { length } else { random.pick(&[0, 3, 1 << 26, u32::MAX]) };
    [&claimed.to_be_bytes()[..], &frame].concat()
}

/// Settings under which nothing is tried twice: the wait before it would be too long.
fn impatient() -> ClientConfig {
    ClientConfig {
        retry_backoff_ms: 1_000,
        default_api_timeout_ms: 900,
        request_timeout_ms: 800,
        ..ClientConfig::new("")
    }
}

/// Makes the call that `key` answers; whether there was an answer.
fn call(admin: &mut Admin, key: ApiKey) -> bool {
    let topic = Resource::Topic("t".to_owned());
    match key {
        ApiKey::Metadata => admin.metadata(None).is_ok(),
        ApiKey::DescribeCluster => admin.describe_cluster().is_ok(),
        ApiKey::DescribeConfigs => admin.describe_configs(&topic, None).is_ok(),
        ApiKey::IncrementalAlterConfigs => {
            admin.alter_configs(&topic, &[AlterOp::Delete("a".to_owned())]).is_ok()
        }
        ApiKey::CreateTopics => admin.create_topic(&NewTopic::new("t"), false).is_ok(),
        ApiKey::DeleteTopics => admin.delete_topics(&["t"]).is_ok(),
        ApiKey::CreatePartitions => admin.create_partitions("t", 2).is_ok(),
        ApiKey::ListOffsets => admin.list_offset("t", 0, OffsetSpec::Latest).is_ok(),
        ApiKey::DeleteRecords => admin.delete_records("t", 0, 5).is_ok(),
        ApiKey::DescribeGroups => admin.describe_group("g").is_ok(),
        ApiKey::OffsetFetch => admin.group_offsets("g").is_ok(),
        ApiKey::OffsetDelete => admin.delete_group_offsets("g", &[("t".into(), 0)].into()).is_ok(),
        ApiKey::DeleteGroups => admin.delete_group("g").is_ok(),
        ApiKey::LeaveGroup => {
            admin.remove_members("g", &[Leaving::Dynamic("me".to_owned())], "why").is_ok()
        }
        other => panic!("no call has answers of {other:?}"),
    }
}

#[test]
fn hostile_answers_are_refused_or_values() {
    let mut corpus = good_answers();
    corpus.extend(answers_about_groups());
    let keys: Vec<ApiKey> = corpus.iter().map(|answer| answer.key).collect();
    let golden = golden().into_iter().filter(|one| !one.is_request && keys.contains(&one.key));
    corpus.extend(golden.map(|one| Answer::new(one.key, one.version, one.bytes)));
    let config = impatient();
    reaching_runs(|random| {
        let from = if random.chance(50) { keys.len() } else { corpus.len() };
        let at = random.below(from);
        let (answer, other) = (&corpus[at], random.choose(&corpus));
        let last = damaged(random, &answer.frame, &other.frame, answer.id);
        let said = [&answer.before[..], &last].concat();
        let (is_value, counts) = counted(|| {
            let (link, _theirs) = linked(&said, &config).expect("the greeting is sound");
            call(&mut Admin::over(Links::over(link, config.clone())), answer.key)
        });
        let length = i64::try_from(said.len()).expect("short");
        assert!(counts.peak <= MEMORY_BASE_BYTES + MEMORY_FACTOR * length, "{counts:?}");
        is_value
    });
}

#[test]
fn hostile_greetings_are_refused_or_offer_what_we_speak() {
    let golden = golden().into_iter();
    let golden = golden.filter(|one| !one.is_request && one.key == ApiKey::ApiVersions);
    let mut corpus: Vec<Vec<u8>> = golden.map(|one| one.bytes).collect();
    corpus.push(encoded(3, 0, &ApiVersionsResponse::served())[4..].to_vec());
    let config = impatient();
    reaching_runs(|random| {
        let api_versions_request = random.choose(&corpus);
        // The second is for a client that is told to speak version 0.
        let said = [0, 1].map(|id| damaged(random, api_versions_request, &corpus[0], id)).concat();
        let (linked, counts) = counted(|| linked(&said, &config));
        assert!(counts.peak <= MEMORY_BASE_BYTES, "{counts:?}");
        let Ok((link, _theirs)) = linked else { return false };
        for api in SERVED_APIS {
            if let Ok(version) = link.versions().pick(api.key, i16::MAX) {
                assert!(api.key.serves(version), "{:?} {version}", api.key);
            }
        }
        true
    });
}
