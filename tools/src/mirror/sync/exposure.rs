//! Finds what the source protects, and the target would leave open to everyone.

use std::collections::BTreeSet;

use millrace_engine::acl::{Acl, Filter, PatternType, ResourceType};
use millrace_net::client::{
    admin::{Admin, MirrorSupport},
    error::Result,
};

use super::{
    acls::{applies_to, covers, is_for_clients, list, matching},
    notes,
};
use crate::mirror::dialog::some_of;

/// The ACLs of a source with an authorizer, and of a target that allows what no ACL is about.
#[derive(Debug)]
pub(crate) struct Exposure {
    theirs: BTreeSet<Acl>,
    /// Whether the source denies what no ACL is about.
    denies_by_default: bool,
    /// `None` without an authorizer.
    ours: Option<BTreeSet<Acl>>,
}

impl Exposure {
    /// `allows_everyone` is the target's `allow.everyone.if.no.acl.found`. Returns `None` if
    /// nothing can be exposed.
    pub(crate) fn read(
        (source, target): (&mut Admin, &mut Admin),
        allows_everyone: bool,
    ) -> Result<Option<Self>> {
        let unread =
            |side| format!("cannot read the {side}'s ACLs, which --skip-acls does without");
        // The ACLs of any one name tell whether there is an authorizer.
        let name = (!allows_everyone).then(|| notes::TOPIC.to_owned());
        let ours = match matching(target, &Filter { name, ..Filter::default() }) {
            Ok(Some(_)) if !allows_everyone => return Ok(None),
            Err(error) if !allows_everyone && error.is_authorization_failure() => return Ok(None),
            ours => ours.map_err(|it| it.during(&unread("target")))?,
        };
        let Some(theirs) = list(source).map_err(|it| it.during(&unread("source")))? else {
            return Ok(None);
        };
        // Only Millrace tells. Some other products list no ACLs if they have no authorizer.
        let is_millrace = source.mirror_support()? == MirrorSupport::Ready;
        let told = is_millrace.then(|| source.describe_mirrors());
        let denies_by_default = match told {
            Some(Ok(mirrors)) => !mirrors.allows_everyone_without_acl,
            Some(Err(error)) if error.is_retriable() => return Err(error),
            _ => is_millrace || !theirs.is_empty(),
        };
        Ok(Some(Self { theirs, denies_by_default, ours }))
    }

    /// Why a copy of `topic` must not get records.
    pub(crate) fn of_topic(&self, topic: &str) -> Option<String> {
        self.exposes(topic).then(|| self.explained("this topic would be open to everyone"))
    }

    /// Why `topics` must not move, with the groups and transactional IDs of their clients.
    pub(crate) fn of_move(&self, topics: &[&str]) -> Option<String> {
        let is_covered = |acl: &Acl| self.ours.iter().flatten().any(|it| covers(it, acl));
        let others = self.theirs.iter().filter(|it| is_for_clients(it) && !is_covered(it));
        let others = BTreeSet::from_iter(others.map(|Acl { kind, pattern, name, .. }| {
            let kind = if *kind == ResourceType::Group { "group" } else { "transactional ID" };
            let prefix = if *pattern == PatternType::Prefixed { "prefix " } else { "" };
            format!("{kind} {prefix}{name}")
        }));
        let topics = topics.iter().filter(|it| self.exposes(it)).map(|it| (*it).to_owned());
        let names = Vec::from_iter(topics.chain(others));
        let what = format!("these would be open to everyone: {}", some_of(&names));
        (!names.is_empty()).then(|| self.explained(&what))
    }

    fn exposes(&self, topic: &str) -> bool {
        let has_acl = |acls: &BTreeSet<Acl>| acls.iter().any(|it| applies_to(it, topic));
        (self.denies_by_default || has_acl(&self.theirs))
            && !self.ours.as_ref().is_some_and(has_acl)
    }

    fn explained(&self, what: &str) -> String {
        let (cause, remedy) = match self.ours {
            Some(_) => ("allow.everyone.if.no.acl.found=true", "add a first ACL for each"),
            None => ("no authorizer", "set authorizer.class.name"),
        };
        format!(
            "the source restricts access, but the target has {cause}, so {what}; {remedy} there, \
             or pass --skip-acls"
        )
    }
}
