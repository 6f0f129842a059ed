//! Code that is written against released Rust items whose internals have been replaced.
//!
//! cargo-semver-checks does not compare the types of parameters, results and fields. This file
//! states them, so a change fails to compile here.

#![expect(deprecated, reason = "released names are under test")]
#![expect(clippy::type_complexity, reason = "each signature is written out")]

use std::{borrow::Cow, path::PathBuf, sync::Arc};

use millrace_engine::{
    cluster::{Node, Storage},
    config::{Change, Overrides},
    error,
    group::call::{Call, Outcome as GroupOutcome},
    io::{buf::Chain, file::RealDisk, mesh::Mesh, runtime::RealEnv},
    meta::{
        Command, Image, LocalMetadata, MetaHandle, NewTopic, Outcome, Plan, Record, Refusal, State,
        writer::{Done, Submission},
    },
    planted::{AnyBug, Bug, plant},
    shard::{
        Parts, Replication, Shard,
        message::{Envelope, Message},
        query::{Query, QueryResponse},
        survey::{Answer, Question},
    },
    types::{MirrorChange, ShardId, TopicId, TopicPartition},
};
use millrace_net::{
    client::{self, admin::Admin, link::Writer, protocol::Versions},
    handler::{self, Broker, HANDLERS, Kind, Peer, QuotaCharge, ROWS, Row},
    wire::{
        self, API_TABLE, Api, ApiHeader, ApiId, ApiKey, Cursor, DecodeError, EncodeError, Encoder,
        RequestHeader, SERVED_APIS, Sink,
        api_versions::ApiVersionsRequest,
        testing::{ALL_ENTRANCES, ENTRANCES, Entrance},
    },
};

const _METADATA: () = {
    let _: fn(&Record, &mut Vec<u8>) = Record::encode;
    let _: fn(&[u8]) -> Result<Record, String> = Record::decode;
    let _: fn(TopicId, Overrides) -> Record =
        |id, overrides| Record::ConfigChanged { id, overrides };
    let _: fn(&Command) -> usize = Command::held_bytes;
    let _: fn(&mut State, &Record) -> error::Result<()> = State::apply;
    let _: fn(&State, &Command, TopicId) -> Result<Plan, Refusal> = State::plan;
    let _: fn(&mut State, &Command, TopicId) -> Result<(Vec<Record>, Outcome), Refusal> =
        State::execute;
    let _: fn(Plan) -> (Vec<Record>, bool) = |plan| (plan.records, plan.validate_only);
    let _: fn(&LocalMetadata) -> Vec<Record> = LocalMetadata::converted_records;
    let _: fn(&MetaHandle, Command, Option<u64>, Done) = MetaHandle::submit;
    let _: fn(&MetaHandle, Command) -> Result<Outcome, Refusal> = MetaHandle::call;
    let _: fn(Command, Option<u64>, Done) -> Submission = Submission::new;
    let _: fn(Vec<(String, MirrorChange)>, Option<u64>, Done) -> Submission =
        Submission::of_mirrors;
    let _: fn(String, Vec<Change>, bool, Done) -> Submission = Submission::of_subscription;
    let _ = async |node: Node, disk: RealDisk, directory: PathBuf| -> error::Result<()> {
        let (converted, publish) = (Vec::<Record>::new(), Box::new(drop::<Arc<Image>>));
        node.start(Storage { disk, directory, converted, publish }).await
    };
};

const _SHARDS: () = {
    let _: fn(Parts<RealEnv>) -> Mesh<Message> = |parts| parts.mesh;
    let _ = async |parts: Parts<RealEnv>, replication: Replication, how: u8| -> Shard<RealEnv> {
        match how {
            0 => Box::pin(Shard::start(parts)).await,
            1 => Box::pin(Shard::start_replicated(parts, replication)).await,
            _ => Box::pin(Shard::start_simulated(parts, replication)).await,
        }
    };
    let _: fn(ShardId, u64, TopicPartition, Box<Envelope>) -> Message =
        |from, token, partition, request| Message::TransactionRequest {
            from,
            token,
            partition,
            request,
        };
    let _: fn(u64, Box<Envelope>) -> Message =
        |token, response| Message::TransactionResponse { token, response };
    let _: fn(ShardId, u64, TopicPartition, Box<Call>) -> Message =
        |from, token, partition, call| Message::GroupCall { from, token, partition, call };
    let _: fn(u64, Box<GroupOutcome>) -> Message =
        |token, outcome| Message::GroupAnswer { token, outcome };
    let _: fn(Question, Answer) -> (Query, QueryResponse) = |question, answer| (question, answer);
    let _: fn(Option<Bug>) = plant;
    let _: fn(Bug) -> AnyBug = AnyBug::Listed;
};

