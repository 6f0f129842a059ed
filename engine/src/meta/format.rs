//! Formats new log directories, and keeps the flags of that step until the node has joined.

use std::sync::Arc;

use super::{
    image::state::State,
    local::LocalMetadata,
    records::{
        levels::{CLUSTER_FORMAT_LEVEL, FORMAT_LEVEL},
        scram::CredentialChange,
    },
    store::{
        self,
        identity::{self, Identity},
        opening,
    },
};
use crate::{
    config::{BrokerConfig, Founding, Mode},
    error::{Error, Kind, Result},
    io::{file::plain::files, health::DiskHealth},
    limits::CLUSTER_ID_BYTES_MAX,
};

const FILE_NAME: &str = "founding";
const MAGIC: &str = "millrace-founding";

/// Formats the directories of `broker` for the cluster with this ID. A node that is there already
/// stays as it is, and its cluster's ID is returned.
///
/// `users` are the first SCRAM credentials. A cluster takes those of its first controller.
/// `founding` is `None` if the operator has chosen neither the ID nor a flag.
///
/// # Errors
/// The ID or a credential is invalid, or a directory is in use, foreign or unusable.
pub fn format(
    broker: BrokerConfig,
    cluster_id: &str,
    users: &[CredentialChange],
    founding: Option<Founding>,
) -> Result<Option<String>> {
    if let Some(identity) = store::read_identity(&broker.log_dirs[0])? {
        return Ok(Some(identity.cluster_id));
    }
    let effective = founding.clone().map(|wanted| broker.founding(wanted));
    let mode = broker.mode(effective.as_ref());
    if mode == Mode::Member && !broker.cluster.names_other_nodes() {
        broker.member().map_err(|error| Error::new(Kind::Invalid, error.to_string()))?;
    }
    let founding = founding.or((mode == Mode::OnlyVoter).then_some(Founding::Unanimous));
    let invalid = |text: String| Err(Error::new(Kind::Invalid, text));
    let has_valid_length = (1..=CLUSTER_ID_BYTES_MAX).contains(&cluster_id.len());
    if !has_valid_length || cluster_id.contains(char::is_control) {
        return invalid(format!(
            "a cluster ID has 1 to {CLUSTER_ID_BYTES_MAX} bytes and no control characters"
        ));
    }
    // An only voter gets a single node's format, which its first start converts.
    let level = if mode == Mode::Member { CLUSTER_FORMAT_LEVEL } else { FORMAT_LEVEL };
    let (broker, health) = (Arc::new(broker), DiskHealth::new());
    let plan = State::new(broker.clone()).plan_credentials(users);
    let records = plan.map_err(|refusal| Error::new(Kind::Invalid, refusal.message()))?.records;
    let new = Some((Some(cluster_id), level, &records[..]));
    let opened = opening::open_or_begin(broker.clone(), &health, new)?.expect("it is formatted");
    let found = opened.state.image().cluster_id();
    if found != cluster_id {
        return Ok(Some(found.to_owned()));
    }
    if let Some(founding) = founding {
        let text = encode(&founding);
        store::write_whole(opened.store.directory(), FILE_NAME, text.as_bytes(), &health)?;
    }
    if let Some((dir, identity)) =
        broker.cluster.metadata_log_dir().zip(store::read_identity(&broker.log_dirs[0])?)
    {
        store::write_kafka_identity(dir, &identity, &health);
    }
    Ok(None)
}

/// The ID of the cluster that each directory of `log.dirs` is formatted for, with the node's ID.
///
/// # Errors
/// A directory is unreadable, corrupt or Apache Kafka's.
pub fn formatted_as(broker: &BrokerConfig) -> Result<Vec<Option<(String, i32)>>> {
    let pair = |it: Identity| (it.cluster_id, it.node_id.0);
    broker.log_dirs.iter().map(|dir| Ok(store::read_identity(dir)?.map(pair))).collect()
}

impl LocalMetadata {
    /// How the directories were formatted, unless they have joined a cluster or got topics since.
    ///
    /// # Errors
    /// The disk's. A corrupt file counts as none, which founds no cluster without all voters.
    pub fn founding(&self) -> Result<Option<Founding>> {
        let is_empty = !self.has_topics();
        let Some(bytes) = self.read_file(FILE_NAME)?.filter(|_| is_empty) else { return Ok(None) };
        let founding = decode(&bytes);
        if founding.is_none() {
            let path = self.directory().join(FILE_NAME);
            crate::notice!("millrace: {} is corrupt; the format flags are ignored", path.display());
        }
        Ok(founding)
    }

    /// [`Founding::Standalone`] if the directories were formatted so, also if they have topics.
    #[must_use]
    pub fn standalone_founding(&self) -> Option<Founding> {
        decode(&self.read_file(FILE_NAME).ok()??).filter(|it| *it == Founding::Standalone)
    }

    /// Removes the format flags of a node that has joined a cluster.
    pub fn forget_founding(&self) {
        // A file that stays has no effect, because the directories have been online.
        let _missing_or_stuck = files().remove_file(&self.directory().join(FILE_NAME));
    }
}

fn encode(founding: &Founding) -> String {
    let body = match founding {
        Founding::Unanimous => "unanimous\n".to_owned(),
        Founding::Majority => "majority\n".to_owned(),
        Founding::Initial(voters) => format!("initial\n{}\n", voters.join("\n")),
        Founding::Standalone => "standalone\n".to_owned(),
        Founding::Join => "join\n".to_owned(),
    };
    identity::with_header(MAGIC, &body)
}

fn decode(bytes: &[u8]) -> Option<Founding> {
    let mut lines = identity::checked_body(MAGIC, bytes).ok()?.lines();
    Some(match lines.next()? {
        "unanimous" => Founding::Unanimous,
        "majority" => Founding::Majority,
        "initial" => Founding::Initial(lines.map(str::to_owned).collect()),
        "standalone" => Founding::Standalone,
        "join" => Founding::Join,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_are_read_back_and_a_flipped_bit_grants_nothing() {
        use Founding::{Initial, Join, Majority, Standalone, Unanimous};
        let initial = Initial(vec!["a:1".to_owned(), "[::1]:2".to_owned()]);
        for founding in [Unanimous, Majority, initial, Standalone, Join] {
            let bytes = encode(&founding).into_bytes();
            assert_eq!(decode(&bytes), Some(founding));
            for bit in 0..bytes.len() * 8 {
                let mut flipped = bytes.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(decode(&flipped), None, "bit {bit}");
            }
        }
    }
}
