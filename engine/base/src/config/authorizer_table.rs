//! The names and definitions of the authorizer's settings.

use super::definition::{Definition, Rule, Usage};

pub(super) const AUTHORIZER: &str = "authorizer.class.name";
pub(super) const SUPER_USERS: &str = "super.users";
pub(super) const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

/// The authorizer's own settings. As in Kafka, DescribeConfigs has no definition for them.
pub(super) static AUTHORIZER_DEFINITIONS: [Definition; 2] =
    [of_authorizer(ALLOW_EVERYONE, Rule::Boolean), of_authorizer(SUPER_USERS, Rule::Text)];

const fn of_authorizer(name: &'static str, rule: Rule) -> Definition {
    Definition { name, rule, default: None, synonyms: &[], usage: Usage::Honoured, doc: "" }
}
