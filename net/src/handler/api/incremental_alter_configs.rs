//! IncrementalAlterConfigs (key 44), and the code that it shares with AlterConfigs.

use millrace_engine::{
    config::{Change, Operation},
    meta::{Command, ConfigResource},
};

use super::{
    broker_loggers,
    describe_configs::{
        BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, Refused, TOPIC, host_of, invalid, shortened,
    },
};
use crate::{
    handler::shared::{
        Broker, Context,
        duplicates::repeated,
        errors::code_of_refusal,
        filled,
        metadata_commands::{change_each, submit},
        quota_charge::QuotaCharge,
    },
    wire::{
        ErrorCode,
        typed::{
            StrBytes,
            incremental_alter_configs::{
                AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig,
                IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
            },
        },
    },
};

/// KIP-339's number of the one operation that needs no value.
const DELETE: i8 = 1;

/// The answers to resources that were altered: each of Kafka's two requests has a type of its own
/// for them, with the same fields.
macro_rules! answers {
    ($kind:ident, $altered:expr) => {{
        let answers = $altered.map(|altered| {
            filled!($kind {
                error_code: altered.error.code(),
                error_message: altered.message,
                resource_type: altered.resource_type,
                resource_name: altered.resource_name,
            })
        });
        answers.collect()
    }};
}
pub(in crate::handler) use answers;

pub(in crate::handler) async fn incremental_alter_configs(
    Context { broker, quota, .. }: Context<'_>,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let key = |it: &AlterConfigsResource| (it.resource_type, it.resource_name.clone());
    let alter = async |it: &_| alter(broker, it, request.validate_only).await;
    let altered = alter_each(broker, quota, &request.resources, key, alter).await;
    filled!(IncrementalAlterConfigsResponse {
        responses: answers!(AlterConfigsResourceResponse, altered)
    })
}

/// What has become of one resource, for the answer.
pub(in crate::handler) struct Altered {
    pub(in crate::handler) resource_type: i8,
    pub(in crate::handler) resource_name: StrBytes,
    pub(in crate::handler) error: ErrorCode,
    pub(in crate::handler) message: Option<StrBytes>,
}

/// Calls `alter` for each of `resources`, which `key` names by type and name, and
/// refuses those that are named more than once. Returns the outcomes in order.
pub(in crate::handler) async fn alter_each<R>(
    broker: &Broker,
    quota: &QuotaCharge,
    resources: &[R],
    key: impl Fn(&R) -> (i8, StrBytes),
    alter: impl AsyncFn(&R) -> Result<(), Refused>,
) -> impl Iterator<Item = Altered> {
    let keys: Vec<_> = resources.iter().map(key).collect();
    let twice = repeated(keys.iter().map(|(kind, name)| (*kind, &**name)));
    let alter = &alter;
    let alter_once = |(resource, (kind, name)): (_, &(i8, StrBytes))| {
        let is_repeated = twice.contains(&(*kind, &**name));
        async move {
            match is_repeated {
                true => Err(invalid("Each resource must appear at most once.")),
                false => alter(resource).await,
            }
        }
    };
    let outcomes = change_each(broker, quota, resources.iter().zip(&keys), alter_once).await;
    keys.into_iter().zip(outcomes).map(|((resource_type, resource_name), outcome)| {
        let (error, message) = match outcome {
            Ok(()) => (ErrorCode::None, None),
            Err((error, text)) => (error, Some(shortened(&text))),
        };
        Altered { resource_type, resource_name, error, message }
    })
}

/// What is to be altered, or the refusals of Kafka's `ConfigAdminManager`, in its order and words.
/// `configs` are the settings named, and whether each lacks a value that it needs.
pub(in crate::handler) fn resource_of<'a>(
    broker: &Broker,
    resource_type: i8,
    name: &str,
    configs: impl Iterator<Item = (&'a str, bool)> + Clone,
) -> Result<ConfigResource, Refused> {
    check_entries(configs)?;
    match resource_type {
        TOPIC if name.is_empty() => Err(invalid("Default topic resources are not allowed.")),
        TOPIC => Ok(ConfigResource::Topic(name.to_owned())),
        BROKER if name.is_empty() => Ok(ConfigResource::Broker(None)),
        BROKER => host_of(broker, name).map(|host| ConfigResource::Broker(Some(host))),
        GROUP => Ok(ConfigResource::Group(name.to_owned())),
        other => Err(invalid(&format!("Unknown resource type {other}"))),
    }
}

/// Refuses a setting that is named twice or lacks its value.
pub(in crate::handler) fn check_entries<'a>(
    configs: impl Iterator<Item = (&'a str, bool)> + Clone,
) -> Result<(), Refused> {
    if !repeated(configs.clone().map(|(setting, _)| setting)).is_empty() {
        return Err(invalid("Error due to duplicate config keys"));
    }
    let without = configs.filter(|(_, lacks_value)| *lacks_value).map(|(setting, _)| setting);
    let without: Vec<_> = without.collect();
    if !without.is_empty() {
        return Err(invalid(&format!("Null value not supported for : {}", without.join(", "))));
    }
    Ok(())
}

/// Changes the client metrics subscription `name`.
pub(in crate::handler) async fn alter_subscription(
    broker: &Broker,
    name: &str,
    changes: Vec<Change>,
    validate_only: bool,
) -> Result<(), Refused> {
    let name = name.to_owned();
    submit_change(broker, Command::AlterSubscription { name, changes, validate_only }).await
}

async fn alter(
    broker: &Broker,
    resource: &AlterConfigsResource,
    validate_only: bool,
) -> Result<(), Refused> {
    let name = &*resource.resource_name;
    let changes = || resource.configs.iter().map(change_of).collect::<Result<Vec<_>, _>>();
    let configs = resource.configs.iter();
    let configs =
        configs.map(|it| (&*it.name, it.value.is_none() && it.config_operation != DELETE));
    if resource.resource_type == CLIENT_METRICS {
        check_entries(configs)?;
        return alter_subscription(broker, name, changes()?, validate_only).await;
    }
    if resource.resource_type == BROKER_LOGGER {
        // Neither kept nor told to other nodes, as in Kafka.
        resource_of(broker, BROKER, name, configs)?;
        host_of(broker, name)?;
        return broker_loggers::alter(&changes()?, validate_only);
    }
    let resource = resource_of(broker, resource.resource_type, name, configs)?;
    submit_change(broker, Command::AlterConfig { resource, changes: changes()?, validate_only })
        .await
}

/// Submits a change of settings, which has no outcome but that it was made.
pub(in crate::handler) async fn submit_change(
    broker: &Broker,
    command: Command,
) -> Result<(), Refused> {
    let made = submit(broker, command).await;
    made.map(drop).map_err(|refusal| (code_of_refusal(&refusal), refusal.to_string()))
}

/// The change that an entry asks for; one without a value has been refused.
fn change_of(config: &AlterableConfig) -> Result<Change, Refused> {
    let value = || config.value.as_deref().unwrap_or_default().to_owned();
    let operation = match config.config_operation {
        0 => Operation::Set(value()),
        DELETE => Operation::Delete,
        2 => Operation::Append(value()),
        3 => Operation::Subtract(value()),
        other => return Err(invalid(&format!("Unknown operations type {other}"))),
    };
    Ok(Change { name: config.name.to_string(), operation })
}
