//! Which ACLs a client wants to list or delete.

use super::binding::{Entry, Operation, PatternType, PermissionType, ResourceType};

/// How a [`Filter`] treats its resource name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PatternFilter {
    /// ACLs with exactly that name, literal or prefixed.
    #[default]
    Any,
    /// ACLs that apply to a resource of that name, including prefixes and the wildcard.
    Match,
    /// ACLs with exactly that name and this pattern type.
    Only(PatternType),
}

/// Selects ACLs. `None` matches every value, and `*` only itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// The resource type.
    pub kind: Option<ResourceType>,
    /// The resource name.
    pub name: Option<String>,
    /// How the name is compared.
    pub pattern: PatternFilter,
    /// The principal.
    pub principal: Option<String>,
    /// The host.
    pub host: Option<String>,
    /// The operation.
    pub operation: Option<Operation>,
    /// The permission type.
    pub permission: Option<PermissionType>,
}

impl Filter {
    pub(super) fn matches_types(&self, kind: ResourceType, pattern: PatternType) -> bool {
        self.kind.is_none_or(|wanted| wanted == kind)
            && !matches!(self.pattern, PatternFilter::Only(wanted) if wanted != pattern)
    }

    /// Whether an ACL of a selected resource pattern is selected.
    pub fn matches_entry(&self, entry: &Entry) -> bool {
        self.principal.as_deref().is_none_or(|wanted| wanted == &*entry.principal)
            && self.host.as_deref().is_none_or(|wanted| wanted == &*entry.host)
            && self.operation.is_none_or(|wanted| wanted == entry.operation)
            && self.permission.is_none_or(|wanted| wanted == entry.permission)
    }

    pub fn text_bytes(&self) -> usize {
        [&self.name, &self.principal, &self.host].into_iter().flatten().map(String::len).sum()
    }
}
