//! The one table of APIs and versions: Apache Kafka 4.2's, as far as it is served here.
//!
//! Clients tell from this table which Kafka they speak to, so a row says what 4.2 says or is not
//! there at all. Two rows lie, as Kafka's do: Produce is advertised from 0 but served from 3
//! (KAFKA-18659: older librdkafka stops compressing otherwise), and ApiVersions answers any
//! version.

/// One API of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Api {
    /// The API.
    pub key: ApiKey,
    /// Lowest version advertised.
    pub min: i16,
    /// Highest version advertised and served.
    pub max: i16,
    /// First version with compact strings and tagged fields (KIP-482); the one above `max` where no
    /// version has them.
    pub flexible_from: i16,
}

/// Defines the enum of APIs and the table of their versions.
macro_rules! api_table {
    ($($name:ident = $code:literal: $min:literal - $max:literal, flexible $flexible:literal;)*) => {
        /// An API that is served.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        pub enum ApiKey {
            $(#[doc = concat!("Kafka's `", stringify!($name), "`.")] $name = $code,)*
        }

        /// The versions of every [`ApiKey`], by ascending key.
        pub const SERVED_APIS: &[Api] = &{
            let mut rows = [$(ApiKey::$name.api(),)*];
            let (mut row, mut code) = (0, 0);
            while row < rows.len() {
                if let Some(key) = ApiKey::from_i16(code) {
                    rows[row] = key.api();
                    row += 1;
                }
                code += 1;
            }
            rows
        };

        impl ApiKey {
            /// The API with this number on the wire.
            #[must_use]
            #[inline]
            pub const fn from_i16(code: i16) -> Option<Self> {
                match code {
                    $($code => Some(Self::$name),)*
                    _ => None,
                }
            }

            /// Its versions.
            #[must_use]
            #[inline]
            pub const fn api(self) -> Api {
                match self {
                    $(Self::$name => {
                        Api { key: self, min: $min, max: $max, flexible_from: $flexible }
                    })*
                }
            }

            /// Its number on the wire.
            #[must_use]
            pub const fn code(self) -> i16 {
                self as i16
            }

            /// Whether requests of this version are answered.
            #[must_use]
            #[inline]
            pub const fn serves(self, version: i16) -> bool {
                let api = self.api();
                let min = match self {
                    Self::Produce => PRODUCE_SERVED_FROM,
                    _ => api.min,
                };
                version >= min && version <= api.max
            }

            /// Whether bodies of this version use compact strings and tagged fields.
            #[inline]
            pub(crate) const fn is_flexible(self, version: i16) -> bool {
                version >= self.api().flexible_from
            }

            /// Whether responses of this version have tagged fields in their header.
            #[inline]
            pub(crate) const fn has_flexible_response_header(self, version: i16) -> bool {
                self.is_flexible(version) && !matches!(self, Self::ApiVersions)
            }
        }
    };
}

