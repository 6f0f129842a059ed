//! The rules of the APIs for settings.

use millrace_engine::{
    acl::{CLUSTER_NAME, Operation, Resource, ResourceType},
    config::NodeStates,
    meta::AUDIT_TOPIC,
};

use super::{Admitted, Check, Rule, Verdict, adding, message, split};
use crate::{
    handler::{
        api::{
            alter_configs::overrides_of,
            describe_configs::{BROKER, GROUP, TOPIC},
        },
        shared::filled,
    },
    wire::{
        EncodedList, ErrorCode,
        typed::{
            alter_configs::{
                AlterConfigsRequest, AlterConfigsResource, AlterConfigsResourceResponse,
                AlterConfigsResponse,
            },
            describe_configs::{
                DescribeConfigsRequest, DescribeConfigsResponse, DescribeConfigsResult,
            },
            incremental_alter_configs::{
                AlterConfigsResource as IncrementalResource,
                AlterConfigsResourceResponse as IncrementalResult, IncrementalAlterConfigsRequest,
                IncrementalAlterConfigsResponse,
            },
        },
    },
};

const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// The operation of IncrementalAlterConfigs that removes a setting.
const DELETE: i8 = 1;

/// All settings but those of topics and groups belong to the cluster.
fn decide(check: &Check<'_>, resource_type: i8, name: &str) -> Result<(), ErrorCode> {
    match resource_type {
        TOPIC => check.row(name),
        GROUP => check.row_on(ResourceType::Group, name),
        _ => check.row_on(ResourceType::Cluster, CLUSTER_NAME),
    }
}

/// A shorter retention would remove the audit log, which only an operator may turn off.
fn decide_alteration(check: &Check<'_>, resource_type: i8, name: &str) -> Result<(), ErrorCode> {
    if resource_type == TOPIC && name == AUDIT_TOPIC && check.image.is_auditing() {
        check.guard.require(Operation::Alter, Resource::CLUSTER)?;
    }
    decide(check, resource_type, name)
}

/// The lists of [`NodeStates`] remove voters, move leaders and unregister brokers. They need the
/// permission of the APIs that do the same, in place of AlterConfigs.
fn decide_changes(check: &Check<'_>, resource: &IncrementalResource) -> Result<(), ErrorCode> {
    let lists = resource.configs.iter().filter(|it| NodeStates::is_setting(&it.name)).count();
    if resource.resource_type == BROKER && resource.resource_name.is_empty() && lists > 0 {
        check.guard.require(Operation::Alter, Resource::CLUSTER)?;
        if lists == resource.configs.len() {
            return Ok(());
        }
    }
    decide_alteration(check, resource.resource_type, &resource.resource_name)?;
    let configs = resource.configs.iter().filter(|_| resource.resource_type == GROUP);
    let mut sets = configs.filter(|it| it.config_operation != DELETE);
    sets.try_for_each(|it| {
        decide_group_setting(check, &resource.resource_name, &it.name, it.value.as_deref())
    })
}

/// The broker writes dead letters itself, and may create their topic. So the user who names a new
/// one needs the permissions to do the same.
fn decide_group_setting(
    check: &Check<'_>,
    group: &str,
    name: &str,
    value: Option<&str>,
) -> Result<(), ErrorCode> {
    let topic = value.map(str::trim).filter(|it| name == DEAD_LETTER_TOPIC && !it.is_empty());
    let Some(topic) = topic else { return Ok(()) };
    let settings = check.image.share_settings(group);
    if settings.dead_letter_topic.as_deref() == Some(topic) {
        return Ok(());
    }
    check.topic(Operation::Write, topic)?;
    let needs_create = settings.creates_dead_letter_topic
        && check.image.topic(topic).is_none()
        && !check.guard.allows(Operation::Create, Resource::CLUSTER);
    if needs_create { check.topic(Operation::Create, topic) } else { Ok(()) }
}

/// A replacement changes only those lists of [`NodeStates`] that it names.
fn decide_replacement(check: &Check<'_>, resource: &AlterConfigsResource) -> Result<(), ErrorCode> {
    decide_alteration(check, resource.resource_type, &resource.resource_name)?;
    for it in resource.configs.iter().filter(|_| resource.resource_type == GROUP) {
        decide_group_setting(check, &resource.resource_name, &it.name, it.value.as_deref())?;
    }
    let before = &check.image.config().dynamic().all;
    let changes_lists = resource.resource_type == BROKER
        && resource.resource_name.is_empty()
        && NodeStates::differ(before, &NodeStates::carry_over(before, overrides_of(resource)));
    if changes_lists { check.guard.require(Operation::Alter, Resource::CLUSTER) } else { Ok(()) }
}

impl Rule<EncodedList<DescribeConfigsResponse>> for DescribeConfigsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<EncodedList<DescribeConfigsResponse>> {
        let denied = split(
            &mut self.resources,
            |it| decide(check, it.resource_type, &it.resource_name),
            |it, error| {
                filled!(DescribeConfigsResult {
                    resource_type: it.resource_type,
                    resource_name: it.resource_name.clone(),
                    error_code: error,
                    error_message: Some(message())
                })
            },
        );
        Ok(Admitted::then(move |_, results: &mut EncodedList<_>| {
            denied.iter().for_each(|result| results.push(result, result.error_code));
        }))
    }
}

impl Rule<AlterConfigsResponse> for AlterConfigsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<AlterConfigsResponse> {
        let denied = split(
            &mut self.resources,
            |it| decide_replacement(check, it),
            |it, error| {
                filled!(AlterConfigsResourceResponse {
                    resource_type: it.resource_type,
                    resource_name: it.resource_name.clone(),
                    error_code: error,
                    error_message: Some(message())
                })
            },
        );
        Ok(adding(denied, |response| &mut response.responses))
    }
}

impl Rule<IncrementalAlterConfigsResponse> for IncrementalAlterConfigsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<IncrementalAlterConfigsResponse> {
        let denied = split(
            &mut self.resources,
            |it| decide_changes(check, it),
            |it, error| {
                filled!(IncrementalResult {
                    resource_type: it.resource_type,
                    resource_name: it.resource_name.clone(),
                    error_code: error,
                    error_message: Some(message())
                })
            },
        );
        Ok(adding(denied, |response| &mut response.responses))
    }
}
