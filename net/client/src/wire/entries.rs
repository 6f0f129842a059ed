//! Writes the entries of the longest lists from borrowed values. A typed entry would allocate each
//! of its strings and lists.

use millrace_base::types::TopicId;

use super::{
    ApiKey, EncodedList, ErrorCode, Message, Sink,
    typed::{
        TaggedFields, describe_acls::DescribeAclsResponse,
        describe_configs::DescribeConfigsResponse, write_tags,
    },
};

/// A partition of Metadata or DescribeTopicPartitions. One value can be reused for all of them.
#[derive(Default)]
pub struct PartitionEntry {
    pub error: ErrorCode,
    pub index: i32,
    pub leader: i32,
    pub leader_epoch: i32,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    pub offline: Vec<i32>,
    /// Only in DescribeTopicPartitions.
    pub eligible: Vec<i32>,
    /// Only in DescribeTopicPartitions.
    pub last_known_leader: Option<i32>,
    pub tags: TaggedFields,
}

/// The topics of Metadata and DescribeTopicPartitions.
impl<R: Message> EncodedList<R> {
    /// DescribeTopicPartitions has every field of Metadata's topics.
    fn has_field_of(&self, metadata_version: i16) -> bool {
        R::API == ApiKey::DescribeTopicPartitions || self.version >= metadata_version
    }

    /// Starts a topic. Add its `partitions`, and then call [`EncodedList::end_topic`].
    pub fn begin_topic(
        &mut self,
        error: ErrorCode,
        (name, id): (Option<&str>, TopicId),
        is_internal: bool,
        partitions: usize,
    ) {
        self.begin_entry().error(error);
        self.out.nullable_string(name);
        if self.has_field_of(10) {
            self.out.topic_id(id);
        }
        if self.has_field_of(1) {
            self.out.bool(is_internal);
        }
        self.out.length(Some(partitions));
    }

    pub fn add_partition(&mut self, partition: &PartitionEntry) {
        self.out.error(partition.error);
        self.out.i32(partition.index);
        self.out.i32(partition.leader);
        if self.has_field_of(7) {
            self.out.i32(partition.leader_epoch);
        }
        self.add_ids(&partition.replicas);
        self.add_ids(&partition.isr);
        if R::API == ApiKey::DescribeTopicPartitions {
            self.add_ids(&partition.eligible);
            self.add_ids(partition.last_known_leader.as_slice());
        }
        if self.has_field_of(5) {
            self.add_ids(&partition.offline);
        }
        write_tags(&mut self.out, &partition.tags);
    }

    fn add_ids(&mut self, ids: &[i32]) {
        self.out.length(Some(ids.len()));
        ids.iter().for_each(|id| self.out.i32(*id));
    }

    pub fn end_topic(&mut self, authorized_operations: i32) {
        if self.has_field_of(8) {
            self.out.i32(authorized_operations);
        }
        self.end_entry();
    }
}

/// A setting of DescribeConfigs. `source` and `value_type` are Kafka's numbers.
pub struct SettingEntry<'a> {
    pub name: &'a str,
    pub value: Option<&'a str>,
    pub read_only: bool,
    pub source: i8,
    pub sensitive: bool,
    pub value_type: i8,
    pub doc: Option<&'a str>,
}

impl EncodedList<DescribeConfigsResponse> {
    /// Starts a resource. Add its `settings`, and then call [`EncodedList::end_entry`].
    pub fn begin_resource(&mut self, kind: i8, name: &str, settings: usize) {
        let out = self.begin_entry();
        out.error(ErrorCode::None);
        out.string("");
        out.i8(kind);
        out.string(name);
        out.length(Some(settings));
    }

    /// Each of the `synonyms` is a name, a value and a source.
    pub fn add_setting<'a>(
        &mut self,
        setting: &SettingEntry<'_>,
        synonyms: impl ExactSizeIterator<Item = (&'a str, Option<&'a str>, i8)>,
    ) {
        let out = &mut self.out;
        out.string(setting.name);
        out.nullable_string(setting.value);
        out.bool(setting.read_only);
        out.i8(setting.source);
        out.bool(setting.sensitive);
        out.length(Some(synonyms.len()));
        for (name, value, source) in synonyms {
            out.string(name);
            out.nullable_string(value);
            out.i8(source);
            out.tag_count(0);
        }
        if self.version >= 3 {
            out.i8(setting.value_type);
            out.nullable_string(setting.doc);
        }
        out.tag_count(0);
    }
}

impl EncodedList<DescribeAclsResponse> {
    /// Starts a resource pattern. Add its `acls`, and then call [`EncodedList::end_entry`].
    pub fn begin_pattern(&mut self, kind: i8, name: &str, pattern: i8, acls: usize) {
        let out = self.begin_entry();
        out.i8(kind);
        out.string(name);
        out.i8(pattern);
        out.length(Some(acls));
    }

    pub fn add_acl(&mut self, principal: &str, host: &str, operation: i8, permission: i8) {
        self.out.string(principal);
        self.out.string(host);
        self.out.i8(operation);
        self.out.i8(permission);
        self.out.tag_count(0);
    }
}
