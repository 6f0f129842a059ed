//! Which groups.

use clap::Args;
use millrace_net::client::admin::Admin;

use super::kind::KindChoice;
use crate::{
    failure::{Failure, Outcome},
    gaps::Gaps,
};

/// Which groups; one of the two has to be given.
#[derive(Clone, Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Scope {
    /// Group ID; may be repeated
    #[arg(long, value_name = "ID")]
    group: Vec<String>,
    /// All consumer groups, or all of --share or --streams
    #[arg(long)]
    all_groups: bool,
}

impl Scope {
    /// The id, where just one is given.
    pub(crate) fn only(&self) -> Option<&str> {
        match self.group.as_slice() {
            [group] => Some(group),
            _ => None,
        }
    }

    /// Whether `--group` names this group, or is not given.
    pub(crate) fn includes(&self, id: &str) -> bool {
        self.group.is_empty() || self.names(id)
    }

    /// Whether `--group` names this group.
    pub(crate) fn names(&self, id: &str) -> bool {
        self.group.iter().any(|it| it == id)
    }

    /// Their IDs, for a change. It fails if some groups cannot be listed.
    pub(crate) fn ids(&self, admin: &mut Admin, kind: KindChoice) -> Outcome<Vec<String>> {
        let mut gaps = Gaps::default();
        let ids = self.available_ids(admin, kind, &mut gaps)?;
        gaps.fail(Ok(()))
            .map_err(|it| Failure::line(format!("cannot list {it}; nothing was changed")))?;
        Ok(ids)
    }

    /// Their IDs, as far as they can be listed.
    pub(crate) fn available_ids(
        &self,
        admin: &mut Admin,
        kind: KindChoice,
        gaps: &mut Gaps,
    ) -> Outcome<Vec<String>> {
        if !self.all_groups {
            return Ok(self.group.clone());
        }
        let groups = gaps.listed("groups", admin.list_available_groups()?).into_iter();
        Ok(groups.filter(|it| kind.lists(it)).map(|group| group.group_id).collect())
    }
}
