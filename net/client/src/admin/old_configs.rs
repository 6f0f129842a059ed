//! DescribeConfigs v0, the only version of Kafka 0.11 and 1.0. Kafka 4 has removed its schema.

use std::time::Instant;

use crate::{
    error::Result,
    link::Link,
    wire::{
        ApiKey, Cursor, Decode, DecodeError, Message, Request, Sink,
        typed::{
            StrBytes,
            describe_configs::{
                DescribeConfigsRequest, DescribeConfigsResourceResult, DescribeConfigsResponse,
                DescribeConfigsResult,
            },
        },
    },
};

/// The sources that later versions give for a topic's own setting and for a default.
const OF_TOPIC: i8 = 1;
const DEFAULT: i8 = 5;

/// Describes the settings of topics, with version 0 if the broker has no other.
pub(super) fn describe(
    link: &mut Link,
    request: &DescribeConfigsRequest,
    deadline: Instant,
) -> Result<DescribeConfigsResponse> {
    if link.versions().pick(ApiKey::DescribeConfigs, i16::MAX).is_ok() {
        return link.call(request, deadline);
    }
    link.call(&OldRequest(request), deadline).map(|response: OldResponse| response.0)
}

struct OldRequest<'a>(&'a DescribeConfigsRequest);

struct OldResponse(DescribeConfigsResponse);

impl Message for OldRequest<'_> {
    const API: ApiKey = ApiKey::DescribeConfigs;

    fn write<S: Sink>(&self, out: &mut S, _: i16) {
        out.length(Some(self.0.resources.len()));
        for resource in &self.0.resources {
            out.i8(resource.resource_type);
            out.string(resource.resource_name.as_str());
            out.length(resource.configuration_keys.as_ref().map(Vec::len));
            resource.configuration_keys.iter().flatten().for_each(|it| out.string(it.as_str()));
        }
    }
}

impl Request for OldRequest<'_> {
    type Response<'r> = OldResponse;

    const PRIVATE_VERSION: Option<i16> = Some(0);
}

impl Message for OldResponse {
    const API: ApiKey = ApiKey::DescribeConfigs;

    fn write<S: Sink>(&self, _: &mut S, _: i16) {
        unreachable!("a client writes no responses");
    }
}

impl<'a> Decode<'a> for OldResponse {
    fn read(mut cursor: Cursor<'a>, _: i16) -> std::result::Result<Self, DecodeError> {
        let mut response = DescribeConfigsResponse::default();
        response.throttle_time_ms = cursor.i32()?;
        for _ in 0..cursor.array_length(11)? {
            let mut result = DescribeConfigsResult::default();
            result.error_code = cursor.i16()?;
            result.error_message = cursor.nullable_string()?.as_deref().map(StrBytes::from);
            result.resource_type = cursor.i8()?;
            result.resource_name = StrBytes::from(&*cursor.string()?);
            for _ in 0..cursor.array_length(7)? {
                let mut entry = DescribeConfigsResourceResult::default();
                entry.name = StrBytes::from(&*cursor.string()?);
                entry.value = cursor.nullable_string()?.as_deref().map(StrBytes::from);
                entry.read_only = cursor.bool()?;
                entry.config_source = if cursor.bool()? { DEFAULT } else { OF_TOPIC };
                entry.is_sensitive = cursor.bool()?;
                result.configs.push(entry);
            }
            response.results.push(result);
        }
        cursor.finish().map(|()| Self(response))
    }
}
