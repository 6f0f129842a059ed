//! ApiVersions (key 18): the supported APIs, with the version ranges of one Kafka release.

use std::borrow::Cow;

use millrace_engine::{
    cluster::SharedStatus,
    io::{Clock, buf::Chain},
    meta::{Feature, Image, PROTOCOL_FEATURE, PROTOCOL_LEVEL_MAX},
};

use crate::{
    handler::shared::{Peer, call::Call},
    wire::{
        ErrorCode, List,
        api_versions::{ApiVersionsResponse, Feature as SupportedFeature, FinalizedFeature, Query},
        mirror,
    },
};

const SUPPORTED: &[SupportedFeature<'static>] = &[
    supported(Feature::GroupVersion),
    supported(Feature::MetadataVersion),
    fixed(Feature::FIXED[0]),
    fixed(Feature::FIXED[1]),
    supported(Feature::TransactionVersion),
];

const fn supported(feature: Feature) -> SupportedFeature<'static> {
    let (min_version, max_version) = feature.levels();
    SupportedFeature { name: Cow::Borrowed(feature.name()), min_version, max_version }
}

const fn fixed((name, level): (&'static str, i16)) -> SupportedFeature<'static> {
    SupportedFeature { name: Cow::Borrowed(name), min_version: 0, max_version: level }
}

/// The features in force. As in Kafka, one at level 0 is none.
pub(in crate::handler) fn finalized(image: &Image) -> Vec<FinalizedFeature<'static>> {
    let levels = Feature::ALL.map(|feature| (feature.name(), image.feature_level(feature)));
    let fixed = Feature::FIXED.into_iter().filter(|_| image.has_fixed_features());
    let in_force = levels.into_iter().chain(fixed).filter(|(_, level)| *level > 0);
    let finalized = in_force.map(|(name, level)| FinalizedFeature {
        name: Cow::Borrowed(name),
        max_version_level: level,
        min_version_level: level,
    });
    finalized.collect()
}

/// `finalized` is what [`finalized`] has returned for `image`.
pub(in crate::handler) fn add_features<'a>(
    response: &mut ApiVersionsResponse<'a>,
    image: &Image,
    finalized: &'a [FinalizedFeature<'a>],
) {
    response.supported_features = List::Values(SUPPORTED);
    response.finalized_features = List::Values(finalized);
    response.finalized_features_epoch = i64::try_from(image.version()).unwrap_or(i64::MAX);
}

/// `served` if the request is valid, and else its refusal, with the version to write it in.
/// It also notes for whom the client acts.
pub(in crate::handler) fn response_to<'a>(
    peer: &Peer,
    query: &Query<'_>,
    version: i16,
    served: ApiVersionsResponse<'a>,
) -> (i16, ApiVersionsResponse<'a>) {
    match query {
        Query::UnsupportedVersion => (0, ApiVersionsResponse::unsupported()),
        Query::InvalidSoftware => {
            (version, ApiVersionsResponse::refused(ErrorCode::InvalidRequest))
        }
        Query::Valid(request) => {
            peer.login.note_forwarded(request.forwarded);
            (version, served)
        }
    }
}

/// One of Millrace's own features, with its level if it is in force. Only a client that gives the
/// feature's name as that of its software is told of it.
fn own_feature(
    software: &str,
    image: &Image,
    quorum: Option<&SharedStatus>,
) -> Option<(SupportedFeature<'static>, Option<i16>)> {
    let (name, max_version, level) = match software {
        mirror::FEATURE => {
            let is_ready =
                image.supports_mirrors() || quorum.is_some_and(SharedStatus::supports_mirrors);
            (mirror::FEATURE, 1, is_ready.then_some(1))
        }
        PROTOCOL_FEATURE => {
            let level = image.is_replicated().then(|| image.protocol_level().cast_signed());
            (PROTOCOL_FEATURE, PROTOCOL_LEVEL_MAX.cast_signed(), level)
        }
        _ => return None,
    };
    Some((SupportedFeature { name: Cow::Borrowed(name), min_version: 1, max_version }, level))
}

pub(in crate::handler) async fn api_versions(call: Call<'_>) -> Option<Chain> {
    let header = &call.header;
    let image = call.broker.image();
    let (mut supported, mut finalized) = (Cow::Borrowed(SUPPORTED), finalized(&image));
    let query = call.decoded(Query::read(call.body, header.version))?;
    if let Query::Valid(request) = &query {
        let quorum = call.broker.quorum.as_ref();
        if let Some((feature, level)) = own_feature(&request.client_software_name, &image, quorum) {
            finalized.extend(level.map(|level| FinalizedFeature {
                name: feature.name.clone(),
                max_version_level: level,
                min_version_level: level,
            }));
            supported.to_mut().push(feature);
        }
        call.peer
            .telemetry
            .set_software(&request.client_software_name, &request.client_software_version);
        let now_ns = call.broker.shard.env().monotonic_ns();
        call.peer.heartbeat_timing.note_api_versions(&request.client_software_name, now_ns);
    }
    let mut served = ApiVersionsResponse::served();
    add_features(&mut served, &image, &finalized);
    served.supported_features = List::Values(&supported);
    let (version, mut response) = response_to(call.peer, &query, header.version, served);
    call.broker.recorder.error(header.key, response.error_code);
    response.throttle_time_ms = call.quota.answered(call.broker, call.peer);
    call.broker.encoder.borrow_mut().response(version, header.correlation_id, &response).ok()
}
