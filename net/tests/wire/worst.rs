//! The bodies off the hot path that decode to most: as many of the smallest elements as leave a
//! vector half empty, each with an unknown tagged field where that is worth more than it costs.

use millrace_net::wire::ApiId;

/// One more than half of the elements that an array may have.
const COUNT: usize = (1 << 15) + 1;

/// `COUNT` in the compact form.
const COMPACT_COUNT: &[u8] = &[0x82, 0x80, 0x02];

/// What follows an array where nothing else is said.
const ZEROS_BEHIND: &[u8] = &[0; 8];

/// No tagged field, and one that is unknown and empty.
const PLAIN: &[u8] = &[0];
const TAGGED: &[u8] = &[1, 9, 0];

/// A body, without a header.
pub struct Body {
    /// Whose.
    pub key: ApiId,
    /// A flexible version, whose elements are shortest.
    pub version: i16,
    /// What is behind the header.
    pub bytes: Vec<u8>,
}

impl Body {
    /// `front`, an array of `COUNT` times `element`, and zeros for all that may follow.
    fn of(key: ApiId, version: i16, front: &[u8], element: &[u8]) -> Self {
        let array = [COMPACT_COUNT, &element.repeat(COUNT), ZEROS_BEHIND].concat();
        Self { key, version, bytes: [front, &array].concat() }
    }

    /// The same in the encoding before KIP-482.
    fn classic(key: ApiId, version: i16, front: &[u8], element: &[u8]) -> Self {
        let count = i32::try_from(COUNT).expect("small").to_be_bytes();
        Self { key, version, bytes: [front, &count, &element.repeat(COUNT)].concat() }
    }

    /// With `end` behind the array instead of the zeros.
    fn ending(mut self, end: &[u8]) -> Self {
        self.bytes.truncate(self.bytes.len() - ZEROS_BEHIND.len());
        self.bytes.extend(end);
        self
    }

    /// An element without and with a tagged field at its end.
    fn both(key: ApiId, version: i16, front: &[u8], element: &[u8]) -> [Self; 2] {
        [PLAIN, TAGGED].map(|tags| Self::of(key, version, front, &[element, tags].concat()))
    }
}

/// A topic of no partitions, or a setting of no value.
const EMPTY: &[u8] = &[1, 1];

