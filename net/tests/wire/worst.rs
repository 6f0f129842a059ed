//! The bodies off the hot path that decode to most: as many of the smallest elements as leave a
//! vector half empty, each with an unknown tagged field where that is worth more than it costs.

use millrace_net::wire::ApiKey;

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
pub(crate) struct Body {
    /// Whose.
    pub key: ApiKey,
    /// A flexible version, whose elements are shortest.
    pub version: i16,
    /// What is behind the header.
    pub bytes: Vec<u8>,
}

impl Body {
    /// `front`, an array of `COUNT` times `element`, and zeros for all that may follow.
    fn of(key: ApiKey, version: i16, front: &[u8], element: &[u8]) -> Self {
        let array = [COMPACT_COUNT, &element.repeat(COUNT), ZEROS_BEHIND].concat();
        Self { key, version, bytes: [front, &array].concat() }
    }

    /// The same in the encoding before KIP-482.
    fn classic(key: ApiKey, version: i16, front: &[u8], element: &[u8]) -> Self {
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
    fn both(key: ApiKey, version: i16, front: &[u8], element: &[u8]) -> [Self; 2] {
        [PLAIN, TAGGED].map(|tags| Self::of(key, version, front, &[element, tags].concat()))
    }
}

/// A topic of no partitions, or a setting of no value.
const EMPTY: &[u8] = &[1, 1];

/// Bodies of every API that is served from typed messages.
pub(crate) fn bodies() -> Vec<Body> {
    let config = |operation: &[u8], tags| [&[2, 1][..], operation, &[0], tags].concat();
    let alters = |key, version, operation: &[u8]| {
        let settings = Body::both(key, version, &[2, 2, 1], &[&[1][..], operation, &[0]].concat());
        let [plain, tagged] = [PLAIN, TAGGED].map(|tags| {
            Body::both(key, version, &[], &[&[2, 1][..], &config(operation, tags)].concat())
        });
        settings.into_iter().chain(plain).chain(tagged).collect::<Vec<_>>()
    };
    let key_of_resource = Body::both(ApiKey::DescribeConfigs, 4, &[], &[2, 1, 2, 1]);
    let mut bodies = vec![
        Body::of(ApiKey::FindCoordinator, 4, &[0], &[1]),
        Body::of(ApiKey::DeleteTopics, 4, &[], &[1]),
        Body::of(ApiKey::DescribeConfigs, 4, &[2, 2, 1], &[1]),
        Body::of(ApiKey::DescribeGroups, 5, &[], &[1]),
        Body::of(ApiKey::ListGroups, 4, &[], &[1]),
        Body::of(ApiKey::DeleteGroups, 2, &[], &[1]),
        Body::of(ApiKey::ConsumerGroupDescribe, 0, &[], &[1]),
        Body::of(ApiKey::DescribeTransactions, 0, &[], &[1]),
        // An array that must not be null follows.
        Body::of(ApiKey::ListTransactions, 0, &[], &[1]).ending(&[1, 0]),
        Body::of(ApiKey::ListConfigResources, 1, &[], &[2]).ending(&[0; 64]),
        Body::classic(ApiKey::OffsetDelete, 0, &[0, 0], &[0; 6]),
        long_tags(ApiKey::Heartbeat, 4, &[1, 0, 0, 0, 0, 1, 0]),
        long_tags(ApiKey::InitProducerId, 2, &[0, 0, 0, 0, 0]),
        long_tags(ApiKey::DescribeAcls, 2, &[1, 0, 1, 0, 0, 1, 1]),
        long_tags(ApiKey::GetTelemetrySubscriptions, 0, &[0; 16]),
        long_tags(ApiKey::PushTelemetry, 0, &[1; 23]),
        long_tags(ApiKey::DescribeCluster, 0, &[0]),
        long_tags(ApiKey::UnregisterBroker, 0, &[0; 4]),
    ];
    bodies.extend(Body::both(ApiKey::ListOffsets, 6, &[0; 5], EMPTY));
    bodies.extend(Body::both(ApiKey::Metadata, 9, &[], &[1]));
    bodies.extend(Body::both(ApiKey::CreateTopics, 5, &[2, 1, 0, 0, 0, 1, 0, 1, 1], &[1, 0]));
    bodies.extend(Body::both(ApiKey::DeleteRecords, 2, &[], EMPTY));
    bodies.extend(Body::both(ApiKey::OffsetForLeaderEpoch, 4, &[0; 4], EMPTY));
    bodies.extend(Body::both(ApiKey::CreatePartitions, 2, &[2, 1, 0, 0, 0, 9], &[1]));
    bodies.extend(Body::both(ApiKey::OffsetCommit, 8, &[1, 0, 0, 0, 0, 1, 0], EMPTY));
    bodies.extend(Body::both(ApiKey::OffsetFetch, 6, &[1], EMPTY));
    bodies.extend(Body::both(ApiKey::OffsetFetch, 8, &[], &[1, 0]));
    bodies.extend(Body::both(ApiKey::OffsetFetch, 8, &[2, 1], EMPTY));
    bodies.extend(Body::both(ApiKey::JoinGroup, 6, &[1, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 1], EMPTY));
    bodies.extend(Body::both(ApiKey::LeaveGroup, 4, &[1], &[1, 0]));
    bodies.extend(Body::both(ApiKey::SyncGroup, 4, &[1, 0, 0, 0, 0, 1, 0], EMPTY));
    bodies.extend(key_of_resource);
    bodies.extend(alters(ApiKey::AlterConfigs, 2, &[]));
    bodies.extend(alters(ApiKey::IncrementalAlterConfigs, 1, &[0]));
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
        Body::of(ApiKey::ShareGroupHeartbeat, 1, &[1, 1, 0, 0, 0, 0, 0], &[1]),
        Body::of(ApiKey::ShareGroupDescribe, 1, &[], &[1]),
    ];
    bodies.extend(Body::both(ApiKey::DescribeShareGroupOffsets, 0, &[], &[1, 0]));
    bodies.extend(Body::both(ApiKey::DescribeShareGroupOffsets, 0, &[2, 1], EMPTY));
    bodies.extend(Body::both(ApiKey::AlterShareGroupOffsets, 0, &[1], EMPTY));
    bodies.extend(Body::both(ApiKey::DeleteShareGroupOffsets, 0, &[1], &[1]));
    // One topic with many partitions that acknowledge nothing.
    for (key, fields, end) in
        [(ApiKey::ShareFetch, 26, &[0, 1, 0]), (ApiKey::ShareAcknowledge, 6, &[0; 3])]
    {
        let front = [&vec![0; fields][..], &[2], &[0; 16]].concat();
        bodies.extend(Body::both(key, 1, &front, &[0, 0, 0, 0, 1]).map(|it| it.ending(end)));
    }
    bodies
}

