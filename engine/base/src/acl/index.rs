//! All ACLs of a cluster, indexed by resource, and those that allow also by principal. A look-up is
//! logarithmic and allocates nothing.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    binding::{
        Acl, Entry, Operation, PatternType, PermissionType, Resource, ResourceType, WILDCARD,
    },
    filter::{Filter, PatternFilter},
};
use crate::sorted::Sorted;

/// The sorted entries of each name. No list is empty.
type Table = Sorted<Arc<str>, Arc<Vec<Entry>>>;

/// A name or prefix, and its sorted entries.
pub(super) type Row<'a> = (&'a Arc<str>, &'a [Entry]);

/// An ACL that allows, ordered by its principal, resource type and operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Grant((Arc<str>, ResourceType, Operation), Acl);

impl Grant {
    fn of(acl: &Acl) -> Option<Self> {
        let Entry { principal, operation, permission, .. } = &acl.entry;
        let grant = || Self((principal.clone(), acl.kind, *operation), acl.clone());
        (*permission == PermissionType::Allow).then(grant)
    }

    fn key(&self) -> (&str, ResourceType, Operation) {
        let (principal, kind, operation) = &self.0;
        (principal, *kind, *operation)
    }
}

/// A set of ACLs. A clone shares nearly all of its memory.
#[derive(Clone, Debug, Default)]
pub struct Acls {
    tables: BTreeMap<(ResourceType, PatternType), Table>,
    grants: Sorted<Grant, ()>,
    count: usize,
    text_bytes: usize,
}

impl Acls {
    /// The number of ACLs.
    #[must_use]
    pub fn count(&self) -> usize {
        self.count
    }

    /// The bytes of all resource names, principals and hosts.
    pub fn text_bytes(&self) -> usize {
        self.text_bytes
    }

    pub fn contains(&self, acl: &Acl) -> bool {
        self.position(acl).is_ok()
    }

    /// Adds an ACL, and returns whether it is new.
    pub fn insert(&mut self, acl: &Acl) -> bool {
        let Err(at) = self.position(acl) else { return false };
        self.change(acl, |entries| entries.insert(at, acl.entry.clone()));
        Grant::of(acl).into_iter().for_each(|grant| self.grants.insert(grant, ()));
        self.count += 1;
        self.text_bytes += acl.text_bytes();
        true
    }

    /// Removes an ACL, and returns whether it was there.
    pub fn remove(&mut self, acl: &Acl) -> bool {
        let Ok(at) = self.position(acl) else { return false };
        self.change(acl, |entries| drop(entries.remove(at)));
        if let Some(grant) = Grant::of(acl) {
            self.grants.remove(&grant);
        }
        self.count -= 1;
        self.text_bytes -= acl.text_bytes();
        true
    }

    fn position(&self, acl: &Acl) -> Result<usize, usize> {
        let row = self.row(acl.kind.named(&acl.name), acl.pattern);
        row.map_or(Err(0), |(_, entries)| entries.binary_search(&acl.entry))
    }

    fn change(&mut self, acl: &Acl, change: impl FnOnce(&mut Vec<Entry>)) {
        let table = self.tables.entry((acl.kind, acl.pattern)).or_default();
        let mut entries = table.get(&acl.name).cloned().unwrap_or_default();
        // Without the table's reference, a list is copied only for the first of many changes.
        table.remove(&acl.name);
        change(Arc::make_mut(&mut entries));
        if !entries.is_empty() {
            table.insert(acl.name.clone(), entries);
        }
    }

    /// The ACLs that `filter` selects. Those of one pattern are adjacent.
    pub fn matching<'a>(&'a self, filter: &'a Filter) -> impl Iterator<Item = Acl> + 'a {
        self.candidates(filter).flat_map(move |(kind, pattern, (name, entries))| {
            let entries = entries.iter().filter(|entry| filter.matches_entry(entry)).cloned();
            entries.map(move |entry| Acl { kind, pattern, name: name.clone(), entry })
        })
    }

    /// The number of ACLs that [`Acls::matching`] compares with `filter`.
    #[must_use]
    pub fn comparisons(&self, filter: &Filter) -> usize {
        self.candidates(filter).map(|(.., (_, entries))| entries.len()).sum()
    }

    /// The resource patterns that `filter` selects, each with all its entries.
    pub fn candidates<'a>(
        &'a self,
        filter: &'a Filter,
    ) -> impl Iterator<Item = (ResourceType, PatternType, Row<'a>)> + 'a {
        let types = self.tables.keys().filter(|it| filter.matches_types(it.0, it.1));
        types.flat_map(move |&(kind, pattern)| {
            let resource = filter.name.as_deref().map(|name| kind.named(name));
            let rows: Box<dyn Iterator<Item = Row<'a>>> = match (resource, filter.pattern, pattern)
            {
                (None, ..) => Box::new(self.rows(kind, pattern)),
                (Some(it), PatternFilter::Match, PatternType::Literal) => {
                    Box::new(self.literals(it))
                }
                (Some(it), PatternFilter::Match, _) => Box::new(self.prefixes(it)),
                (Some(it), ..) => Box::new(self.row(it, pattern).into_iter()),
            };
            rows.map(move |row| (kind, pattern, row))
        })
    }

    /// The ACLs that allow exactly this principal and operation on resources of this type.
    pub(super) fn grants<'a>(
        &'a self,
        key: (&'a str, ResourceType, Operation),
    ) -> impl Iterator<Item = &'a Acl> {
        let rest = self.grants.iter_after(move |grant| grant.key() < key);
        rest.take_while(move |(grant, ())| grant.key() == key).map(|(grant, ())| &grant.1)
    }

    /// All rows of these types.
    fn rows(&self, kind: ResourceType, pattern: PatternType) -> impl Iterator<Item = Row<'_>> {
        let rows = self.tables.get(&(kind, pattern)).into_iter().flat_map(Sorted::iter);
        rows.map(|(name, entries)| (name, &entries[..]))
    }

    fn row(&self, resource: Resource<'_>, pattern: PatternType) -> Option<Row<'_>> {
        let (name, entries) = self.tables.get(&(resource.kind, pattern))?.floor(resource.name)?;
        (**name == *resource.name).then_some((name, &entries[..]))
    }

    /// The literal rows that apply to `resource`: its own and the wildcard's.
    pub(super) fn literals<'a>(&'a self, resource: Resource<'a>) -> impl Iterator<Item = Row<'a>> {
        let wildcard = (resource.name != WILDCARD).then_some(resource.kind.named(WILDCARD));
        wildcard.into_iter().chain([resource]).filter_map(|it| self.row(it, PatternType::Literal))
    }

    /// The prefixed rows that apply to `resource`, the longest first.
    pub(super) fn prefixes<'a>(&'a self, resource: Resource<'a>) -> impl Iterator<Item = Row<'a>> {
        let table = self.tables.get(&(resource.kind, PatternType::Prefixed));
        let mut rest = resource.name;
        std::iter::from_fn(move || {
            while !rest.is_empty() {
                // Any further prefix of `rest` is also a prefix of the nearest name below it.
                let (name, entries) = table?.floor(rest)?;
                let common = name.bytes().zip(rest.bytes()).take_while(|(a, b)| a == b).count();
                let is_prefix = common == name.len();
                rest = &rest[..rest.floor_char_boundary(common.saturating_sub(is_prefix.into()))];
                if is_prefix {
                    return Some((name, &entries[..]));
                }
            }
            None
        })
    }
}
