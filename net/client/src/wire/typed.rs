//! Every API off the hot path: typed messages of `kafka-wire`, behind our own traits.
//!
//! Each module holds the messages of one API, made by `Default` and then filled field by field.
//! Handlers name these modules only, so that another codec can take the crate's place.
//!
//! A field that the version of an answer cannot carry must keep its default where Kafka's schema
//! does not call it ignorable, else the answer is [`EncodeError::NotInVersion`]: ListOffsets
//! `leader_epoch` before 4, Metadata `topic_authorized_operations` before 8, DescribeCluster
//! `endpoint_type` before 1 and `is_fenced` before 2, DescribeQuorum `nodes` before 2, ElectLeaders
//! `error_code` before 1, FindCoordinator's single fields from 4 on and its `coordinators` before,
//! OffsetFetch `topics` from 8 on and `groups` before, JoinGroup `skip_assignment` before 9,
//! LeaveGroup `members` before 3, and DescribeGroups `error_message` before 6. JoinGroup's
//! `protocol_name` must not be null before 7.
//!
//! A body is gathered into one piece before it is read, within [`REQUEST_BODY_CAP_BYTES`] or
//! `RESPONSE_BODY_CAP_BYTES`. Vectors grow as elements arrive, never by a claimed count. The
//! smallest elements still decode to many times their length: `handler::ROWS` states how many
//! for each API, and [`Decoded`] tells what a request did take.

use kafka_wire::RetainedSize;
use kafka_wire_core::{ApiVersion, BytesMut, DecodeLimits, Decoder, KafkaDecode, KafkaEncode};
pub use kafka_wire_core::{Bytes, StrBytes, Uuid};
pub use kafka_wire_core::{TaggedField, TaggedFields};
use millrace_base::types::TopicId;

use super::{
    ApiKey, Cursor, Decode, DecodeError, EncodeError, Message, Request, Sink, cursor::TAGS_CAP,
};

/// Longest request body off the hot path, in bytes: some 10,000 topics with long names. JoinGroup
/// and SyncGroup may be longer.
pub const REQUEST_BODY_CAP_BYTES: usize = 1 << 20;

/// Longest response body off the hot path that a client reads, in bytes.
pub(crate) const RESPONSE_BODY_CAP_BYTES: usize = 64 << 20;

/// Elements of one array in a request.
const REQUEST_ARRAY_CAP: usize = 1 << 16;

/// Bytes of all unknown tagged fields of one struct.
const TAG_BYTES_CAP: usize = 64 << 10;

/// The 16 bytes of a topic id as typed messages carry them.
#[must_use]
pub fn uuid(topic_id: TopicId) -> Uuid {
    Uuid::from_bytes(topic_id.0)
}

/// The topic id of a typed message.
#[must_use]
pub fn topic_id(uuid: Uuid) -> TopicId {
    TopicId(uuid.to_bytes())
}

/// An answer that tells its client for how long it is held back.
pub trait Throttled {
    /// Tells a time in milliseconds, in the versions that can. Four responses cannot at all.
    fn set_throttle_time_ms(&mut self, throttle_time_ms: i32);
}

/// A response that is yet to be encoded.
pub trait Unencoded {
    /// The memory of the lists and strings that are left to encode and to free, in bytes.
    fn unencoded_bytes(&self) -> usize;
}

/// A request in its decoded form.
pub trait Decoded {
    /// Memory that its elements take beside the body that its strings point into, in bytes.
    fn held_bytes(&self) -> usize;
}

/// Whether requests of `api` may be as long as a group's record. They have no nested arrays, so
/// the limit on the elements of one array bounds their decoded size.
pub fn carries_group_metadata(api: ApiKey) -> bool {
    matches!(api, ApiKey::JoinGroup | ApiKey::SyncGroup)
}

fn request_limits(api: ApiKey) -> DecodeLimits {
    let mut limits = response_limits();
    if !carries_group_metadata(api) {
        limits.max_frame_bytes = REQUEST_BODY_CAP_BYTES;
    }
    limits.max_array_elements = REQUEST_ARRAY_CAP;
    limits
}

