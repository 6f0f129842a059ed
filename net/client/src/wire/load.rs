//! Millrace's tagged field about load in DescribeLogDirs. Kafka and release 0.6.0 ignore it.
//!
//! - In the request it is empty, and asks for one result for each shard, whose `log_dir` is empty.
//! - A result has the shard, the node's shards, the CPU in percent, the connections, their work,
//!   the number of clients, and each client.
//! - A partition has the index of its log directory, and its work.
//!
//! Numbers are u64. Work is requests, bytes in and bytes out per second. A client is its ID, user
//! and address, each after its length, and then its work.

use millrace_base::types::Work;

use super::{tag::Tag, typed::TaggedFields};

pub const TAG: Tag = Tag(0x4d60);

/// A connection and its recent work.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientLoad {
    /// The start of the client ID in its first request.
    pub client_id: String,
    /// The start of its user's name.
    pub user: String,
    /// Its address and port.
    pub address: String,
    /// Its requests and bytes per second.
    pub rate: Work,
}

/// One replica and its recent work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaLoad {
    /// Its topic.
    pub topic: String,
    /// Its index.
    pub partition: i32,
    /// The position of its log directory in `log.dirs`.
    pub directory: usize,
    /// Its batches, reads and bytes per second.
    pub rate: Work,
}

/// What one shard has done in the last seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardLoad {
    /// Its number.
    pub shard: u16,
    /// The number of its node's shards.
    pub shards: u16,
    /// The share of a core that it uses.
    pub cpu_percent: u64,
    /// Its client connections.
    pub connections: u64,
    /// Their requests and bytes per second.
    pub rate: Work,
    /// The heaviest of them, in descending order.
    pub clients: Vec<ClientLoad>,
    /// Its open replicas.
    pub replicas: Vec<ReplicaLoad>,
}

#[derive(Default)]
struct Writer(Vec<u8>);

impl Writer {
    fn numbers(&mut self, numbers: &[u64]) {
        self.0.extend(numbers.iter().flat_map(|it| it.to_be_bytes()));
    }

    fn work(&mut self, work: Work) {
        self.numbers(&[work.requests, work.bytes_in, work.bytes_out]);
    }

    fn text(&mut self, text: &str) {
        self.numbers(&[text.len() as u64]);
        self.0.extend(text.as_bytes());
    }

    fn finish(self) -> TaggedFields {
        TAG.with(self.0)
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn of(fields: &'a TaggedFields) -> Option<Self> {
        TAG.contents(fields).map(Self)
    }

    fn number<T: TryFrom<u64>>(&mut self) -> Option<T> {
        let (bytes, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        u64::from_be_bytes(*bytes).try_into().ok()
    }

    fn work(&mut self) -> Option<Work> {
        Some(Work::new(self.number()?, self.number()?, self.number()?))
    }

    fn text(&mut self) -> Option<String> {
        let length = self.number()?;
        let (text, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(String::from_utf8_lossy(text).into_owned())
    }

    fn client(&mut self) -> Option<ClientLoad> {
        Some(ClientLoad {
            client_id: self.text()?,
            user: self.text()?,
            address: self.text()?,
            rate: self.work()?,
        })
    }
}

/// The fields of a result. They do not hold the replicas.
pub fn encode_shard(load: &ShardLoad) -> TaggedFields {
    let mut writer = Writer::default();
    writer.numbers(&[load.shard.into(), load.shards.into(), load.cpu_percent, load.connections]);
    writer.work(load.rate);
    writer.numbers(&[load.clients.len() as u64]);
    for ClientLoad { client_id, user, address, rate } in &load.clients {
        [client_id, user, address].into_iter().for_each(|text| writer.text(text));
        writer.work(*rate);
    }
    writer.finish()
}

pub(crate) fn decode_shard(fields: &TaggedFields) -> Option<ShardLoad> {
    let mut reader = Reader::of(fields)?;
    let mut load = ShardLoad {
        shard: reader.number()?,
        shards: reader.number()?,
        cpu_percent: reader.number()?,
        connections: reader.number()?,
        rate: reader.work()?,
        ..ShardLoad::default()
    };
    for _ in 0..reader.number::<u64>()? {
        load.clients.push(reader.client()?);
    }
    (load.shard < load.shards).then_some(load)
}

pub fn encode_replica(directory: usize, rate: Work) -> TaggedFields {
    let mut writer = Writer::default();
    writer.numbers(&[directory as u64]);
    writer.work(rate);
    writer.finish()
}

pub(crate) fn decode_replica(
    topic: &str,
    partition: i32,
    fields: &TaggedFields,
) -> Option<ReplicaLoad> {
    let mut reader = Reader::of(fields)?;
    let directory = reader.number()?;
    Some(ReplicaLoad { topic: topic.to_owned(), partition, directory, rate: reader.work()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_reads_back_and_a_part_of_it_does_not() {
        let rate = Work::new(1, 2, 3);
        let client = ClientLoad { client_id: "ü\n".to_owned(), rate, ..ClientLoad::default() };
        let load = ShardLoad { shards: 2, clients: vec![client; 2], ..ShardLoad::default() };
        let fields = encode_shard(&load);
        assert_eq!(decode_shard(&fields), Some(load));
        let bytes = Reader::of(&fields).expect("it has the tag").0;
        for length in 0..bytes.len() {
            assert_eq!(decode_shard(&Writer(bytes[..length].to_vec()).finish()), None);
        }
    }
}
