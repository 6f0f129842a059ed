//! `wire::ApiKey`, which [`ApiId`] replaced, and the functions that take it.

use std::borrow::Cow;

use millrace_engine::io::buf::Chain;

use crate::{
    client::{admin::Admin, error::Result as ClientResult, link::Writer, protocol::Versions},
    handler::{Broker, Peer, QuotaCharge},
    wire::{
        Api, ApiHeader, ApiId, Cursor, DecodeError, EncodeError, Encoder, Request, RequestHeader,
        read_response_header,
    },
};

macro_rules! api_keys {
    ($($name:ident = $code:literal,)*) => {
        /// An API that release 0.2.0 serves. Callers may match on it exhaustively, so later APIs
        /// are only in [`ApiId`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        pub enum ApiKey {
            $(#[doc = concat!("Kafka's `", stringify!($name), "`.")] $name = $code,)*
        }

        impl ApiKey {
            pub(super) const ALL: &[Self] = &[$(Self::$name,)*];

            /// The API with this number on the wire.
            #[must_use]
            pub const fn from_i16(code: i16) -> Option<Self> {
                match code {
                    $($code => Some(Self::$name),)*
                    _ => None,
                }
            }

            /// The same API as an [`ApiId`].
            #[must_use]
            pub const fn id(self) -> ApiId {
                match self {
                    $(Self::$name => ApiId::$name,)*
                }
            }
        }
    };
}

api_keys! {
    Produce = 0,
    Fetch = 1,
    ListOffsets = 2,
    Metadata = 3,
    OffsetCommit = 8,
    OffsetFetch = 9,
    FindCoordinator = 10,
    JoinGroup = 11,
    Heartbeat = 12,
    LeaveGroup = 13,
    SyncGroup = 14,
    DescribeGroups = 15,
    ListGroups = 16,
    SaslHandshake = 17,
    ApiVersions = 18,
    CreateTopics = 19,
    DeleteTopics = 20,
    DeleteRecords = 21,
    InitProducerId = 22,
    OffsetForLeaderEpoch = 23,
    AddPartitionsToTxn = 24,
    AddOffsetsToTxn = 25,
    EndTxn = 26,
    WriteTxnMarkers = 27,
    TxnOffsetCommit = 28,
    DescribeAcls = 29,
    CreateAcls = 30,
    DeleteAcls = 31,
    DescribeConfigs = 32,
    AlterConfigs = 33,
    AlterReplicaLogDirs = 34,
    DescribeLogDirs = 35,
    SaslAuthenticate = 36,
    CreatePartitions = 37,
    CreateDelegationToken = 38,
    RenewDelegationToken = 39,
    ExpireDelegationToken = 40,
    DescribeDelegationToken = 41,
    DeleteGroups = 42,
    ElectLeaders = 43,
    IncrementalAlterConfigs = 44,
    AlterPartitionReassignments = 45,
    ListPartitionReassignments = 46,
    OffsetDelete = 47,
    DescribeClientQuotas = 48,
    AlterClientQuotas = 49,
    DescribeUserScramCredentials = 50,
    AlterUserScramCredentials = 51,
    DescribeQuorum = 55,
    UpdateFeatures = 57,
    DescribeCluster = 60,
    DescribeProducers = 61,
    UnregisterBroker = 64,
    DescribeTransactions = 65,
    ListTransactions = 66,
    ConsumerGroupHeartbeat = 68,
    ConsumerGroupDescribe = 69,
    ListConfigResources = 74,
    DescribeTopicPartitions = 75,
    AddRaftVoter = 80,
    RemoveRaftVoter = 81,
}

impl ApiKey {
    /// Its versions.
    #[must_use]
    pub const fn api(self) -> Api<Self> {
        let Api { min, max, flexible_from, .. } = self.id().api();
        Api { key: self, min, max, flexible_from }
    }

    /// Its number on the wire.
    #[must_use]
    pub const fn code(self) -> i16 {
        self as i16
    }

    /// See [`ApiId::serves`].
    #[must_use]
    pub const fn serves(self, version: i16) -> bool {
        self.id().serves(version)
    }

    /// See [`ApiId::is_flexible`].
    #[must_use]
    pub const fn is_flexible(self, version: i16) -> bool {
        self.id().is_flexible(version)
    }

    /// See [`ApiId::has_flexible_response_header`].
    #[must_use]
    pub const fn has_flexible_response_header(self, version: i16) -> bool {
        self.id().has_flexible_response_header(version)
    }
}

impl ApiId {
    /// The same API as an [`ApiKey`], unless it is newer than that type.
    pub(crate) const fn key(self) -> Option<ApiKey> {
        ApiKey::from_i16(self.code())
    }
}

impl DecodeError {
    /// The variant `UnsupportedVersion` holds an [`ApiKey`], so a newer API counts as unknown.
    pub(crate) fn unsupported_version(api: ApiId, version: i16) -> Self {
        api.key().map_or(Self::UnknownApi(api.code()), |key| Self::UnsupportedVersion(key, version))
    }
}

impl<'a> RequestHeader<'a> {
    /// As [`RequestHeader::parse`], but it also refuses the APIs that are newer than [`ApiKey`].
    pub fn read(cursor: &mut Cursor<'a>) -> Result<Self, DecodeError> {
        let ApiHeader { key, version, correlation_id, client_id } = ApiHeader::parse(cursor)?;
        let key = key.key().ok_or(DecodeError::UnknownApi(key.code()))?;
        Ok(Self { key, version, correlation_id, client_id })
    }

    fn with_api_id(&self) -> ApiHeader<'_> {
        let Self { key, version, correlation_id, .. } = *self;
        let client_id = self.client_id.as_deref().map(Cow::Borrowed);
        ApiHeader { key: key.id(), version, correlation_id, client_id }
    }
}

/// Reads the header of a response to `key` in `version`: returns the correlation id and leaves the
/// cursor at the body, set to the encoding of its version.
pub fn response_correlation_id(
    cursor: &mut Cursor<'_>,
    key: ApiKey,
    version: i16,
) -> Result<i32, DecodeError> {
    read_response_header(cursor, key.id(), version)
}

impl Encoder {
    /// A whole request frame with its length in front, as a client sends it.
    pub fn request<R: Request>(
        &mut self,
        header: &RequestHeader<'_>,
        body: &R,
    ) -> Result<Chain, EncodeError> {
        self.request_with(&header.with_api_id(), body)
    }
}

impl QuotaCharge {
    /// Looks up the quotas of the request with this header.
    #[must_use]
    pub fn of(broker: &Broker, peer: &Peer, header: &RequestHeader<'_>) -> Self {
        Self::of_header(broker, peer, &header.with_api_id())
    }
}

impl Versions {
    /// The highest version of `key` that both sides speak, at most `cap`.
    ///
    /// # Errors
    /// `Protocol` when there is none.
    pub fn pick(&self, key: ApiKey, cap: i16) -> ClientResult<i16> {
        self.pick_for(key.id(), cap)
    }
}

impl Writer {
    /// Reserves the next correlation ID and picks the highest common version of `key` up to `cap`.
    /// This lets a caller register a request before sending it.
    ///
    /// # Errors
    /// `Protocol` without a common version.
    pub fn next(&mut self, key: ApiKey, cap: i16) -> ClientResult<(i32, i16)> {
        self.next_for(key.id(), cap)
    }
}

impl Admin {
    /// As [`Admin::supports_api`].
    ///
    /// # Errors
    /// If no broker responds.
    pub fn supports(&mut self, key: ApiKey) -> ClientResult<bool> {
        self.supports_api(key.id())
    }
}