fn response_limits() -> DecodeLimits {
    let mut limits = DecodeLimits::default();
    limits.max_frame_bytes = RESPONSE_BODY_CAP_BYTES;
    limits.max_string_bytes = usize::from(i16::MAX.unsigned_abs());
    limits.max_bytes_bytes = RESPONSE_BODY_CAP_BYTES;
    limits.max_tagged_fields = TAGS_CAP;
    limits.max_tag_bytes = TAG_BYTES_CAP;
    limits.max_total_tag_bytes = TAG_BYTES_CAP;
    limits
}

/// librdkafka before 2.10.1 pushes a null payload if no metric matches, which the schema forbids.
fn allow_null_metrics(push: &mut [u8]) {
    const LENGTH_AT: usize = 22;
    if let Some(length @ 0) = push.get_mut(LENGTH_AT) {
        *length = 1;
    }
}

fn decoder(
    mut cursor: Cursor<'_>,
    api: ApiKey,
    limits: DecodeLimits,
) -> Result<Decoder, DecodeError> {
    if cursor.remaining() > limits.max_frame_bytes {
        return Err(DecodeError::Length);
    }
    let mut body = cursor.gather()?;
    if api == ApiKey::PushTelemetry {
        allow_null_metrics(&mut body);
    }
    Decoder::new(Bytes::from(body), limits).map_err(decode_error)
}

fn read<T: KafkaDecode + Message>(
    cursor: Cursor<'_>,
    version: i16,
    limits: DecodeLimits,
) -> Result<(T, usize), DecodeError> {
    let mut decoder = decoder(cursor, T::API, limits)?;
    let message = T::decode(&mut decoder, ApiVersion::new(version)).map_err(decode_error)?;
    Ok((message, decoder.remaining()))
}

fn decode_error(error: kafka_wire_core::DecodeError) -> DecodeError {
    use kafka_wire_core::DecodeError as Theirs;
    match error {
        Theirs::UnexpectedEnd { .. } => DecodeError::Truncated,
        Theirs::NegativeLength { .. }
        | Theirs::LimitExceeded { .. }
        | Theirs::CountExceedsFrame { .. }
        | Theirs::LengthOverflow { .. } => DecodeError::Length,
        Theirs::NullNotAllowed { .. } => DecodeError::Null,
        Theirs::MalformedVarint { .. } => DecodeError::Varint,
        _ => DecodeError::Schema,
    }
}

/// `KafkaEncode` as a trait object, so that `write()` is compiled once for all messages.
pub trait Encodable {
    fn length(&self, version: ApiVersion) -> Result<usize, kafka_wire_core::EncodeError>;

    fn append_to(
        &self,
        bytes: &mut BytesMut,
        version: ApiVersion,
    ) -> Result<usize, kafka_wire_core::EncodeError>;
}

impl<T: KafkaEncode> Encodable for T {
    fn length(&self, version: ApiVersion) -> Result<usize, kafka_wire_core::EncodeError> {
        self.encoded_len(version)
    }

    fn append_to(
        &self,
        bytes: &mut BytesMut,
        version: ApiVersion,
    ) -> Result<usize, kafka_wire_core::EncodeError> {
        self.encode_into(bytes, version)
    }
}

fn write<S: Sink>(message: &dyn Encodable, out: &mut S, version: i16) {
    let version = ApiVersion::new(version);
    let length = match message.length(version) {
        Ok(length) => length,
        Err(error) => return out.fail(encode_error(&error)),
    };
    out.put_made(length, || {
        let mut bytes = BytesMut::with_capacity(length);
        message.append_to(&mut bytes, version).map_err(|error| encode_error(&error))?;
        Ok(bytes.freeze())
    });
}

/// Encodes a message body or one of its structs.
pub(super) fn to_bytes(value: &dyn Encodable, version: i16) -> Result<BytesMut, EncodeError> {
    let mut bytes = BytesMut::new();
    value.append_to(&mut bytes, ApiVersion::new(version)).map_err(|error| encode_error(&error))?;
    Ok(bytes)
}

