//! Which cluster, node and disk a data directory belongs to, and the ids that are made for it.
//!
//! A small text file that people can read, in each directory of `log.dirs`: a first line with
//! magic, version and checksum, then three settings. Knows the text; `store` knows the file.

use crate::{
    crc::crc32c,
    types::{IDENTITY_FILE_NAME, NodeId, uuid_text},
};

/// Name of the file in a data directory.
pub(in crate::meta) const FILE_NAME: &str = IDENTITY_FILE_NAME;
/// Name of the file by which Apache Kafka marks a formatted directory. Scripts test for it.
pub(super) const KAFKA_FILE_NAME: &str = "meta.properties";
/// The first line of that file if Millrace has written it.
pub(super) const KAFKA_FILE_HEADER: &str = "# Written by Millrace, for scripts. Never read.\n";

const MAGIC: &str = "millrace-meta";
const VERSION: &str = "1";

/// What the file says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::meta) struct Identity {
    pub(crate) cluster_id: String,
    pub(crate) node_id: NodeId,
    /// Of this directory alone; a copied directory is found out by it.
    pub(crate) directory_id: String,
}

impl Identity {
    /// The file's text.
    pub(crate) fn encode(&self) -> String {
        let Self { cluster_id, node_id, directory_id } = self;
        let node = node_id.0;
        let body =
            format!("cluster.id={cluster_id}\nnode.id={node}\ndirectory.id={directory_id}\n");
        with_header(MAGIC, &body)
    }

    /// The same as Kafka's `meta.properties`.
    pub(crate) fn encode_as_kafka(&self) -> String {
        let escape = |(at, unit): (usize, u16)| match u8::try_from(unit) {
            Ok(b' ') if at > 0 => " ".to_owned(),
            Ok(byte) if byte.is_ascii_graphic() && byte != b'\\' => char::from(byte).to_string(),
            _ => format!("\\u{unit:04X}"),
        };
        let cluster: String = self.cluster_id.encode_utf16().enumerate().map(escape).collect();
        let (node, directory) = (self.node_id.0, &self.directory_id);
        format!(
            "{KAFKA_FILE_HEADER}cluster.id={cluster}\ndirectory.id={directory}\nnode.id={node}\n\
             version=1\n"
        )
    }

    /// What `bytes` say; the error is what is wrong with them.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let mut lines = checked_body(MAGIC, bytes)?.lines();
        let mut field = |name: &str| {
            let value = lines.next().and_then(|line| line.strip_prefix(name));
            value.map(str::to_owned).ok_or_else(|| format!("the line {name} is missing"))
        };
        let cluster_id = field("cluster.id=")?;
        let node = field("node.id=")?.parse().map_err(|_| "node.id is not a number")?;
        Ok(Self { cluster_id, node_id: NodeId(node), directory_id: field("directory.id=")? })
    }
}

/// `body` after a line with `magic`, the version and its checksum.
pub(in crate::meta) fn with_header(magic: &str, body: &str) -> String {
    format!("{magic} {VERSION} {:08x}\n{body}", crc32c(body.as_bytes()))
}

/// The inverse of [`with_header`].
pub(in crate::meta) fn checked_body<'a>(magic: &str, bytes: &'a [u8]) -> Result<&'a str, String> {
    let text = str::from_utf8(bytes).map_err(|_| "the file is not UTF-8 text")?;
    let (first, body) = text.split_once('\n').ok_or("the header line is missing")?;
    let mut words = first.split(' ');
    if words.next() != Some(magic) {
        return Err("not a Millrace identity file (wrong magic)".to_owned());
    }
    let version = words.next().unwrap_or_default();
    if version != VERSION {
        return Err(format!(
            "unsupported file version {version} (this release supports {VERSION})"
        ));
    }
    let crc = format!("{:08x}", crc32c(body.as_bytes()));
    if words.next() != Some(crc.as_str()) || words.next().is_some() {
        return Err("wrong checksum".to_owned());
    }
    Ok(body)
}

/// A random UUID (version 4) from 16 random bytes, or `None` where Kafka would not use it: its
/// text must not start with a dash, which command lines take for a flag.
pub(crate) fn uuid(random: [u8; 16]) -> Option<[u8; 16]> {
    let uuid = uuid::Builder::from_random_bytes(random).into_uuid().into_bytes();
    (!uuid_text(&uuid).starts_with('-')).then_some(uuid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::parse_uuid;

    #[test]
    fn text_and_back_and_every_flipped_bit_is_found() {
        let identity = Identity {
            cluster_id: uuid_text(&[7; 16]),
            node_id: NodeId(3),
            directory_id: "d".to_owned(),
        };
        let bytes = identity.encode().into_bytes();
        assert_eq!(Identity::decode(&bytes), Ok(identity));
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(Identity::decode(&flipped).is_err(), "bit {bit}");
        }
        for length in 0..bytes.len() {
            assert!(Identity::decode(&bytes[..length]).is_err(), "cut at {length}");
        }
    }

    #[test]
    fn uuids_are_as_kafkas() {
        // Checked against org.apache.kafka.common.Uuid.
        let bytes: [u8; 16] = std::array::from_fn(|at| u8::try_from(at * 17).expect("small"));
        assert_eq!(uuid_text(&bytes), "ABEiM0RVZneImaq7zN3u_w");
        assert_eq!(uuid_text(&[0; 16]), "AAAAAAAAAAAAAAAAAAAAAA");
        assert_eq!(parse_uuid("ABEiM0RVZneImaq7zN3u_w"), Some(bytes));
        for end in ["_x", "/w", "_w==", "_wA", ""] {
            assert_eq!(parse_uuid(&format!("ABEiM0RVZneImaq7zN3u{end}")), None, "{end}");
        }
        assert_eq!(uuid([0xfb; 16]), None);
        assert_eq!(uuid([0; 16]).map(|id| (id[6], id[8])), Some((0x40, 0x80)));
    }
}
