//! Creates a topology's internal topics, with the permissions and the quota of a member.

use millrace_engine::{
    acl::{Operation, Resource, ResourceType},
    group::streams::InternalTopic,
};

use crate::{
    handler::{
        api::create_topics::create,
        shared::{
            Broker, Guard, Peer,
            audit::record_automatic_creation,
            filled,
            metadata_commands::{Deadline, change_each},
            quota_charge::QuotaCharge,
        },
    },
    limits::STREAMS_TOPIC_CREATION_WAIT_MS,
    wire::{
        ApiKey, ErrorCode,
        typed::create_topics::{CreatableTopic, CreatableTopicConfig},
    },
};

/// Returns the text about any failures that is to be appended to the group's status. The next
/// heartbeat tries those topics again.
pub(super) async fn create_missing(
    broker: &Broker,
    peer: &Peer,
    quota: &QuotaCharge,
    topics: Vec<InternalTopic>,
) -> String {
    let (allowed, denied): (Vec<_>, Vec<_>) = {
        let image = broker.image();
        let guard = Guard::new(&image, peer, ApiKey::StreamsGroupHeartbeat);
        topics.into_iter().map(creatable).partition(|topic| {
            guard.allows(Operation::Create, Resource::CLUSTER)
                || guard.require(Operation::Create, ResourceType::Topic.named(&topic.name)).is_ok()
        })
    };
    let deadline = Deadline::after(broker, STREAMS_TOPIC_CREATION_WAIT_MS);
    let create = |topic| create(broker, quota, topic, false, deadline);
    let results = change_each(broker, quota, &allowed, create).await;
    for result in &results {
        let code = ErrorCode::from_i16(result.error_code);
        record_automatic_creation(broker, (peer, None), &result.name, code);
    }
    let exists = [ErrorCode::None.code(), ErrorCode::TopicAlreadyExists.code()];
    let failed = results.iter().filter(|it| !exists.contains(&it.error_code));
    let failed =
        failed.map(|it| format!("{} ({})", it.name, it.error_message.as_deref().unwrap_or("")));
    let denied = denied.iter().map(|topic| topic.name.to_string());
    summary("Unauthorized to CREATE on topics", denied) + &summary("Creation failed:", failed)
}

fn summary(heading: &str, mut failures: impl Iterator<Item = String>) -> String {
    match (failures.next(), failures.count()) {
        (None, _) => String::new(),
        (Some(first), 0) => format!("; {heading} {first}."),
        (Some(first), more) => format!("; {heading} {first} and {more} more."),
    }
}

fn creatable(topic: InternalTopic) -> CreatableTopic {
    let configs = topic.configs.into_iter().map(|(name, value)| {
        filled!(CreatableTopicConfig { name: name.into(), value: Some(value.into()) })
    });
    let replicas = topic.replication_factor;
    filled!(CreatableTopic {
        name: topic.name.into(),
        num_partitions: topic.partitions,
        replication_factor: if replicas == 0 { -1 } else { replicas },
        configs: configs.collect(),
    })
}