const _API_KEYS: () = {
    let _: (&[Api], &[Row], &[Entrance]) = (API_TABLE, HANDLERS, ENTRANCES);
    let _: (&[Api<ApiId>], &[Row<ApiId>], &[Entrance<ApiId>]) = (SERVED_APIS, ROWS, ALL_ENTRANCES);
    let _: fn(Api, &Row, Entrance) -> [ApiKey; 3] = |api, row, it| [api.key, row.api_key, it.key];
    let _: fn(ApiKey) -> Option<&'static Row> = handler::row;
    let _: fn(ApiKey) -> Kind = handler::kind;
    let _: fn(ApiKey, i16) -> DecodeError = DecodeError::UnsupportedVersion;
    let _: fn(ApiKey, i16, i32, Option<Cow<'static, str>>) -> RequestHeader<'static> =
        |key, version, correlation_id, client_id| RequestHeader {
            key,
            version,
            correlation_id,
            client_id,
        };
    let _: fn(ApiHeader<'static>) -> RequestHeader<'static, ApiId> = |header| header;
    let _: fn(&mut Cursor<'static>) -> Result<RequestHeader<'static>, DecodeError> =
        RequestHeader::read;
    let _: fn(&mut Cursor<'_>, ApiKey, i16) -> Result<i32, DecodeError> =
        wire::response_correlation_id;
    let _: fn(
        &mut Encoder,
        &RequestHeader<'_>,
        &ApiVersionsRequest<'static>,
    ) -> Result<Chain, EncodeError> = Encoder::request;
    let _: fn(&Broker, &Peer, &RequestHeader<'_>) -> QuotaCharge = QuotaCharge::of;
    let _: fn(&Versions, ApiKey, i16) -> client::error::Result<i16> = Versions::pick;
    let _: fn(&mut Writer, ApiKey, i16) -> client::error::Result<(i32, i16)> = Writer::next;
    let _: fn(&mut Admin, ApiKey) -> client::error::Result<bool> = Admin::supports;
};

#[test]
fn a_message_that_defines_only_its_key_has_the_same_api() {
    struct Own;
    impl wire::Message for Own {
        const KEY: ApiKey = ApiKey::Heartbeat;
        fn write<S: Sink>(&self, _: &mut S, _: i16) {}
    }
    assert_eq!(<Own as wire::Message>::API, ApiId::Heartbeat);
    assert_eq!(<ApiVersionsRequest<'_> as wire::Message>::KEY, ApiKey::ApiVersions);
}

#[test]
fn each_api_key_has_the_number_the_row_and_the_entrances_of_its_api() {
    assert_eq!([API_TABLE.len(), HANDLERS.len(), ENTRANCES.len() / 2], [61; 3]);
    for (Api { key, .. }, pair) in API_TABLE.iter().zip(ENTRANCES.chunks(2)) {
        assert_eq!(ApiId::from_i16(key.code()), Some(key.id()));
        assert_eq!(handler::row(*key).map(|row| row.api_key), Some(*key));
        assert_eq!([pair[0].key, pair[1].key], [*key; 2]);
    }
}

#[test]
fn a_command_gives_records_that_another_state_applies() {
    let (mut first, id) = (State::new(Arc::default()), TopicId([1; 16]));
    let mut second = first.clone();
    let command = Command::CreateTopic(NewTopic::with_defaults("t"));
    let planned = first.plan(&command, id).expect("planned").records;
    let (records, _) = first.execute(&command, id).expect("executed");
    assert_eq!(records, planned);
    records.iter().for_each(|record| second.apply(record).expect("applied"));
    assert_eq!(second.image().topic("t").map(|topic| topic.id), Some(id));
}
