//! What the cluster knows about a broker or a controller, and their records.

use super::decoder::{Decoder, put_count, put_text};
use crate::{limits, types::NodeId};

/// Where clients of one listener reach a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Kafka's listener name, such as `PLAINTEXT`.
    pub listener: String,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: u16,
}

/// A broker of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    /// Its `node.id`.
    pub node: NodeId,
    /// A random number that is new at every start of its process.
    pub incarnation: u64,
    /// The number of the run in which it was last unfenced; 0 if it never was.
    pub run: u64,
    /// A fenced broker leads nothing, is in no ISR and is hidden from clients.
    pub is_fenced: bool,
    /// Its peer listener, as `HOST:PORT`.
    pub peer_address: String,
    /// Its `broker.rack`.
    pub rack: Option<String>,
    /// How many shards it has; at least one.
    pub shards: u16,
    /// The listeners of each node that it presents to clients; more than one node if it has
    /// per-core listeners.
    pub endpoints: Vec<Vec<Endpoint>>,
}

/// The latest run of a node that is only a controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ControllerRun {
    pub(crate) node: NodeId,
    /// The random number of its quorum file, which is new after the disk was wiped.
    pub(crate) disk: u64,
    pub(crate) incarnation: u64,
    /// The highest number that its run file has had; 0 before the first.
    pub(crate) number: u64,
}

impl ControllerRun {
    pub(super) fn put(&self, out: &mut Vec<u8>) {
        out.extend(self.node.0.to_le_bytes());
        out.extend(self.disk.to_le_bytes());
        out.extend(self.incarnation.to_le_bytes());
        out.extend(self.number.to_le_bytes());
    }

    pub(super) fn take(rest: &mut Decoder<'_>) -> Result<Self, String> {
        Ok(Self {
            node: rest.node()?,
            disk: rest.i64()?.cast_unsigned(),
            incarnation: rest.i64()?.cast_unsigned(),
            number: rest.i64()?.cast_unsigned(),
        })
    }
}

impl Registration {
    pub(super) fn put(&self, out: &mut Vec<u8>) {
        out.extend(self.node.0.to_le_bytes());
        out.extend(self.incarnation.to_le_bytes());
        out.extend(self.run.to_le_bytes());
        out.push(self.is_fenced.into());
        put_text(out, &self.peer_address);
        put_text(out, self.rack.as_deref().unwrap_or_default());
        out.extend(self.shards.to_le_bytes());
        put_count(out, self.endpoints.len());
        for listeners in &self.endpoints {
            put_count(out, listeners.len());
            for endpoint in listeners {
                put_text(out, &endpoint.listener);
                put_text(out, &endpoint.host);
                out.extend(endpoint.port.to_le_bytes());
            }
        }
    }

    pub(super) fn take(rest: &mut Decoder<'_>) -> Result<Self, String> {
        let registration = Self {
            node: rest.node()?,
            incarnation: rest.take().map(u64::from_le_bytes)?,
            run: rest.take().map(u64::from_le_bytes)?,
            is_fenced: rest.take()? != [0],
            peer_address: text(rest)?,
            rack: Some(text(rest)?).filter(|rack| !rack.is_empty()),
            shards: rest.u16()?,
            endpoints: {
                let count = rest.count(2, limits::SHARDS_MAX)?;
                (0..count).map(|_| listeners(rest)).collect::<Result<_, _>>()?
            },
        };
        let Self { node, shards, endpoints, .. } = &registration;
        if node.0 < 0 || *shards == 0 || endpoints.is_empty() {
            return Err(format!("the registration of broker {} is incomplete", node.0));
        }
        Ok(registration)
    }
}

fn text(rest: &mut Decoder<'_>) -> Result<String, String> {
    rest.text(limits::METADATA_VALUE_BYTES_MAX)
}

fn listeners(rest: &mut Decoder<'_>) -> Result<Vec<Endpoint>, String> {
    let count = rest.count(6, usize::from(u16::MAX))?;
    let endpoint = |_| Ok(Endpoint { listener: text(rest)?, host: text(rest)?, port: rest.u16()? });
    (0..count).map(endpoint).collect()
}