/// Ends a struct with these tagged fields.
pub(super) fn write_tags(out: &mut impl Sink, tags: &TaggedFields) {
    let small = |count: usize| u32::try_from(count).expect("our own tagged fields are short");
    out.tag_count(small(tags.iter().count()));
    for field in tags.iter() {
        out.uvarint(field.tag());
        out.uvarint(small(field.data().len()));
        out.put(field.data());
    }
}

fn encode_error(error: &kafka_wire_core::EncodeError) -> EncodeError {
    use kafka_wire_core::EncodeError as Theirs;
    match error {
        Theirs::LengthOverflow { .. }
        | Theirs::FrameTooLarge { .. }
        | Theirs::FrameLimitExceeded { .. } => EncodeError::TooLong,
        _ => EncodeError::NotInVersion,
    }
}

/// Has an answer tell for how long its client is held back, if it has a field for that.
macro_rules! throttled {
    ($module:ident, DescribeQuorumResponse) => {
        throttled!(@never $module::DescribeQuorumResponse);
    };
    ($module:ident, WriteTxnMarkersResponse) => {
        throttled!(@never $module::WriteTxnMarkersResponse);
    };
    ($module:ident, SaslHandshakeResponse) => {
        throttled!(@never $module::SaslHandshakeResponse);
    };
    ($module:ident, SaslAuthenticateResponse) => {
        throttled!(@never $module::SaslAuthenticateResponse);
    };
    (@never $response:ty) => {
        impl Throttled for $response {
            fn set_throttle_time_ms(&mut self, _: i32) {}
        }
    };
    ($module:ident, $response:ident) => {
        impl Throttled for $module::$response {
            fn set_throttle_time_ms(&mut self, throttle_time_ms: i32) {
                self.throttle_time_ms = throttle_time_ms;
            }
        }
    };
}

macro_rules! typed_apis {
    ($($module:ident: $key:ident, $request:ident in $requests:ident,
       $response:ident in $responses:ident;)*) => {
        $(
            #[doc = concat!("The messages of ", stringify!($key), ".")]
            pub mod $module {
                #[allow(ambiguous_glob_reexports, reason = "told apart by the modules below")]
                pub use kafka_wire::{$requests::*, $responses::*};

                /// Those of the request alone: some of both have the same name.
                pub mod request {
                    pub use kafka_wire::$requests::*;
                }

                /// Those of the response alone.
                pub mod response {
                    pub use kafka_wire::$responses::*;
                }
            }

            impl Message for $module::$request {
                const API: ApiKey = ApiKey::$key;

                fn write<S: Sink>(&self, out: &mut S, version: i16) {
                    write(self, out, version);
                }
            }

            impl Decode<'_> for $module::$request {
                fn read(cursor: Cursor<'_>, version: i16) -> Result<Self, DecodeError> {
                    read(cursor, version, request_limits(ApiKey::$key)).map(|(request, _)| request)
                }
            }

            impl Decoded for $module::$request {
                fn held_bytes(&self) -> usize {
                    size_of::<Self>() + self.retained_size().heap_bytes()
                }
            }

            impl Request for $module::$request {
                type Response<'r> = $module::$response;
            }

            throttled!($module, $response);

            impl Unencoded for $module::$response {
                fn unencoded_bytes(&self) -> usize {
                    self.retained_size().heap_bytes()
                }
            }

            impl Message for $module::$response {
                const API: ApiKey = ApiKey::$key;

                fn write<S: Sink>(&self, out: &mut S, version: i16) {
                    write(self, out, version);
                }
            }

            impl Decode<'_> for $module::$response {
                fn read(cursor: Cursor<'_>, version: i16) -> Result<Self, DecodeError> {
                    match read(cursor, version, response_limits())? {
                        (response, 0) => Ok(response),
                        (_, left) => Err(DecodeError::TrailingBytes(left)),
                    }
                }
            }
        )*
    };
}

