//! The flags of `storage format` that say which nodes found the cluster.

use clap::Args;
use millrace_engine::{
    config::{BrokerConfig, Founding},
    types::lean::LeanSort,
};

use crate::failure::{Failure, Outcome};

/// At most one of them is given.
#[derive(Debug, Args)]
#[group(multiple = false)]
pub(crate) struct QuorumFlags {
    /// Let this controller found the cluster without the others
    #[arg(long)]
    standalone: bool,
    /// Never found a cluster, but join one
    #[arg(long)]
    no_initial_controllers: bool,
    /// The first voters, as ID@HOST:PORT:DIRECTORY,...; most of them found the cluster
    #[arg(long, value_name = "LIST")]
    initial_controllers: Option<String>,
}

impl QuorumFlags {
    /// What the flags ask of this node; `None` if there is neither a flag nor a chosen cluster ID.
    pub(crate) fn founding(
        &self,
        broker: &BrokerConfig,
        has_id: bool,
    ) -> Outcome<Option<Founding>> {
        let voters = self.initial_controllers.as_deref().map(parse_voters).transpose();
        let voters =
            voters.map_err(|why| Failure::line(format!("--initial-controllers: {why}")))?;
        let is_own = |(id, _): &(i32, String)| broker.node_id.is_some_and(|own| own.0 == *id);
        Ok(match voters {
            Some(voters) if voters.iter().any(is_own) => {
                Some(Founding::Initial(voters.into_iter().map(|(_, address)| address).collect()))
            }
            Some(_) => Some(Founding::Join),
            None if self.no_initial_controllers => Some(Founding::Join),
            None if self.standalone => Some(Founding::Standalone),
            None => has_id.then_some(Founding::Majority),
        })
    }
}

/// The ID and the address of each voter, by ID. Directory IDs are not needed, because a member
/// has a random number of its own.
fn parse_voters(list: &str) -> Result<Vec<(i32, String)>, String> {
    let parse = |text: &str| {
        let (id, rest) = text.split_once('@')?;
        let (address, _directory) = rest.rsplit_once(':')?;
        let (host, port) = address.rsplit_once(':')?;
        let is_valid = !host.is_empty()
            && !host.contains(char::is_whitespace)
            && port.parse::<u16>().is_ok_and(|port| port > 0);
        Some((id.parse().ok().filter(|id| is_valid && *id >= 0)?, address.to_owned()))
    };
    let items = list.split(',').map(str::trim).filter(|text| !text.is_empty());
    let voters =
        items.map(|it| parse(it).ok_or_else(|| format!("{it} is not ID@HOST:PORT:DIRECTORY")));
    let mut voters: Vec<(i32, String)> = voters.collect::<Result<_, _>>()?;
    voters.lean_sort();
    match voters.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        Some(pair) => Err(format!("node {} is listed twice", pair[0].0)),
        None if voters.is_empty() => Err("the list is empty".to_owned()),
        None => Ok(voters),
    }
}