fn of_streams_groups() -> Vec<Body> {
    let (key, member) = (ApiKey::StreamsGroupHeartbeat, [&[1, 1][..], &[0; 14]].concat());
    let after = |bytes: &[u8]| [&member[..], bytes].concat();
    let after_topology = [0, 0, 0, 0, 0xff, 0, 0, 0, 0, 0];
    let mut bodies = vec![Body::of(ApiKey::StreamsGroupDescribe, 0, &[], &[1])];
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
        Body { key: ApiKey::SaslHandshake, version: 1, bytes: mechanism },
        long_tags(ApiKey::SaslAuthenticate, 2, &[1]),
        long_tags(ApiKey::RenewDelegationToken, 2, &[1; 9]),
        long_tags(ApiKey::ExpireDelegationToken, 2, &[1; 9]),
    ];
    bodies.extend(Body::both(ApiKey::CreateAcls, 2, &[], &[1; 7]));
    bodies.extend(Body::both(ApiKey::DeleteAcls, 2, &[], &[1; 7]));
    bodies.extend(
        Body::both(ApiKey::CreateDelegationToken, 2, &[], EMPTY).map(|it| it.ending(&[0; 9])),
    );
    bodies.extend(Body::both(ApiKey::DescribeDelegationToken, 2, &[], EMPTY));
    bodies.extend(Body::both(ApiKey::DescribeUserScramCredentials, 0, &[], &[1]));
    let deletions = Body::both(ApiKey::AlterUserScramCredentials, 0, &[], EMPTY);
    bodies.extend(deletions.map(|it| it.ending(&[1, 0])));
    bodies.extend(Body::both(ApiKey::AlterUserScramCredentials, 0, &[1], &[1; 8]));
    bodies
}

