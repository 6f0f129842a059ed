//! DescribeAcls, CreateAcls and DeleteAcls (keys 29 to 31).
//!
//! Without an authorizer they return SECURITY_DISABLED, which MirrorMaker takes to mean that there
//! are no ACLs to copy.

use millrace_engine::{
    acl::{
        Acl, Entry, Filter, Operation, PatternFilter, PatternType, PermissionType, ResourceType,
        check_host,
    },
    meta::{Command, Outcome},
};

use crate::{
    handler::shared::{
        Broker, Context, errors::code_of_refusal, filled, metadata_commands::submit,
    },
    wire::{
        EncodedList, ErrorCode,
        typed::{
            StrBytes,
            create_acls::{AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse},
            delete_acls::{
                DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest,
                DeleteAclsResponse,
            },
            describe_acls::{DescribeAclsRequest, DescribeAclsResponse},
        },
    },
};

/// In a filter, any value.
const ANY: i8 = 1;

/// The pattern type of a filter for all ACLs that apply to a name.
const MATCH: i8 = 2;

type Refused = (ErrorCode, StrBytes);

fn require_authorizer(broker: &Broker) -> Result<(), Refused> {
    match broker.config.security.authorizer {
        Some(_) => Ok(()),
        None => {
            Err((ErrorCode::SecurityDisabled, "No Authorizer is configured on the broker".into()))
        }
    }
}

fn value_of<T>(code: i8, what: &str, of: fn(i8) -> Option<T>) -> Result<T, Refused> {
    of(code).ok_or_else(|| (ErrorCode::InvalidRequest, format!("Invalid {what} {code}.").into()))
}

fn any_or<T>(code: i8, what: &str, of: fn(i8) -> Option<T>) -> Result<Option<T>, Refused> {
    (code != ANY).then(|| value_of(code, what, of)).transpose()
}

pub(in crate::handler) fn acl_of(creation: &AclCreation) -> Result<Acl, Refused> {
    let acl = Acl {
        kind: value_of(creation.resource_type, "resource type", ResourceType::from_code)?,
        pattern: value_of(creation.resource_pattern_type, "pattern type", PatternType::from_code)?,
        name: creation.resource_name.as_str().into(),
        entry: Entry {
            principal: creation.principal.as_str().into(),
            host: creation.host.as_str().into(),
            operation: value_of(creation.operation, "operation", Operation::from_code)?,
            permission: value_of(
                creation.permission_type,
                "permission type",
                PermissionType::from_code,
            )?,
        },
    };
    let checked = acl.check().and_then(|()| check_host(&acl.entry.host));
    checked.map(|()| acl).map_err(|text| (ErrorCode::InvalidRequest, text.into()))
}

fn filter_of(filter: &DeleteAclsFilter) -> Result<Filter, Refused> {
    Ok(Filter {
        kind: any_or(filter.resource_type_filter, "resource type", ResourceType::from_code)?,
        name: filter.resource_name_filter.as_deref().map(str::to_owned),
        pattern: match filter.pattern_type_filter {
            ANY => PatternFilter::Any,
            MATCH => PatternFilter::Match,
            code => PatternFilter::Only(value_of(code, "pattern type", PatternType::from_code)?),
        },
        principal: filter.principal_filter.as_deref().map(str::to_owned),
        host: filter.host_filter.as_deref().map(str::to_owned),
        operation: any_or(filter.operation, "operation", Operation::from_code)?,
        permission: any_or(filter.permission_type, "permission type", PermissionType::from_code)?,
    })
}

