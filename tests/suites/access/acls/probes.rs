//! The requests of the matrix that mix allowed and hidden resources, list them, or take another
//! path than an API's plain request.

use std::{net::SocketAddr, thread, time::Duration};

use millrace_engine::{
    acl::{
        Operation::{AlterConfigs, ClusterAction, Create, Describe, DescribeConfigs, Read, Write},
        ResourceType::{Cluster, Group, Topic, TransactionalId},
    },
    batch::{BatchBuilder, BatchOptions, NewRecord},
    io::buf::{Chain, Slice},
    types::ProducerId,
};
use millrace_net::wire::{
    self, Grouped, Item, Request,
    fetch::{FetchPartition, FetchRequest, FetchSession},
    produce::{PartitionProduceData, ProduceRequest},
    typed::{
        Uuid,
        add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic},
        create_topics::{CreatableTopic, CreateTopicsRequest},
        delete_topics::{DeleteTopicState, DeleteTopicsRequest},
        describe_cluster::DescribeClusterRequest,
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
        describe_groups::DescribeGroupsRequest,
        describe_topic_partitions::{DescribeTopicPartitionsRequest, TopicRequest},
        describe_transactions::DescribeTransactionsRequest,
        find_coordinator::FindCoordinatorRequest,
        incremental_alter_configs::{AlterConfigsResource, IncrementalAlterConfigsRequest},
        init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
        list_groups::ListGroupsRequest,
        list_transactions::ListTransactionsRequest,
        metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse},
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics},
        topic_id,
    },
};
use millrace_tests::{cluster::eventually, filled, wire::one_record_batch};

use super::{Client, listed, matrix::Grant, name_of};

type Call = fn(&mut Scene, &mut Client, i16) -> String;

pub(super) struct Probe {
    pub(super) name: &'static str,
    pub(super) versions: &'static [i16],
    pub(super) needs: &'static [Grant],
    pub(super) call: Call,
}

const fn probe(
    name: &'static str,
    versions: &'static [i16],
    needs: &'static [Grant],
    call: Call,
) -> Probe {
    Probe { name, versions, needs, call }
}

pub(super) const PROBES: &[Probe] = &[
    probe("all topics", &[0, 12], &[(Describe, Topic)], all_topics),
    probe("topics by name", &[4, 10], &[(Describe, Topic), (Describe, Cluster)], topics_by_name),
    probe("topics by ID", &[12], &[(Describe, Topic)], topics_by_id),
    probe("topic pages", &[0], &[(Describe, Topic)], topic_pages),
    probe(
        "created settings",
        &[4, 7],
        &[(Create, Topic), (DescribeConfigs, Topic)],
        created_settings,
    ),
    probe("delete by ID and absent", &[6], &[], delete_topics),
    probe("produce to several", &[9, 13], &[(Write, Topic)], produce),
    probe(
        "transactional produce",
        &[12],
        &[(Write, Topic), (Write, TransactionalId)],
        transactional_produce,
    ),
    probe("fetch in a session", &[12, 13], &[(Read, Topic)], fetch_in_session),
    probe("fetch as a replica", &[12, 15], &[(ClusterAction, Cluster)], fetch_as_replica),
    probe("commit to several", &[9, 10], &[(Read, Group), (Read, Topic)], commit),
    probe("all offsets", &[7, 9, 10], &[(Describe, Group), (Describe, Topic)], all_offsets),
    probe("named offsets", &[9, 10], &[(Describe, Group), (Describe, Topic)], named_offsets),
    probe("groups", &[5], &[(Describe, Group)], groups),
    probe("cluster operations", &[2], &[(Describe, Cluster)], cluster_operations),
    probe(
        "transaction coordinators",
        &[4],
        &[(Describe, TransactionalId)],
        transaction_coordinators,
    ),
    probe("transactional ID", &[4], &[(Write, TransactionalId)], transactional_id),
    probe(
        "add several partitions",
        &[3],
        &[(Write, TransactionalId), (Write, Topic)],
        add_partitions,
    ),
    probe("transactions", &[0], &[(Describe, TransactionalId), (Describe, Topic)], transactions),
    probe("describe settings", &[4], &[(DescribeConfigs, Cluster)], describe_settings),
    probe("alter settings", &[1], &[(AlterConfigs, Cluster)], alter_settings),
    probe("auto-creation", &[12], &[(Describe, Topic), (Create, Topic)], auto_creation),
    probe(
        "auto-creation by cluster",
        &[12],
        &[(Describe, Topic), (Create, Cluster)],
        auto_creation,
    ),
];

