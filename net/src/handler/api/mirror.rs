//! The private requests that describe and change mirrored topics, and read their ends. All need
//! ClusterAction. `produce::mirrored` has the append.

use millrace_engine::{
    acl::Resource,
    io::{buf::Chain, race},
    meta::Refusal,
    types::{MirrorEnd, TopicPartition},
};

use crate::{
    handler::shared::{
        Broker, Guard,
        Operation::ClusterAction,
        audit::{Reads, audited},
        call::Call,
        errors::{code_of_failure, code_of_refusal},
        fan_out, filled,
        internal_topics::is_internal,
        metadata_commands::{Deadline, change_mirrors},
    },
    wire::{
        ApiKey, Decode, ErrorCode, Message,
        mirror::{
            ChangeRequest, DescribeRequest, DescribeResponse, EndsRequest, EndsResponse,
            MirroredTopic, Status,
        },
    },
};

/// The most memory that a decoded request takes, in units of its length.
const DECODED_FACTOR: usize = 50;

/// The longest error message, in characters. A refusal may repeat the client's text.
const MESSAGE_CHARS_MAX: usize = 1_000;

pub(in crate::handler) async fn serve(call: Call<'_>) -> Option<Chain> {
    match call.header.key {
        ApiKey::DescribeConfigs => {
            respond(&call, describe, |status| filled!(DescribeResponse { status: status })).await
        }
        ApiKey::AlterConfigs => {
            let handle = async |broker: &Broker, request: ChangeRequest| {
                audited(&call, &request.clone(), Reads::Metadata, change(broker, request)).await
            };
            respond(&call, handle, |status| status).await
        }
        ApiKey::ListOffsets => {
            respond(&call, ends, |status| filled!(EndsResponse { status: status })).await
        }
        _ => None,
    }
}

/// Authorizes, decodes and handles a request. `failed` builds the response for an error.
async fn respond<'a, Q: Decode<'a>, R: Message>(
    call: &Call<'a>,
    handle: impl AsyncFnOnce(&Broker, Q) -> Result<R, Refusal>,
    failed: fn(Status) -> R,
) -> Option<Chain> {
    let (broker, header) = (call.broker, &call.header);
    let allowed = Guard::new(&broker.image(), call.peer, header.key)
        .require(ClusterAction, Resource::CLUSTER);
    let result = match allowed {
        Err(code) => Err((code, "Mirroring needs ClusterAction on the cluster.".to_owned())),
        Ok(()) => {
            let memory = broker.decoded.reserve(DECODED_FACTOR * call.body.remaining());
            let _permit = race(memory, call.closed.wait()).await?;
            let request = call.decoded(Q::read(call.body, header.version))?;
            handle(broker, request).await.map_err(|refusal| {
                (code_of_refusal(&refusal), format!("{:.MESSAGE_CHARS_MAX$}", refusal.message()))
            })
        }
    };
    let response = result.unwrap_or_else(|(error_code, message)| {
        broker.recorder.error(header.key, error_code);
        failed(Status { error_code, error_message: Some(message) })
    });
    broker.encoder.borrow_mut().response(header.version, header.correlation_id, &response).ok()
}

async fn describe(broker: &Broker, request: DescribeRequest) -> Result<DescribeResponse, Refusal> {
    change_mirrors(broker, Vec::new(), Deadline::after(broker, request.timeout_ms)).await?;
    let image = broker.image();
    let topics = image.mirrors().map(|(topic, mirror)| {
        let partitions = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        (topic.name.to_string(), MirroredTopic { id: topic.id, partitions, mirror: mirror.clone() })
    });
    let authorizer = image.config().security.authorizer.as_ref();
    Ok(DescribeResponse {
        status: Status::default(),
        allows_everyone_without_acl: authorizer.is_some_and(|it| it.allow_everyone_if_no_acl),
        topics: topics.collect(),
    })
}

async fn change(broker: &Broker, request: ChangeRequest) -> Result<Status, Refusal> {
    if let Some((name, _)) = request.changes.iter().find(|(name, _)| is_internal(name)) {
        let message = format!("The internal topic {name} cannot be mirrored or fenced.");
        return Err(Refusal::InvalidTopic(message));
    }
    change_mirrors(broker, request.changes, Deadline::after(broker, request.timeout_ms)).await?;
    Ok(Status::default())
}

async fn ends(broker: &Broker, request: EndsRequest) -> Result<EndsResponse, Refusal> {
    let image = broker.image();
    let end_of = async |id: TopicPartition| {
        let result = match image.topic_by_id(id.topic).and_then(|it| it.partition(id.partition)) {
            Some(_) => broker.shard.mirror_end(id).await.map_err(code_of_failure),
            None => Err(ErrorCode::UnknownTopicOrPartition),
        };
        result.map_or_else(|code| (code, MirrorEnd::default()), |end| (ErrorCode::None, end))
    };
    let ends = fan_out::answers(request.partitions, end_of).await;
    Ok(EndsResponse { status: Status::default(), ends })
}