api_table! {
    Produce = 0: 0 - 13, flexible 9;
    Fetch = 1: 4 - 18, flexible 12;
    ListOffsets = 2: 1 - 11, flexible 6;
    Metadata = 3: 0 - 13, flexible 9;
    OffsetCommit = 8: 2 - 10, flexible 8;
    OffsetFetch = 9: 1 - 10, flexible 6;
    FindCoordinator = 10: 0 - 6, flexible 3;
    JoinGroup = 11: 0 - 9, flexible 6;
    Heartbeat = 12: 0 - 4, flexible 4;
    LeaveGroup = 13: 0 - 5, flexible 4;
    SyncGroup = 14: 0 - 5, flexible 4;
    DescribeGroups = 15: 0 - 6, flexible 5;
    ListGroups = 16: 0 - 5, flexible 3;
    SaslHandshake = 17: 0 - 1, flexible 2;
    ApiVersions = 18: 0 - 4, flexible 3;
    CreateTopics = 19: 2 - 7, flexible 5;
    DeleteTopics = 20: 1 - 6, flexible 4;
    DeleteRecords = 21: 0 - 2, flexible 2;
    InitProducerId = 22: 0 - 5, flexible 2;
    OffsetForLeaderEpoch = 23: 2 - 4, flexible 4;
    AddPartitionsToTxn = 24: 0 - 3, flexible 3;
    AddOffsetsToTxn = 25: 0 - 4, flexible 3;
    EndTxn = 26: 0 - 5, flexible 3;
    WriteTxnMarkers = 27: 1 - 2, flexible 1;
    TxnOffsetCommit = 28: 0 - 5, flexible 3;
    DescribeAcls = 29: 1 - 3, flexible 2;
    CreateAcls = 30: 1 - 3, flexible 2;
    DeleteAcls = 31: 1 - 3, flexible 2;
    DescribeConfigs = 32: 1 - 4, flexible 4;
    AlterConfigs = 33: 0 - 2, flexible 2;
    AlterReplicaLogDirs = 34: 1 - 2, flexible 2;
    DescribeLogDirs = 35: 1 - 4, flexible 2;
    SaslAuthenticate = 36: 0 - 2, flexible 2;
    CreatePartitions = 37: 0 - 3, flexible 2;
    CreateDelegationToken = 38: 1 - 3, flexible 2;
    RenewDelegationToken = 39: 1 - 2, flexible 2;
    ExpireDelegationToken = 40: 1 - 2, flexible 2;
    DescribeDelegationToken = 41: 1 - 3, flexible 2;
    DeleteGroups = 42: 0 - 2, flexible 2;
    ElectLeaders = 43: 0 - 2, flexible 2;
    IncrementalAlterConfigs = 44: 0 - 1, flexible 1;
    AlterPartitionReassignments = 45: 0 - 1, flexible 0;
    ListPartitionReassignments = 46: 0 - 0, flexible 0;
    OffsetDelete = 47: 0 - 0, flexible 1;
    DescribeClientQuotas = 48: 0 - 1, flexible 1;
    AlterClientQuotas = 49: 0 - 1, flexible 1;
    DescribeUserScramCredentials = 50: 0 - 0, flexible 0;
    AlterUserScramCredentials = 51: 0 - 0, flexible 0;
    DescribeQuorum = 55: 0 - 2, flexible 0;
    UpdateFeatures = 57: 0 - 2, flexible 0;
    DescribeCluster = 60: 0 - 2, flexible 0;
    DescribeProducers = 61: 0 - 0, flexible 0;
    UnregisterBroker = 64: 0 - 0, flexible 0;
    DescribeTransactions = 65: 0 - 0, flexible 0;
    ListTransactions = 66: 0 - 2, flexible 0;
    ConsumerGroupHeartbeat = 68: 0 - 1, flexible 0;
    ConsumerGroupDescribe = 69: 0 - 1, flexible 0;
    ListConfigResources = 74: 0 - 1, flexible 0;
    DescribeTopicPartitions = 75: 0 - 0, flexible 0;
    AddRaftVoter = 80: 0 - 1, flexible 0;
    RemoveRaftVoter = 81: 0 - 0, flexible 0;
    GetTelemetrySubscriptions = 71: 0 - 0, flexible 0;
    PushTelemetry = 72: 0 - 0, flexible 0;
    ShareGroupHeartbeat = 76: 1 - 1, flexible 0;
    ShareGroupDescribe = 77: 1 - 1, flexible 0;
    ShareFetch = 78: 1 - 2, flexible 0;
    ShareAcknowledge = 79: 1 - 2, flexible 0;
    StreamsGroupHeartbeat = 88: 0 - 1, flexible 0;
    StreamsGroupDescribe = 89: 0 - 0, flexible 0;
    DescribeShareGroupOffsets = 90: 0 - 1, flexible 0;
    AlterShareGroupOffsets = 91: 0 - 0, flexible 0;
    DeleteShareGroupOffsets = 92: 0 - 0, flexible 0;
}

/// The lowest Produce version that is served; below it lie the record formats of before 0.11.
pub(crate) const PRODUCE_SERVED_FROM: i16 = 3;

/// The version that marks a request of [`super::mirror`]. It is not advertised.
pub const MIRROR_VERSION: i16 = 10_000;

impl ApiKey {
    /// Whether this key and version are those of a request of [`super::mirror`].
    pub const fn is_mirror_request(self, version: i16) -> bool {
        version == MIRROR_VERSION
            && matches!(
                self,
                Self::Produce | Self::ListOffsets | Self::DescribeConfigs | Self::AlterConfigs
            )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_ascend_and_look_up() {
        assert!(SERVED_APIS.is_sorted_by(|left, right| left.key < right.key));
        for api in SERVED_APIS {
            assert_eq!(ApiKey::from_i16(api.key.code()), Some(api.key));
            assert_eq!(api.key.api(), *api);
            assert!(api.min <= api.max && api.flexible_from <= api.max + 1);
        }
        assert_eq!(ApiKey::from_i16(4), None);
    }

    #[test]
    fn produce_is_advertised_lower_than_it_is_served() {
        assert_eq!(ApiKey::Produce.api().min, 0);
        assert!(!ApiKey::Produce.serves(2));
        assert!(ApiKey::Produce.serves(3) && ApiKey::Produce.serves(13));
        assert!(!ApiKey::Produce.serves(14));
    }
}