/// Two topics that exist and two that do not. Permissions are granted on the first of each pair.
const TOPICS: [&str; 4] = ["records", "hidden", "new-absent", "absent"];

/// Groups and transactional IDs. Permissions are granted on the first.
const IDS: [&str; 2] = ["shown", "hidden"];

/// What has settings: topics, all brokers, a broker, its loggers and groups.
const CONFIGURED: [(i8, &str); 7] =
    [(2, "records"), (2, "hidden"), (4, ""), (4, "1"), (8, "1"), (32, "shown"), (32, "hidden")];

/// Both groups have offsets in both topics, and the transaction `shown` has added them.
pub(super) struct Scene {
    topics: [(&'static str, Uuid); 4],
    producer: InitProducerIdResponse,
    root: Client,
    last_name: u32,
}

impl Scene {
    pub(super) fn set(address: SocketAddr, pause: Duration) -> Self {
        let mut root = Client::anonymous(address);
        root.link.create_topic("hidden", 1).expect("created");
        thread::sleep(pause * 30);
        let mut topics =
            TOPICS.map(|it| (it, metadata(&mut root, 12, &[it], false).topics[0].topic_id));
        (topics[2].1, topics[3].1) = (Uuid::from_bytes([2; 16]), Uuid::from_bytes([3; 16]));
        let [producer, _] = IDS.map(|id| {
            eventually("a producer ID", || {
                Some(init(&mut root, 4, id)).filter(|it| it.error_code == 0)
            })
        });
        let mut scene = Self { topics, producer, root: Client::anonymous(address), last_name: 0 };
        assert_eq!(add_partitions(&mut scene, &mut root, 3), "[hidden NONE, records NONE]");
        commit(&mut scene, &mut root, 9);
        scene
    }

    fn new_name(&mut self) -> String {
        self.last_name += 1;
        format!("new-{}", self.last_name)
    }

    /// A topic as a response names it. An ID is shown as `#` and the name.
    fn label(&self, name: &str, id: Uuid) -> String {
        let known = self.topics.iter().find(|topic| topic.1 == id);
        known.map_or(name.to_owned(), |topic| format!("{name}#{}", topic.0))
    }

    fn wire_topics(&self) -> [wire::Topic<'static>; 4] {
        self.topics.map(|(name, id)| wire::Topic {
            name: name.into(),
            topic_id: topic_id(id),
            partitions: 1,
        })
    }

    /// The error of each topic's only partition.
    fn errors<'a, P>(
        &self,
        items: impl Iterator<Item = Item<'a, P>>,
        code: fn(P) -> i16,
    ) -> String {
        let words = items.map(|item| match item {
            Item::Topic(topic) => self.label(&topic.name, Uuid::from_bytes(topic.topic_id.0)),
            Item::Partition(partition) => name_of(code(partition)).to_owned(),
        });
        listed(words.collect::<Vec<_>>().chunks(2).map(|pair| pair.join(" ")))
    }
}

fn pair(name: &str, code: i16) -> String {
    format!("{name} {}", name_of(code))
}

fn metadata(client: &mut Client, version: i16, names: &[&str], creates: bool) -> MetadataResponse {
    let topics =
        names.iter().map(|name| filled!(MetadataRequestTopic { name: Some((*name).into()) }));
    let request = filled!(MetadataRequest {
        topics: Some(topics.collect()),
        allow_auto_topic_creation: creates,
        include_topic_authorized_operations: version == 10,
        include_cluster_authorized_operations: version == 10
    });
    client.ask(version, &request)
}

fn described(scene: &Scene, response: &MetadataResponse) -> String {
    listed(response.topics.iter().map(|it| {
        let label = scene.label(it.name.as_deref().unwrap_or_default(), it.topic_id);
        let operations = it.topic_authorized_operations.max(-1);
        format!("{} {} {operations}", pair(&label, it.error_code), it.partitions.len())
    }))
}

fn init(client: &mut Client, version: i16, id: &str) -> InitProducerIdResponse {
    let request = filled!(InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 900_000
    });
    client.ask(version, &request)
}