/// Bodies of every API that is served from typed messages.
pub fn bodies() -> Vec<Body> {
    let config = |operation: &[u8], tags| [&[2, 1][..], operation, &[0], tags].concat();
    let alters = |key, version, operation: &[u8]| {
        let settings = Body::both(key, version, &[2, 2, 1], &[&[1][..], operation, &[0]].concat());
        let [plain, tagged] = [PLAIN, TAGGED].map(|tags| {
            Body::both(key, version, &[], &[&[2, 1][..], &config(operation, tags)].concat())
        });
        settings.into_iter().chain(plain).chain(tagged).collect::<Vec<_>>()
    };
    let key_of_resource = Body::both(ApiId::DescribeConfigs, 4, &[], &[2, 1, 2, 1]);
    let mut bodies = vec![
        Body::of(ApiId::FindCoordinator, 4, &[0], &[1]),
        Body::of(ApiId::DeleteTopics, 4, &[], &[1]),
        Body::of(ApiId::DescribeConfigs, 4, &[2, 2, 1], &[1]),
        Body::of(ApiId::DescribeGroups, 5, &[], &[1]),
        Body::of(ApiId::ListGroups, 4, &[], &[1]),
        Body::of(ApiId::DeleteGroups, 2, &[], &[1]),
        Body::of(ApiId::ConsumerGroupDescribe, 0, &[], &[1]),
        Body::of(ApiId::DescribeTransactions, 0, &[], &[1]),
        // An array that must not be null follows.
        Body::of(ApiId::ListTransactions, 0, &[], &[1]).ending(&[1, 0]),
        Body::of(ApiId::ListConfigResources, 1, &[], &[2]).ending(&[0; 64]),
        Body::classic(ApiId::OffsetDelete, 0, &[0, 0], &[0; 6]),
        long_tags(ApiId::Heartbeat, 4, &[1, 0, 0, 0, 0, 1, 0]),
        long_tags(ApiId::InitProducerId, 2, &[0, 0, 0, 0, 0]),
        long_tags(ApiId::DescribeAcls, 2, &[1, 0, 1, 0, 0, 1, 1]),
        long_tags(ApiId::GetTelemetrySubscriptions, 0, &[0; 16]),
        long_tags(ApiId::PushTelemetry, 0, &[1; 23]),
        long_tags(ApiId::DescribeCluster, 0, &[0]),
        long_tags(ApiId::UnregisterBroker, 0, &[0; 4]),
    ];
    bodies.extend(Body::both(ApiId::ListOffsets, 6, &[0; 5], EMPTY));
    bodies.extend(Body::both(ApiId::Metadata, 9, &[], &[1]));
    bodies.extend(Body::both(ApiId::CreateTopics, 5, &[2, 1, 0, 0, 0, 1, 0, 1, 1], &[1, 0]));
    bodies.extend(Body::both(ApiId::DeleteRecords, 2, &[], EMPTY));
    bodies.extend(Body::both(ApiId::OffsetForLeaderEpoch, 4, &[0; 4], EMPTY));
    bodies.extend(Body::both(ApiId::CreatePartitions, 2, &[2, 1, 0, 0, 0, 9], &[1]));
    bodies.extend(Body::both(ApiId::OffsetCommit, 8, &[1, 0, 0, 0, 0, 1, 0], EMPTY));
    bodies.extend(Body::both(ApiId::OffsetFetch, 6, &[1], EMPTY));
    bodies.extend(Body::both(ApiId::OffsetFetch, 8, &[], &[1, 0]));
    bodies.extend(Body::both(ApiId::OffsetFetch, 8, &[2, 1], EMPTY));
    bodies.extend(Body::both(ApiId::JoinGroup, 6, &[1, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 1], EMPTY));
    bodies.extend(Body::both(ApiId::LeaveGroup, 4, &[1], &[1, 0]));
    bodies.extend(Body::both(ApiId::SyncGroup, 4, &[1, 0, 0, 0, 0, 1, 0], EMPTY));
    bodies.extend(key_of_resource);
    bodies.extend(alters(ApiId::AlterConfigs, 2, &[]));
    bodies.extend(alters(ApiId::IncrementalAlterConfigs, 1, &[0]));
    bodies.extend(of_nodes());
    bodies.extend(of_consumer_groups());
    bodies.extend(of_quotas());
    bodies.extend(of_transactions());
    bodies.extend(of_security());
    bodies.extend(of_share_groups());
    bodies.extend(of_streams_groups());
    bodies
}

fn of_share_groups() -> Vec<Body> {
    let mut bodies = vec![
        Body::of(ApiId::ShareGroupHeartbeat, 1, &[1, 1, 0, 0, 0, 0, 0], &[1]),
        Body::of(ApiId::ShareGroupDescribe, 1, &[], &[1]),
    ];
    bodies.extend(Body::both(ApiId::DescribeShareGroupOffsets, 0, &[], &[1, 0]));
    bodies.extend(Body::both(ApiId::DescribeShareGroupOffsets, 0, &[2, 1], EMPTY));
    bodies.extend(Body::both(ApiId::AlterShareGroupOffsets, 0, &[1], EMPTY));
    bodies.extend(Body::both(ApiId::DeleteShareGroupOffsets, 0, &[1], &[1]));
    // One topic with many partitions that acknowledge nothing.
    for (key, fields, end) in
        [(ApiId::ShareFetch, 26, &[0, 1, 0]), (ApiId::ShareAcknowledge, 6, &[0; 3])]
    {
        let front = [&vec![0; fields][..], &[2], &[0; 16]].concat();
        bodies.extend(Body::both(key, 1, &front, &[0, 0, 0, 0, 1]).map(|it| it.ending(end)));
    }
    bodies
}

