//! The rules of the APIs for settings.

use millrace_engine::acl::{CLUSTER_NAME, ResourceType};

use super::{Check, Rule, Verdict, adding, message, split};
use crate::{
    handler::{
        api::describe_configs::{GROUP, TOPIC},
        shared::filled,
    },
    wire::{
        ErrorCode,
        typed::{
            alter_configs::{
                AlterConfigsRequest, AlterConfigsResourceResponse, AlterConfigsResponse,
            },
            describe_configs::{
                DescribeConfigsRequest, DescribeConfigsResponse, DescribeConfigsResult,
            },
            incremental_alter_configs::{
                AlterConfigsResourceResponse as IncrementalResult, IncrementalAlterConfigsRequest,
                IncrementalAlterConfigsResponse,
            },
        },
    },
};

/// All settings but those of topics and groups belong to the cluster.
fn decide(check: &Check<'_>, resource_type: i8, name: &str) -> Result<(), ErrorCode> {
    match resource_type {
        TOPIC => check.row(name),
        GROUP => check.row_on(ResourceType::Group, name),
        _ => check.row_on(ResourceType::Cluster, CLUSTER_NAME),
    }
}

impl Rule<DescribeConfigsResponse> for DescribeConfigsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<DescribeConfigsResponse> {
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
        Ok(adding(denied, |response| &mut response.results))
    }
}

impl Rule<AlterConfigsResponse> for AlterConfigsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<AlterConfigsResponse> {
        let denied = split(
            &mut self.resources,
            |it| decide(check, it.resource_type, &it.resource_name),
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
            |it| decide(check, it.resource_type, &it.resource_name),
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
