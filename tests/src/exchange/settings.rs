//! Settings of topics, and quotas of clients.

use millrace_net::wire::{
    ApiKey, ErrorCode,
    typed::{
        alter_client_quotas::{AlterClientQuotasRequest, OpData, request},
        alter_configs::{self, AlterConfigsRequest},
        describe_client_quotas::{ComponentData, DescribeClientQuotasRequest},
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
        incremental_alter_configs::{self, IncrementalAlterConfigsRequest},
        list_config_resources::ListConfigResourcesRequest,
    },
};

use super::{Exchange, Stage, filled, read, whole_or_parts};

/// A topic whose settings change.
pub(super) const ALTERED: &str = "altered";

/// A client that never comes, so that its quotas hold back nobody.
const GUEST: &str = "guest";

/// Kafka's number of topics among the resources with settings.
const TOPIC: i8 = 2;

pub(super) const EXCHANGES: &[Exchange] = &[
    Exchange {
        key: ApiKey::DescribeConfigs,
        request: describe_configs,
        codes: |answer, version| {
            read::<DescribeConfigsRequest>(answer, version, |answer| {
                // Each of its settings says that all is well.
                let results = answer.results.iter().flat_map(|result| {
                    whole_or_parts(result.error_code, result.configs.iter().map(|_| 0))
                });
                results.collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::AlterConfigs,
        request: replace,
        codes: |answer, version| {
            read::<AlterConfigsRequest>(answer, version, |answer| {
                answer.responses.iter().map(|resource| resource.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::IncrementalAlterConfigs,
        request: change,
        codes: |answer, version| {
            read::<IncrementalAlterConfigsRequest>(answer, version, |answer| {
                answer.responses.iter().map(|resource| resource.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::ListConfigResources,
        request: |stage, version| stage.frame(version, &ListConfigResourcesRequest::default()),
        codes: |answer, version| {
            read::<ListConfigResourcesRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DescribeClientQuotas,
        request: describe_client_quotas,
        codes: |answer, version| {
            read::<DescribeClientQuotasRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::AlterClientQuotas,
        request: alter_client_quotas,
        codes: |answer, version| {
            read::<AlterClientQuotasRequest>(answer, version, |answer| {
                answer.entries.iter().map(|entry| entry.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
];

fn describe_configs(stage: &mut Stage, version: i16) -> Vec<u8> {
    let resource = filled!(DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: ALTERED.into(),
        configuration_keys: None,
    });
    let request =
        filled!(DescribeConfigsRequest { resources: vec![resource], include_synonyms: true });
    stage.frame(version, &request)
}

fn replace(stage: &mut Stage, version: i16) -> Vec<u8> {
    let config = filled!(alter_configs::AlterableConfig {
        name: "retention.ms".into(),
        value: Some("1000".into()),
    });
    let resource = filled!(alter_configs::AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: ALTERED.into(),
        configs: vec![config],
    });
    stage.frame(version, &filled!(AlterConfigsRequest { resources: vec![resource] }))
}

fn change(stage: &mut Stage, version: i16) -> Vec<u8> {
    let config = filled!(incremental_alter_configs::AlterableConfig {
        name: "retention.ms".into(),
        value: Some("2000".into()),
    });
    let resource = filled!(incremental_alter_configs::AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: ALTERED.into(),
        configs: vec![config],
    });
    stage.frame(version, &filled!(IncrementalAlterConfigsRequest { resources: vec![resource] }))
}

fn describe_client_quotas(stage: &mut Stage, version: i16) -> Vec<u8> {
    let component = filled!(ComponentData {
        entity_type: "client-id".into(),
        match_type: 0,
        match_: Some(GUEST.into()),
    });
    let request = filled!(DescribeClientQuotasRequest { components: vec![component] });
    stage.frame(version, &request)
}

fn alter_client_quotas(stage: &mut Stage, version: i16) -> Vec<u8> {
    let part = filled!(request::EntityData {
        entity_type: "client-id".into(),
        entity_name: Some(GUEST.into()),
    });
    let change = filled!(OpData { key: "consumer_byte_rate".into(), value: 1024.0 });
    let entry = filled!(request::EntryData { entity: vec![part], ops: vec![change] });
    stage.frame(version, &filled!(AlterClientQuotasRequest { entries: vec![entry] }))
}