typed_apis! {
    list_offsets: ListOffsets, ListOffsetsRequest in list_offsets_request,
        ListOffsetsResponse in list_offsets_response;
    metadata: Metadata, MetadataRequest in metadata_request,
        MetadataResponse in metadata_response;
    offset_commit: OffsetCommit, OffsetCommitRequest in offset_commit_request,
        OffsetCommitResponse in offset_commit_response;
    offset_fetch: OffsetFetch, OffsetFetchRequest in offset_fetch_request,
        OffsetFetchResponse in offset_fetch_response;
    find_coordinator: FindCoordinator, FindCoordinatorRequest in find_coordinator_request,
        FindCoordinatorResponse in find_coordinator_response;
    join_group: JoinGroup, JoinGroupRequest in join_group_request,
        JoinGroupResponse in join_group_response;
    heartbeat: Heartbeat, HeartbeatRequest in heartbeat_request,
        HeartbeatResponse in heartbeat_response;
    leave_group: LeaveGroup, LeaveGroupRequest in leave_group_request,
        LeaveGroupResponse in leave_group_response;
    sync_group: SyncGroup, SyncGroupRequest in sync_group_request,
        SyncGroupResponse in sync_group_response;
    describe_groups: DescribeGroups, DescribeGroupsRequest in describe_groups_request,
        DescribeGroupsResponse in describe_groups_response;
    list_groups: ListGroups, ListGroupsRequest in list_groups_request,
        ListGroupsResponse in list_groups_response;
    sasl_handshake: SaslHandshake,
        SaslHandshakeRequest in sasl_handshake_request,
        SaslHandshakeResponse in sasl_handshake_response;
    create_topics: CreateTopics, CreateTopicsRequest in create_topics_request,
        CreateTopicsResponse in create_topics_response;
    delete_topics: DeleteTopics, DeleteTopicsRequest in delete_topics_request,
        DeleteTopicsResponse in delete_topics_response;
    delete_records: DeleteRecords, DeleteRecordsRequest in delete_records_request,
        DeleteRecordsResponse in delete_records_response;
    init_producer_id: InitProducerId, InitProducerIdRequest in init_producer_id_request,
        InitProducerIdResponse in init_producer_id_response;
    offset_for_leader_epoch: OffsetForLeaderEpoch,
        OffsetForLeaderEpochRequest in offset_for_leader_epoch_request,
        OffsetForLeaderEpochResponse in offset_for_leader_epoch_response;
    add_partitions_to_txn: AddPartitionsToTxn,
        AddPartitionsToTxnRequest in add_partitions_to_txn_request,
        AddPartitionsToTxnResponse in add_partitions_to_txn_response;
    add_offsets_to_txn: AddOffsetsToTxn,
        AddOffsetsToTxnRequest in add_offsets_to_txn_request,
        AddOffsetsToTxnResponse in add_offsets_to_txn_response;
    end_txn: EndTxn,
        EndTxnRequest in end_txn_request,
        EndTxnResponse in end_txn_response;
    write_txn_markers: WriteTxnMarkers,
        WriteTxnMarkersRequest in write_txn_markers_request,
        WriteTxnMarkersResponse in write_txn_markers_response;
    txn_offset_commit: TxnOffsetCommit,
        TxnOffsetCommitRequest in txn_offset_commit_request,
        TxnOffsetCommitResponse in txn_offset_commit_response;
    describe_acls: DescribeAcls, DescribeAclsRequest in describe_acls_request,
        DescribeAclsResponse in describe_acls_response;
    create_acls: CreateAcls,
        CreateAclsRequest in create_acls_request,
        CreateAclsResponse in create_acls_response;
    delete_acls: DeleteAcls,
        DeleteAclsRequest in delete_acls_request,
        DeleteAclsResponse in delete_acls_response;
    describe_configs: DescribeConfigs, DescribeConfigsRequest in describe_configs_request,
        DescribeConfigsResponse in describe_configs_response;
    alter_configs: AlterConfigs, AlterConfigsRequest in alter_configs_request,
        AlterConfigsResponse in alter_configs_response;
    alter_replica_log_dirs: AlterReplicaLogDirs,
        AlterReplicaLogDirsRequest in alter_replica_log_dirs_request,
        AlterReplicaLogDirsResponse in alter_replica_log_dirs_response;
    describe_log_dirs: DescribeLogDirs, DescribeLogDirsRequest in describe_log_dirs_request,
        DescribeLogDirsResponse in describe_log_dirs_response;
    sasl_authenticate: SaslAuthenticate,
        SaslAuthenticateRequest in sasl_authenticate_request,
        SaslAuthenticateResponse in sasl_authenticate_response;
    create_partitions: CreatePartitions, CreatePartitionsRequest in create_partitions_request,
        CreatePartitionsResponse in create_partitions_response;
    create_delegation_token: CreateDelegationToken,
        CreateDelegationTokenRequest in create_delegation_token_request,
        CreateDelegationTokenResponse in create_delegation_token_response;
    renew_delegation_token: RenewDelegationToken,
        RenewDelegationTokenRequest in renew_delegation_token_request,
        RenewDelegationTokenResponse in renew_delegation_token_response;
    expire_delegation_token: ExpireDelegationToken,
        ExpireDelegationTokenRequest in expire_delegation_token_request,
        ExpireDelegationTokenResponse in expire_delegation_token_response;
    describe_delegation_token: DescribeDelegationToken,
        DescribeDelegationTokenRequest in describe_delegation_token_request,
        DescribeDelegationTokenResponse in describe_delegation_token_response;
    delete_groups: DeleteGroups, DeleteGroupsRequest in delete_groups_request,
        DeleteGroupsResponse in delete_groups_response;
    elect_leaders: ElectLeaders, ElectLeadersRequest in elect_leaders_request,
        ElectLeadersResponse in elect_leaders_response;
    incremental_alter_configs: IncrementalAlterConfigs,
        IncrementalAlterConfigsRequest in incremental_alter_configs_request,
        IncrementalAlterConfigsResponse in incremental_alter_configs_response;
    alter_partition_reassignments: AlterPartitionReassignments,
        AlterPartitionReassignmentsRequest in alter_partition_reassignments_request,
        AlterPartitionReassignmentsResponse in alter_partition_reassignments_response;
    list_partition_reassignments: ListPartitionReassignments,
        ListPartitionReassignmentsRequest in list_partition_reassignments_request,
        ListPartitionReassignmentsResponse in list_partition_reassignments_response;
    offset_delete: OffsetDelete, OffsetDeleteRequest in offset_delete_request,
        OffsetDeleteResponse in offset_delete_response;
    describe_client_quotas: DescribeClientQuotas,
        DescribeClientQuotasRequest in describe_client_quotas_request,
        DescribeClientQuotasResponse in describe_client_quotas_response;
    alter_client_quotas: AlterClientQuotas,
        AlterClientQuotasRequest in alter_client_quotas_request,
        AlterClientQuotasResponse in alter_client_quotas_response;
    describe_user_scram_credentials: DescribeUserScramCredentials,
        DescribeUserScramCredentialsRequest in describe_user_scram_credentials_request,
        DescribeUserScramCredentialsResponse in describe_user_scram_credentials_response;
    alter_user_scram_credentials: AlterUserScramCredentials,
        AlterUserScramCredentialsRequest in alter_user_scram_credentials_request,
        AlterUserScramCredentialsResponse in alter_user_scram_credentials_response;
    describe_quorum: DescribeQuorum, DescribeQuorumRequest in describe_quorum_request,
        DescribeQuorumResponse in describe_quorum_response;
    update_features: UpdateFeatures, UpdateFeaturesRequest in update_features_request,
        UpdateFeaturesResponse in update_features_response;
    describe_cluster: DescribeCluster, DescribeClusterRequest in describe_cluster_request,
        DescribeClusterResponse in describe_cluster_response;
    describe_producers: DescribeProducers, DescribeProducersRequest in describe_producers_request,
        DescribeProducersResponse in describe_producers_response;
    unregister_broker: UnregisterBroker, UnregisterBrokerRequest in unregister_broker_request,
        UnregisterBrokerResponse in unregister_broker_response;
    describe_transactions: DescribeTransactions,
        DescribeTransactionsRequest in describe_transactions_request,
        DescribeTransactionsResponse in describe_transactions_response;
    list_transactions: ListTransactions, ListTransactionsRequest in list_transactions_request,
        ListTransactionsResponse in list_transactions_response;
    consumer_group_heartbeat: ConsumerGroupHeartbeat,
        ConsumerGroupHeartbeatRequest in consumer_group_heartbeat_request,
        ConsumerGroupHeartbeatResponse in consumer_group_heartbeat_response;
    consumer_group_describe: ConsumerGroupDescribe,
        ConsumerGroupDescribeRequest in consumer_group_describe_request,
        ConsumerGroupDescribeResponse in consumer_group_describe_response;
    list_config_resources: ListConfigResources,
        ListConfigResourcesRequest in list_config_resources_request,
        ListConfigResourcesResponse in list_config_resources_response;
    describe_topic_partitions: DescribeTopicPartitions,
        DescribeTopicPartitionsRequest in describe_topic_partitions_request,
        DescribeTopicPartitionsResponse in describe_topic_partitions_response;
    add_raft_voter: AddRaftVoter, AddRaftVoterRequest in add_raft_voter_request,
        AddRaftVoterResponse in add_raft_voter_response;
    remove_raft_voter: RemoveRaftVoter, RemoveRaftVoterRequest in remove_raft_voter_request,
        RemoveRaftVoterResponse in remove_raft_voter_response;
    get_telemetry_subscriptions: GetTelemetrySubscriptions,
        GetTelemetrySubscriptionsRequest in get_telemetry_subscriptions_request,
        GetTelemetrySubscriptionsResponse in get_telemetry_subscriptions_response;
    push_telemetry: PushTelemetry,
        PushTelemetryRequest in push_telemetry_request,
        PushTelemetryResponse in push_telemetry_response;
    share_group_heartbeat: ShareGroupHeartbeat,
        ShareGroupHeartbeatRequest in share_group_heartbeat_request,
        ShareGroupHeartbeatResponse in share_group_heartbeat_response;
    share_group_describe: ShareGroupDescribe,
        ShareGroupDescribeRequest in share_group_describe_request,
        ShareGroupDescribeResponse in share_group_describe_response;
    share_fetch: ShareFetch,
        ShareFetchRequest in share_fetch_request,
        ShareFetchResponse in share_fetch_response;
    share_acknowledge: ShareAcknowledge,
        ShareAcknowledgeRequest in share_acknowledge_request,
        ShareAcknowledgeResponse in share_acknowledge_response;
    streams_group_heartbeat: StreamsGroupHeartbeat,
        StreamsGroupHeartbeatRequest in streams_group_heartbeat_request,
        StreamsGroupHeartbeatResponse in streams_group_heartbeat_response;
    streams_group_describe: StreamsGroupDescribe,
        StreamsGroupDescribeRequest in streams_group_describe_request,
        StreamsGroupDescribeResponse in streams_group_describe_response;
    describe_share_group_offsets: DescribeShareGroupOffsets,
        DescribeShareGroupOffsetsRequest in describe_share_group_offsets_request,
        DescribeShareGroupOffsetsResponse in describe_share_group_offsets_response;
    alter_share_group_offsets: AlterShareGroupOffsets,
        AlterShareGroupOffsetsRequest in alter_share_group_offsets_request,
        AlterShareGroupOffsetsResponse in alter_share_group_offsets_response;
    delete_share_group_offsets: DeleteShareGroupOffsets,
        DeleteShareGroupOffsetsRequest in delete_share_group_offsets_request,
        DeleteShareGroupOffsetsResponse in delete_share_group_offsets_response;
}
