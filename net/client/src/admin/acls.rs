//! Listing, creating and deleting ACLs (KIP-140, KIP-290).

use millrace_base::{
    acl::{
        Acl, Entry, Filter, Operation, PatternFilter, PatternType, PermissionType, ResourceType,
    },
    types::lean::LeanSort,
};

use super::{Admin, checked, missing};
use crate::{
    error::{ClientError, Kind, Result},
    wire::typed::{
        create_acls::{AclCreation, CreateAclsRequest},
        delete_acls::{DeleteAclsFilter, DeleteAclsRequest},
        describe_acls::DescribeAclsRequest,
    },
};

/// In a filter, the code that matches every value, and that of [`PatternFilter::Match`].
const ANY: i8 = 1;
const MATCH: i8 = 2;

impl Admin {
    /// Lists the ACLs that `filter` selects, in order.
    ///
    /// # Errors
    /// If no broker responds, it has no authorizer, or the caller may not describe the cluster.
    pub fn describe_acls(&mut self, filter: &Filter) -> Result<Vec<Acl>> {
        let (filter, mut request) = (encode_filter(filter), DescribeAclsRequest::default());
        request.resource_type_filter = filter.resource_type_filter;
        request.resource_name_filter = filter.resource_name_filter;
        request.pattern_type_filter = filter.pattern_type_filter;
        request.principal_filter = filter.principal_filter;
        request.host_filter = filter.host_filter;
        request.operation = filter.operation;
        request.permission_type = filter.permission_type;
        self.call(|links, deadline| {
            let response = links.call_any(&request, deadline)?;
            checked(response.error_code, response.error_message.as_deref())?;
            let mut acls = Vec::new();
            for of in &response.resources {
                for it in &of.acls {
                    let codes =
                        [of.resource_type, of.pattern_type, it.operation, it.permission_type];
                    acls.push(decode(codes, [&of.resource_name, &it.principal, &it.host])?);
                }
            }
            acls.lean_sort();
            Ok(acls)
        })
    }

    /// Creates ACLs. One that already exists is not an error.
    ///
    /// # Errors
    /// That of the first ACL that was rejected. The others may have been created.
    pub fn create_acls(&mut self, acls: &[Acl]) -> Result<()> {
        let mut request = CreateAclsRequest::default();
        request.creations = acls.iter().map(encode).collect();
        self.call(|links, deadline| {
            let results = links.call_any(&request, deadline)?.results;
            results
                .iter()
                .try_for_each(|it| checked(it.error_code, it.error_message.as_deref()))?;
            if results.len() == acls.len() { Ok(()) } else { Err(missing("an ACL")) }
        })
    }

    /// Deletes the ACLs that any of `filters` selects, and returns them.
    ///
    /// # Errors
    /// That of the first filter that was rejected. The others may have been applied.
    pub fn delete_acls(&mut self, filters: &[Filter]) -> Result<Vec<Acl>> {
        let mut request = DeleteAclsRequest::default();
        request.filters = filters.iter().map(encode_filter).collect();
        self.call(|links, deadline| {
            let results = links.call_any(&request, deadline)?.filter_results;
            let mut deleted = Vec::new();
            for result in &results {
                checked(result.error_code, result.error_message.as_deref())?;
                for it in &result.matching_acls {
                    checked(it.error_code, it.error_message.as_deref())?;
                    let codes =
                        [it.resource_type, it.pattern_type, it.operation, it.permission_type];
                    deleted.push(decode(codes, [&it.resource_name, &it.principal, &it.host])?);
                }
            }
            if results.len() == filters.len() { Ok(deleted) } else { Err(missing("a filter")) }
        })
    }
}

fn encode(acl: &Acl) -> AclCreation {
    let mut creation = AclCreation::default();
    creation.resource_type = acl.kind.code();
    creation.resource_name = (*acl.name).into();
    creation.resource_pattern_type = acl.pattern.code();
    creation.principal = (*acl.entry.principal).into();
    creation.host = (*acl.entry.host).into();
    creation.operation = acl.entry.operation.code();
    creation.permission_type = acl.entry.permission.code();
    creation
}

fn encode_filter(filter: &Filter) -> DeleteAclsFilter {
    let mut encoded = DeleteAclsFilter::default();
    encoded.resource_type_filter = filter.kind.map_or(ANY, ResourceType::code);
    encoded.resource_name_filter = filter.name.as_deref().map(Into::into);
    encoded.pattern_type_filter = match filter.pattern {
        PatternFilter::Any => ANY,
        PatternFilter::Match => MATCH,
        PatternFilter::Only(pattern) => pattern.code(),
    };
    encoded.principal_filter = filter.principal.as_deref().map(Into::into);
    encoded.host_filter = filter.host.as_deref().map(Into::into);
    encoded.operation = filter.operation.map_or(ANY, Operation::code);
    encoded.permission_type = filter.permission.map_or(ANY, PermissionType::code);
    encoded
}

fn decode(
    [kind, pattern, operation, permission]: [i8; 4],
    [name, principal, host]: [&str; 3],
) -> Result<Acl> {
    let unknown = || ClientError::new(Kind::Protocol, "an ACL has an unknown type or operation");
    Ok(Acl {
        kind: ResourceType::from_code(kind).ok_or_else(unknown)?,
        pattern: PatternType::from_code(pattern).ok_or_else(unknown)?,
        name: name.into(),
        entry: Entry {
            principal: principal.into(),
            host: host.into(),
            operation: Operation::from_code(operation).ok_or_else(unknown)?,
            permission: PermissionType::from_code(permission).ok_or_else(unknown)?,
        },
    })
}