fn of_streams_groups() -> Vec<Body> {
    let (key, member) = (ApiId::StreamsGroupHeartbeat, [&[1, 1][..], &[0; 14]].concat());
    let after = |bytes: &[u8]| [&member[..], bytes].concat();
    let after_topology = [0, 0, 0, 0, 0xff, 0, 0, 0, 0, 0];
    let mut bodies = vec![Body::of(ApiId::StreamsGroupDescribe, 0, &[], &[1])];
    // Client tags, active tasks, subtopologies, and the copartition groups of one subtopology.
    bodies.extend(Body::both(key, 0, &after(&[0xff, 0, 0, 0, 0, 0xff]), EMPTY));
    bodies.extend(
        Body::both(key, 0, &after(&[0xff]), EMPTY).map(|it| it.ending(&after_topology[1..])),
    );
    for (front, element, tags) in
        [(&[][..], &[1; 7][..], &[0][..]), (&[2, 1, 1, 1, 1, 1, 1], &[1; 3], &[0, 0])]
    {
        let front = after(&[&[1, 0, 0, 0, 0], front].concat());
        bodies.extend(
            Body::both(key, 0, &front, element)
                .map(|it| it.ending(&[tags, &after_topology].concat())),
        );
    }
    bodies
}

/// Those about logins, ACLs, credentials and tokens.
fn of_security() -> Vec<Body> {
    let mechanism = [&[0x10, 0][..], &[b'a'; 0x1000]].concat();
    let mut bodies = vec![
        Body { key: ApiId::SaslHandshake, version: 1, bytes: mechanism },
        long_tags(ApiId::SaslAuthenticate, 2, &[1]),
        long_tags(ApiId::RenewDelegationToken, 2, &[1; 9]),
        long_tags(ApiId::ExpireDelegationToken, 2, &[1; 9]),
    ];
    bodies.extend(Body::both(ApiId::CreateAcls, 2, &[], &[1; 7]));
    bodies.extend(Body::both(ApiId::DeleteAcls, 2, &[], &[1; 7]));
    bodies.extend(
        Body::both(ApiId::CreateDelegationToken, 2, &[], EMPTY).map(|it| it.ending(&[0; 9])),
    );
    bodies.extend(Body::both(ApiId::DescribeDelegationToken, 2, &[], EMPTY));
    bodies.extend(Body::both(ApiId::DescribeUserScramCredentials, 0, &[], &[1]));
    let deletions = Body::both(ApiId::AlterUserScramCredentials, 0, &[], EMPTY);
    bodies.extend(deletions.map(|it| it.ending(&[1, 0])));
    bodies.extend(Body::both(ApiId::AlterUserScramCredentials, 0, &[1], &[1; 8]));
    bodies
}

/// Those about transactions. An empty transactional ID is followed by a producer's ID and epoch.
fn of_transactions() -> Vec<Body> {
    let producer = [&[1][..], &[0; 10]].concat();
    let mut bodies = vec![
        long_tags(ApiId::AddOffsetsToTxn, 3, &[&producer[..], &[1]].concat()),
        long_tags(ApiId::EndTxn, 3, &[&producer[..], &[0]].concat()),
    ];
    bodies.extend(Body::both(ApiId::AddPartitionsToTxn, 3, &producer, EMPTY));
    bodies.extend(Body::both(ApiId::WriteTxnMarkers, 1, &[&[2][..], &[0; 11]].concat(), EMPTY));
    let member = [&[1][..], &producer, &[0, 0, 0, 0, 1, 0]].concat();
    bodies.extend(Body::both(ApiId::TxnOffsetCommit, 3, &member, EMPTY));
    bodies
}