/// Writes to all topics, or with a transactional ID to the absent ones.
fn write(
    scene: &Scene,
    client: &mut Client,
    version: i16,
    id: Option<&str>,
    batch: &[u8],
) -> String {
    let topics = &scene.wire_topics()[if id.is_some() { 2 } else { 0 }..];
    let data = PartitionProduceData { index: 0, records: Chain::from(Slice::copy_of(batch)) };
    let partitions = vec![data; topics.len()];
    let topics = Grouped::Values { topics, partitions: &partitions };
    let request = ProduceRequest {
        transactional_id: id.map(Into::into),
        acks: -1,
        timeout_ms: 30_000,
        topics,
    };
    let frame = client.exchange(version, &request);
    let (_, response) = ProduceRequest::read_response(&frame, version).expect("valid");
    scene.errors(response.topics.iter(), |it| it.error_code.code())
}

/// The session's ID and the errors.
fn read(
    scene: &Scene,
    client: &mut Client,
    version: i16,
    request: &FetchRequest<'_>,
) -> (i32, String) {
    let frame = client.exchange(version, request);
    let (_, response) = FetchRequest::read_response(&frame, version).expect("valid");
    (response.session_id, scene.errors(response.topics.iter(), |it| it.error_code.code()))
}

fn offsets(
    scene: &Scene,
    client: &mut Client,
    version: i16,
    topics: Option<&[OffsetFetchRequestTopics]>,
) -> String {
    let groups = IDS.map(|id| {
        filled!(OffsetFetchRequestGroup { group_id: id.into(), topics: topics.map(Vec::from) })
    });
    let response = client.ask(version, &filled!(OffsetFetchRequest { groups: groups.into() }));
    listed(response.groups.iter().map(|group| {
        let topics = group.topics.iter().map(|topic| {
            let (label, first) = (scene.label(&topic.name, topic.topic_id), &topic.partitions[0]);
            format!("{} {}", pair(&label, first.error_code), first.committed_offset)
        });
        pair(&group.group_id, group.error_code) + &listed(topics)
    }))
}

fn all_topics(_: &mut Scene, client: &mut Client, version: i16) -> String {
    let request = filled!(MetadataRequest { topics: (version == 0).then(Vec::new) });
    listed(client.ask(version, &request).topics.iter().flat_map(|it| it.name.as_deref()))
}

fn topics_by_name(scene: &mut Scene, client: &mut Client, version: i16) -> String {
    let response = metadata(client, version, &TOPICS, false);
    format!("{} {}", described(scene, &response), response.cluster_authorized_operations.max(-1))
}

fn topics_by_id(scene: &mut Scene, client: &mut Client, version: i16) -> String {
    let topics =
        scene.topics.map(|(_, id)| filled!(MetadataRequestTopic { name: None, topic_id: id }));
    described(
        scene,
        &client.ask(version, &filled!(MetadataRequest { topics: Some(topics.into()) })),
    )
}

/// Kafka reports a topic as unknown while it creates it, and Millrace waits for it.
fn auto_creation(scene: &mut Scene, client: &mut Client, version: i16) -> String {
    let response = metadata(client, version, &[&scene.new_name()], true);
    name_of(response.topics[0].error_code).replace("UNKNOWN_TOPIC_OR_PARTITION", "NONE")
}

fn topic_pages(_: &mut Scene, client: &mut Client, version: i16) -> String {
    let named = TOPICS.map(|name| filled!(TopicRequest { name: name.into() }));
    let pages = [(Vec::new(), 4), (named.into(), 100)].map(|(topics, limit)| {
        let request = filled!(DescribeTopicPartitionsRequest {
            topics: topics,
            response_partition_limit: limit
        });
        let page = client.ask(version, &request);
        let topics = page.topics.iter().map(|it| {
            let topic = pair(it.name.as_deref().unwrap_or_default(), it.error_code);
            format!("{topic} {}", it.topic_authorized_operations.max(-1))
        });
        listed(topics) + &page.next_cursor.unwrap_or_default().topic_name
    });
    pages.join(" ")
}

