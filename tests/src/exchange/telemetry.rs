//! The APIs of client metrics.

use millrace_net::wire::{
    ApiKey, ErrorCode,
    typed::{
        get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest,
        push_telemetry::PushTelemetryRequest,
    },
};

use super::{Exchange, filled, read};

pub(super) const EXCHANGES: &[Exchange] = &[
    Exchange {
        key: ApiKey::GetTelemetrySubscriptions,
        request: |stage, version| {
            stage.frame(version, &GetTelemetrySubscriptionsRequest::default())
        },
        codes: |response, version| {
            read::<GetTelemetrySubscriptionsRequest>(response, version, |it| vec![it.error_code])
        },
        expected: ErrorCode::None,
    },
    // A valid push would be throttled when it is repeated.
    Exchange {
        key: ApiKey::PushTelemetry,
        request: |stage, version| {
            let instance = stage
                .ask(0, &GetTelemetrySubscriptionsRequest::default(), |it| it.client_instance_id);
            stage.frame(
                version,
                &filled!(PushTelemetryRequest {
                    client_instance_id: instance,
                    subscription_id: -1
                }),
            )
        },
        codes: |response, version| {
            read::<PushTelemetryRequest>(response, version, |it| vec![it.error_code])
        },
        expected: ErrorCode::UnknownSubscriptionId,
    },
];