/// Those about transactions. An empty transactional ID is followed by a producer's ID and epoch.
fn of_transactions() -> Vec<Body> {
    let producer = [&[1][..], &[0; 10]].concat();
    let mut bodies = vec![
        long_tags(ApiKey::AddOffsetsToTxn, 3, &[&producer[..], &[1]].concat()),
        long_tags(ApiKey::EndTxn, 3, &[&producer[..], &[0]].concat()),
    ];
    bodies.extend(Body::both(ApiKey::AddPartitionsToTxn, 3, &producer, EMPTY));
    bodies.extend(Body::both(ApiKey::WriteTxnMarkers, 1, &[&[2][..], &[0; 11]].concat(), EMPTY));
    let member = [&[1][..], &producer, &[0, 0, 0, 0, 1, 0]].concat();
    bodies.extend(Body::both(ApiKey::TxnOffsetCommit, 3, &member, EMPTY));
    bodies
}

/// Those about disks, replicas and the cluster.
fn of_nodes() -> Vec<Body> {
    let mut bodies = Vec::new();
    bodies.extend(Body::both(ApiKey::AlterReplicaLogDirs, 2, &[], EMPTY));
    bodies.extend(Body::both(ApiKey::AlterReplicaLogDirs, 2, &[2, 1], EMPTY));
    bodies.extend(Body::both(ApiKey::DescribeLogDirs, 2, &[], EMPTY));
    bodies.extend(Body::both(ApiKey::DescribeProducers, 0, &[], EMPTY));
    bodies.extend(Body::both(ApiKey::ElectLeaders, 2, &[0], EMPTY));
    bodies.extend(Body::both(ApiKey::AlterPartitionReassignments, 0, &[0; 4], EMPTY));
    let reassigned = [&[0; 4][..], &[2, 1]].concat();
    bodies.extend(Body::both(
        ApiKey::AlterPartitionReassignments,
        0,
        &reassigned,
        &[0, 0, 0, 0, 0],
    ));
    bodies.extend(Body::both(ApiKey::ListPartitionReassignments, 0, &[0; 4], EMPTY));
    bodies.extend(Body::both(ApiKey::DescribeQuorum, 0, &[], EMPTY));
    // A name, its level and which way it may go.
    bodies.extend(Body::both(ApiKey::UpdateFeatures, 0, &[0; 4], &[1, 0, 0, 0]));
    bodies.extend(Body::both(ApiKey::DescribeQuorum, 0, &[2, 1], &[0; 4]));
    // No cluster ID, a timeout, the voter and its directory, and then its listeners.
    bodies.extend(Body::both(ApiKey::AddRaftVoter, 0, &[0; 25], &[1, 1, 0, 0]));
    bodies.push(long_tags(ApiKey::RemoveRaftVoter, 0, &[0; 21]));
    // A limit, and no cursor.
    let asked = Body::both(ApiKey::DescribeTopicPartitions, 0, &[], &[1]);
    bodies.extend(asked.map(|body| body.ending(&[0, 0, 0, 0, 0xff, 0])));
    bodies
}

/// Those of the newer groups.
fn of_consumer_groups() -> Vec<Body> {
    let mut bodies = Vec::new();
    // Names of topics, and topics without a partition; each begins behind what comes before it.
    let front = [&[1, 1][..], &[0; 4], &[0, 0], &[0; 4]].concat();
    bodies.push(Body::of(ApiKey::ConsumerGroupHeartbeat, 0, &front, &[1]));
    let front = [&front[..], &[0, 0]].concat();
    let topic = [&[0; 16][..], &[1]].concat();
    bodies.extend(Body::both(ApiKey::ConsumerGroupHeartbeat, 0, &front, &topic));
    bodies
}

fn of_quotas() -> Vec<Body> {
    let mut bodies = Vec::new();
    bodies.extend(Body::both(ApiKey::DescribeClientQuotas, 1, &[], &[1, 0, 0]));
    bodies.extend(Body::both(ApiKey::AlterClientQuotas, 1, &[], EMPTY));
    bodies.extend(Body::both(
        ApiKey::AlterClientQuotas,
        1,
        &[2, 1],
        &[1, 0, 0, 0, 0, 0, 0, 0, 0, 0],
    ));
    // Behind the parts of an entity comes an array that must not be null.
    bodies.extend(Body::both(ApiKey::AlterClientQuotas, 1, &[2], &[1, 0]).map(|mut body| {
        let behind = body.bytes.len() - 8;
        body.bytes[behind] = 1;
        body
    }));
    bodies
}

/// A body without arrays: all tagged fields that are kept, of 128 bytes each.
fn long_tags(key: ApiKey, version: i16, front: &[u8]) -> Body {
    let tag = |number| [&[number, 0x80, 0x01][..], &[0; 128]].concat();
    let tags: Vec<u8> = (0..16).flat_map(tag).collect();
    Body { key, version, bytes: [front, &[16], &tags].concat() }
}
