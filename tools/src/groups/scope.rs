//! Which groups.

use clap::Args;
use millrace_net::client::admin::Admin;

use super::kind::KindChoice;
use crate::failure::Outcome;

/// Which groups; one of the two has to be given.
#[derive(Clone, Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Scope {
    /// Group ID; may be repeated
    #[arg(long, value_name = "ID")]
    group: Vec<String>,
    /// All consumer groups, or all of --share or --streams
    #[arg(long)]
    all_groups: bool,
}

impl Scope {
    /// The id, where just one is given.
    pub fn only(&self) -> Option<&str> {
        match self.group.as_slice() {
            [group] => Some(group),
            _ => None,
        }
    }

    /// Whether `--group` names this group, or is not given.
    pub fn includes(&self, id: &str) -> bool {
        self.group.is_empty() || self.group.iter().any(|it| it == id)
    }

    /// Their ids.
    pub fn ids(&self, admin: &mut Admin, kind: KindChoice) -> Outcome<Vec<String>> {
        if !self.all_groups {
            return Ok(self.group.clone());
        }
        let groups = admin.list_groups()?.into_iter().filter(|it| kind.lists(it));
        Ok(groups.map(|group| group.group_id).collect())
    }
}