/// Those about disks, replicas and the cluster.
fn of_nodes() -> Vec<Body> {
    let mut bodies = Vec::new();
    bodies.extend(Body::both(ApiId::AlterReplicaLogDirs, 2, &[], EMPTY));
    bodies.extend(Body::both(ApiId::AlterReplicaLogDirs, 2, &[2, 1], EMPTY));
    bodies.extend(Body::both(ApiId::DescribeLogDirs, 2, &[], EMPTY));
    bodies.extend(Body::both(ApiId::DescribeProducers, 0, &[], EMPTY));
    bodies.extend(Body::both(ApiId::ElectLeaders, 2, &[0], EMPTY));
    bodies.extend(Body::both(ApiId::AlterPartitionReassignments, 0, &[0; 4], EMPTY));
    let reassigned = [&[0; 4][..], &[2, 1]].concat();
    bodies.extend(Body::both(ApiId::AlterPartitionReassignments, 0, &reassigned, &[0, 0, 0, 0, 0]));
    bodies.extend(Body::both(ApiId::ListPartitionReassignments, 0, &[0; 4], EMPTY));
    bodies.extend(Body::both(ApiId::DescribeQuorum, 0, &[], EMPTY));
    // A name, its level and which way it may go.
    bodies.extend(Body::both(ApiId::UpdateFeatures, 0, &[0; 4], &[1, 0, 0, 0]));
    bodies.extend(Body::both(ApiId::DescribeQuorum, 0, &[2, 1], &[0; 4]));
    // No cluster ID, a timeout, the voter and its directory, and then its listeners.
    bodies.extend(Body::both(ApiId::AddRaftVoter, 0, &[0; 25], &[1, 1, 0, 0]));
    bodies.push(long_tags(ApiId::RemoveRaftVoter, 0, &[0; 21]));
    // A limit, and no cursor.
    let asked = Body::both(ApiId::DescribeTopicPartitions, 0, &[], &[1]);
    bodies.extend(asked.map(|body| body.ending(&[0, 0, 0, 0, 0xff, 0])));
    bodies
}

/// Those of the newer groups.
fn of_consumer_groups() -> Vec<Body> {
    let mut bodies = Vec::new();
    // Names of topics, and topics without a partition; each begins behind what comes before it.
    let front = [&[1, 1][..], &[0; 4], &[0, 0], &[0; 4]].concat();
    bodies.push(Body::of(ApiId::ConsumerGroupHeartbeat, 0, &front, &[1]));
    let front = [&front[..], &[0, 0]].concat();
    let topic = [&[0; 16][..], &[1]].concat();
    bodies.extend(Body::both(ApiId::ConsumerGroupHeartbeat, 0, &front, &topic));
    bodies
}

fn of_quotas() -> Vec<Body> {
    let mut bodies = Vec::new();
    bodies.extend(Body::both(ApiId::DescribeClientQuotas, 1, &[], &[1, 0, 0]));
    bodies.extend(Body::both(ApiId::AlterClientQuotas, 1, &[], EMPTY));
    bodies.extend(Body::both(
        ApiId::AlterClientQuotas,
        1,
        &[2, 1],
        &[1, 0, 0, 0, 0, 0, 0, 0, 0, 0],
    ));
    // Behind the parts of an entity comes an array that must not be null.
    bodies.extend(Body::both(ApiId::AlterClientQuotas, 1, &[2], &[1, 0]).map(|mut body| {
        let behind = body.bytes.len() - 8;
        body.bytes[behind] = 1;
        body
    }));
    bodies
}

/// A body without arrays: all tagged fields that are kept, of 128 bytes each.
fn long_tags(key: ApiId, version: i16, front: &[u8]) -> Body {
    let tag = |number| [&[number, 0x80, 0x01][..], &[0; 128]].concat();
    let tags: Vec<u8> = (0..16).flat_map(tag).collect();
    Body { key, version, bytes: [front, &[16], &tags].concat() }
}