fn created_settings(_: &mut Scene, client: &mut Client, version: i16) -> String {
    let topics = TOPICS.map(|name| {
        filled!(CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1 })
    });
    let request = filled!(CreateTopicsRequest { topics: topics.into(), validate_only: true });
    listed(client.ask(version, &request).topics.iter().map(|it| {
        let has_settings = it.configs.as_ref().is_some_and(|configs| !configs.is_empty());
        let details = (it.num_partitions, has_settings, it.topic_config_error_code);
        format!("{} {details:?}", pair(&it.name, it.error_code))
    }))
}

fn delete_topics(scene: &mut Scene, client: &mut Client, version: i16) -> String {
    let name = scene.new_name();
    scene.root.link.create_topic(&name, 1).expect("created");
    let found = |root: &mut Client| metadata(root, 12, &[&name], false).topics[0].topic_id;
    let id = eventually("the topic exists", || {
        Some(found(&mut scene.root)).filter(|id| *id != Uuid::default())
    });
    let by_id = [id, scene.topics[2].1].map(|id| filled!(DeleteTopicState { topic_id: id }));
    let by_name =
        [TOPICS[2], TOPICS[3]].map(|it| filled!(DeleteTopicState { name: Some(it.into()) }));
    let request =
        filled!(DeleteTopicsRequest { topics: [by_id, by_name].concat(), timeout_ms: 30_000 });
    listed(client.ask(version, &request).responses.iter().map(|it| {
        pair(&scene.label(it.name.as_deref().unwrap_or_default(), it.topic_id), it.error_code)
    }))
}

fn produce(scene: &mut Scene, client: &mut Client, version: i16) -> String {
    write(scene, client, version, None, &one_record_batch(b"value"))
}

fn transactional_produce(scene: &mut Scene, client: &mut Client, version: i16) -> String {
    let options = filled!(BatchOptions {
        producer_id: ProducerId(scene.producer.producer_id),
        producer_epoch: scene.producer.producer_epoch,
        base_sequence: 0,
        transactional: true
    });
    let (mut builder, mut batch) = (BatchBuilder::new(), Vec::new());
    builder.push(&NewRecord::default()).expect("a small record");
    builder.finish(&options, &mut batch).expect("a small batch");
    IDS.map(|id| write(scene, client, version, Some(id), &batch)).join(" ")
}