/// Submits the valid items as one command. Returns the result for each item, and the outcome.
async fn submit_valid<I, T>(
    broker: &Broker,
    items: &[I],
    parse: fn(&I) -> Result<T, Refused>,
    command: fn(Vec<T>) -> Command,
) -> (Vec<Result<(), Refused>>, Option<Outcome>) {
    if let Err(refused) = require_authorizer(broker) {
        return (vec![Err(refused); items.len()], None);
    }
    let mut valid = Vec::new();
    let results: Vec<_> = items.iter().map(|item| parse(item).map(|it| valid.push(it))).collect();
    match submit(broker, command(valid)).await {
        Ok(outcome) => (results, Some(outcome)),
        Err(refusal) => {
            let refused: Refused = (code_of_refusal(&refusal), refusal.message().into());
            (results.into_iter().map(|it| it.and(Err(refused.clone()))).collect(), None)
        }
    }
}

pub(in crate::handler) async fn create_acls(
    Context { broker, .. }: Context<'_>,
    request: CreateAclsRequest,
) -> CreateAclsResponse {
    let (results, _) = submit_valid(broker, &request.creations, acl_of, Command::CreateAcls).await;
    let results = results.into_iter().map(|result| match result {
        Ok(()) => AclCreationResult::default(),
        Err((error, text)) => {
            filled!(AclCreationResult { error_code: error.code(), error_message: Some(text) })
        }
    });
    filled!(CreateAclsResponse { results: results.collect() })
}

pub(in crate::handler) async fn delete_acls(
    Context { broker, .. }: Context<'_>,
    request: DeleteAclsRequest,
) -> DeleteAclsResponse {
    let (results, outcome) =
        submit_valid(broker, &request.filters, filter_of, Command::DeleteAcls).await;
    let mut matches = match outcome {
        Some(Outcome::AclsDeleted(matches)) => matches.into_iter(),
        _ => Vec::new().into_iter(),
    };
    let results = results.into_iter().map(|result| match result {
        Ok(()) => filled!(DeleteAclsFilterResult {
            error_message: None,
            matching_acls: matches.next().iter().flatten().map(deleted).collect()
        }),
        Err((error, text)) => {
            filled!(DeleteAclsFilterResult { error_code: error.code(), error_message: Some(text) })
        }
    });
    filled!(DeleteAclsResponse { filter_results: results.collect() })
}

fn deleted(acl: &Acl) -> DeleteAclsMatchingAcl {
    filled!(DeleteAclsMatchingAcl {
        error_message: None,
        resource_type: acl.kind.code(),
        resource_name: (&*acl.name).into(),
        pattern_type: acl.pattern.code(),
        principal: (&*acl.entry.principal).into(),
        host: (&*acl.entry.host).into(),
        operation: acl.entry.operation.code(),
        permission_type: acl.entry.permission.code(),
    })
}

pub(in crate::handler) async fn describe_acls(
    Context { broker, version, .. }: Context<'_>,
    request: DescribeAclsRequest,
) -> EncodedList<DescribeAclsResponse> {
    let filter = filled!(DeleteAclsFilter {
        resource_type_filter: request.resource_type_filter,
        resource_name_filter: request.resource_name_filter,
        pattern_type_filter: request.pattern_type_filter,
        principal_filter: request.principal_filter,
        host_filter: request.host_filter,
        operation: request.operation,
        permission_type: request.permission_type,
    });
    let filter = match require_authorizer(broker).and_then(|()| filter_of(&filter)) {
        Ok(filter) => filter,
        Err((error, text)) => {
            let head = filled!(DescribeAclsResponse {
                error_code: error.code(),
                error_message: Some(text)
            });
            return EncodedList::new(head, version);
        }
    };
    let mut response = EncodedList::new(DescribeAclsResponse::default(), version);
    for (kind, pattern, (name, entries)) in broker.image().acls().candidates(&filter) {
        let entries = entries.iter().filter(|entry| filter.matches_entry(entry));
        let count @ 1.. = entries.clone().count() else { continue };
        response.begin_pattern(kind.code(), name, pattern.code(), count);
        for Entry { principal, host, operation, permission } in entries {
            response.add_acl(principal, host, operation.code(), permission.code());
        }
        response.end_entry();
    }
    response
}
