//! GetTelemetrySubscriptions (key 71) and PushTelemetry (key 72) of KIP-714.
//!
//! A subscription ID is a hash of what the client was asked for, so any shard can check a push.

use std::{
    collections::BTreeSet,
    hash::{DefaultHasher, Hash, Hasher},
    time::{Duration, Instant},
};

use millrace_engine::{
    batch::{Codec, CodecError, decompress},
    config::MetricsSubscription,
    io::{Clock, Entropy, Spawn},
    types::uuid_text,
};

use crate::{
    handler::shared::{Broker, Context, Peer, filled, telemetry::cut_to_label},
    limits::{CLIENT_SERIES_KEPT_MIN, SERIES_PER_CLIENT_MAX},
    telemetry::{self, Push, Sender},
    wire::{
        ErrorCode,
        typed::{
            REQUEST_BODY_CAP_BYTES, Uuid,
            get_telemetry_subscriptions::{
                GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
            },
            push_telemetry::{PushTelemetryRequest, PushTelemetryResponse},
        },
    },
};

/// The prefix that stands for all metrics.
const ALL: &str = "*";

/// The IDs of gzip, zstd, lz4 and snappy. Older Java clients take the first one even if they lack
/// its library, and only gzip needs none.
const CODECS: [i8; 4] = [1, 4, 3, 2];

/// librdkafka counts the interval and its jitter in 32 bits of microseconds, and spins on overflow.
const INTERVAL_MS_MAX: u32 = 25 * 60_000;

/// More than the fields of a push beside its payload.
const PUSH_OVERHEAD_BYTES: usize = 64;

/// The union of the subscriptions that match one client.
#[derive(Hash)]
struct Wanted {
    instance_id: String,
    prefixes: BTreeSet<String>,
    interval_ms: u32,
}

impl Wanted {
    fn of(broker: &Broker, peer: &Peer, client_id: &str, instance: Uuid) -> Self {
        let (image, instance_id) = (broker.image(), uuid_text(&instance.to_bytes()));
        let (host, port) = (peer.host(), peer.telemetry.port().to_string());
        let [software, version] = peer.telemetry.software();
        let client =
            [client_id, &instance_id, software, version, host.trim_start_matches('/'), &port];
        let all = image.metrics_subscriptions().map(|(_, subscription)| subscription);
        let matching: Vec<_> = all.filter(|it| it.matches(client)).collect();
        let mut prefixes: BTreeSet<_> =
            matching.iter().flat_map(|it| it.prefixes()).cloned().collect();
        if prefixes.contains(ALL) {
            prefixes.retain(|it| it == ALL);
        }
        let shortest = matching.iter().map(|it| it.interval_ms().min(INTERVAL_MS_MAX)).min();
        Self {
            instance_id,
            prefixes,
            interval_ms: shortest.unwrap_or(MetricsSubscription::DEFAULT_INTERVAL_MS),
        }
    }

    /// Nodes of different releases may disagree on this. The client then asks for a new ID.
    fn id(&self) -> i32 {
        if self.prefixes.is_empty() {
            // For any other ID, librdkafka logs a line at startup.
            return 0;
        }
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        i32::try_from(hasher.finish() >> 33).expect("it has 31 bits")
    }

    fn includes(&self, metric: &str) -> bool {
        self.prefixes.iter().any(|prefix| prefix == ALL || metric.starts_with(prefix))
    }
}

pub(in crate::handler) async fn get_subscriptions(
    Context { broker, peer, client_id, .. }: Context<'_>,
    request: GetTelemetrySubscriptionsRequest,
) -> GetTelemetrySubscriptionsResponse {
    let mut instance = request.client_instance_id.to_bytes();
    while instance == [0; 16] {
        let random = || u128::from(broker.shard.env().next_u64());
        instance = (random() << 64 | random()).to_be_bytes();
        // The text of the ID then does not start with a dash, which tools would take for a flag.
        instance[0] &= 0x7f;
    }
    let wanted = Wanted::of(
        broker,
        peer,
        &cut_to_label(client_id.unwrap_or_default()),
        Uuid::from_bytes(instance),
    );
    let max_bytes =
        broker.config.telemetry_max_bytes().min(REQUEST_BODY_CAP_BYTES - PUSH_OVERHEAD_BYTES);
    filled!(GetTelemetrySubscriptionsResponse {
        client_instance_id: Uuid::from_bytes(instance),
        subscription_id: wanted.id(),
        accepted_compression_types: CODECS.to_vec(),
        push_interval_ms: wanted.interval_ms.cast_signed(),
        telemetry_max_bytes: i32::try_from(max_bytes).unwrap_or(i32::MAX),
        delta_temporality: false,
        requested_metrics: wanted.prefixes.iter().map(|it| it.as_str().into()).collect(),
    })
}

pub(in crate::handler) async fn push(
    Context { broker, peer, client_id, .. }: Context<'_>,
    request: PushTelemetryRequest,
) -> PushTelemetryResponse {
    let error =
        store(broker, peer, cut_to_label(client_id.unwrap_or_default()), request).await.err();
    filled!(PushTelemetryResponse { error_code: error.unwrap_or(ErrorCode::None).code() })
}

async fn store(
    broker: &Broker,
    peer: &Peer,
    client_id: String,
    request: PushTelemetryRequest,
) -> Result<(), ErrorCode> {
    if request.client_instance_id.to_bytes() == [0; 16] {
        return Err(ErrorCode::InvalidRequest);
    }
    let wanted = Wanted::of(broker, peer, &client_id, request.client_instance_id);
    if request.subscription_id != wanted.id() {
        return Err(ErrorCode::UnknownSubscriptionId);
    }
    let codec = Codec::ALL.into_iter().find(|it| it.id() == i16::from(request.compression_type));
    let codec = codec.ok_or(ErrorCode::UnsupportedCompressionType)?;
    let (env, max_bytes) = (broker.shard.env(), broker.config.telemetry_max_bytes());
    if request.metrics.len() > max_bytes {
        return Err(ErrorCode::TelemetryTooLarge);
    }
    peer.telemetry.admit_push(env.monotonic_ns(), wanted.interval_ms, request.terminating)?;
    if request.metrics.is_empty() || wanted.prefixes.is_empty() || !broker.recorder.is_on() {
        return Ok(());
    }
    let intervals = if request.terminating { 0 } else { 3 };
    let kept = Duration::from_millis(wanted.interval_ms.into()) * intervals;
    let sender =
        Sender { user: peer.user().to_owned(), client_id, instance_id: wanted.instance_id.clone() };
    let (compressed, series_max) = (request.metrics, broker.config.client_series_max());
    let decode = move || {
        let mut payload = Vec::new();
        // After INVALID_RECORD, a Java client never pushes again (KAFKA-21076).
        decompress(codec, &compressed, max_bytes, &mut payload).map_err(|error| match error {
            CodecError::OverCap => ErrorCode::TelemetryTooLarge,
            _ => ErrorCode::InvalidRecord,
        })?;
        telemetry::decode(&payload, series_max.min(SERIES_PER_CLIENT_MAX), |name| {
            wanted.includes(name)
        })
        .ok_or(ErrorCode::InvalidRecord)
    };
    let values = env.run_long(decode).await?;
    let expires = Instant::now() + kept.max(CLIENT_SERIES_KEPT_MIN);
    broker.recorder.client_pushed(sender, Push { values, expires }, series_max);
    Ok(())
}