fn fetch_in_session(scene: &mut Scene, client: &mut Client, version: i16) -> String {
    let (topics, partitions) =
        (scene.wire_topics(), TOPICS.map(|_| FetchPartition::new(0, 0, 1024)));
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let first =
        filled!(FetchRequest<'_> { topics: topics, session: FetchSession { id: 0, epoch: 0 } });
    let (id, errors) = read(scene, client, version, &first);
    let next = filled!(FetchRequest<'_> { session: FetchSession { id, epoch: 1 } });
    errors + &read(scene, client, version, &next).1
}

fn fetch_as_replica(scene: &mut Scene, client: &mut Client, version: i16) -> String {
    let (topics, partitions) = (scene.wire_topics(), [FetchPartition::new(0, 0, 1024)]);
    let topics = Grouped::Values { topics: &topics[..1], partitions: &partitions };
    read(scene, client, version, &filled!(FetchRequest<'_> { topics: topics, replica_id: 7 })).1
}

fn commit(scene: &mut Scene, client: &mut Client, version: i16) -> String {
    let partition = filled!(OffsetCommitRequestPartition { committed_offset: 1 });
    let topics = scene.topics.map(|(name, id)| {
        filled!(OffsetCommitRequestTopic {
            name: name.into(),
            topic_id: id,
            partitions: vec![partition.clone()]
        })
    });
    let results = IDS.map(|id| {
        let request = filled!(OffsetCommitRequest { group_id: id.into(), topics: topics.to_vec() });
        let topics = client.ask(version, &request).topics.into_iter();
        listed(
            topics.map(|it| pair(&scene.label(&it.name, it.topic_id), it.partitions[0].error_code)),
        )
    });
    results.join(" ")
}

fn all_offsets(scene: &mut Scene, client: &mut Client, version: i16) -> String {
    if version >= 8 {
        return offsets(scene, client, version, None);
    }
    let response =
        client.ask(version, &filled!(OffsetFetchRequest { group_id: IDS[0].into(), topics: None }));
    pair(&listed(response.topics.iter().map(|it| it.name.as_str())), response.error_code)
}

fn named_offsets(scene: &mut Scene, client: &mut Client, version: i16) -> String {
    let topics = scene.topics.map(|(name, id)| {
        filled!(OffsetFetchRequestTopics {
            name: name.into(),
            topic_id: id,
            partition_indexes: vec![0]
        })
    });
    offsets(scene, client, version, Some(&topics))
}

fn groups(_: &mut Scene, client: &mut Client, version: i16) -> String {
    let all = client.ask(version, &ListGroupsRequest::default()).groups;
    let request = filled!(DescribeGroupsRequest {
        groups: IDS.map(Into::into).into(),
        include_authorized_operations: true
    });
    let described = client.ask(version, &request).groups.into_iter().map(|it| {
        format!("{} {}", pair(&it.group_id, it.error_code), it.authorized_operations.max(-1))
    });
    listed(all.iter().map(|it| it.group_id.as_str())) + &listed(described)
}

fn cluster_operations(_: &mut Scene, client: &mut Client, version: i16) -> String {
    let request = filled!(DescribeClusterRequest { include_cluster_authorized_operations: true });
    client.ask(version, &request).cluster_authorized_operations.to_string()
}

fn transaction_coordinators(_: &mut Scene, client: &mut Client, version: i16) -> String {
    let request = filled!(FindCoordinatorRequest {
        key_type: 1,
        coordinator_keys: IDS.map(Into::into).into()
    });
    listed(client.ask(version, &request).coordinators.iter().map(|it| pair(&it.key, it.error_code)))
}

fn transactional_id(_: &mut Scene, client: &mut Client, version: i16) -> String {
    name_of(init(client, version, "0").error_code).to_owned()
}

fn add_partitions(scene: &mut Scene, client: &mut Client, version: i16) -> String {
    let topics = TOPICS
        .map(|name| filled!(AddPartitionsToTxnTopic { name: name.into(), partitions: vec![0] }));
    let request = filled!(AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: IDS[0].into(),
        v3_and_below_producer_id: scene.producer.producer_id,
        v3_and_below_producer_epoch: scene.producer.producer_epoch,
        v3_and_below_topics: topics[..2].to_vec()
    });
    let results = client.ask(version, &request).results_by_topic_v3_and_below;
    listed(results.iter().map(|it| pair(&it.name, it.results_by_partition[0].partition_error_code)))
}

fn transactions(_: &mut Scene, client: &mut Client, version: i16) -> String {
    let all = client.ask(version, &ListTransactionsRequest::default()).transaction_states;
    let request =
        filled!(DescribeTransactionsRequest { transactional_ids: IDS.map(Into::into).into() });
    let described = client.ask(version, &request).transaction_states.into_iter().map(|state| {
        let topics = listed(state.topics.iter().map(|it| it.topic.as_str()));
        pair(&state.transactional_id, state.error_code) + &topics
    });
    listed(all.iter().map(|it| it.transactional_id.as_str())) + &listed(described)
}

fn describe_settings(_: &mut Scene, client: &mut Client, version: i16) -> String {
    let resources = CONFIGURED.map(|(kind, name)| {
        filled!(DescribeConfigsResource { resource_type: kind, resource_name: name.into() })
    });
    let request = filled!(DescribeConfigsRequest { resources: resources.into() });
    let results = client.ask(version, &request).results.into_iter();
    listed(
        results
            .map(|it| format!("{}:{}", it.resource_type, pair(&it.resource_name, it.error_code))),
    )
}

fn alter_settings(_: &mut Scene, client: &mut Client, version: i16) -> String {
    let resources = CONFIGURED.map(|(kind, name)| {
        filled!(AlterConfigsResource { resource_type: kind, resource_name: name.into() })
    });
    let request = filled!(IncrementalAlterConfigsRequest {
        resources: resources.into(),
        validate_only: true
    });
    let results = client.ask(version, &request).responses.into_iter();
    listed(
        results
            .map(|it| format!("{}:{}", it.resource_type, pair(&it.resource_name, it.error_code))),
    )
}
