//! The delegation token APIs (keys 38 to 41). Millrace has no tokens, and refuses them as Kafka
//! does without `delegation.token.secret.key`.

use crate::{
    handler::shared::{Context, Peer, filled},
    wire::{
        ErrorCode,
        typed::{
            create_delegation_token::{
                CreateDelegationTokenRequest, CreateDelegationTokenResponse,
            },
            describe_delegation_token::{
                DescribeDelegationTokenRequest, DescribeDelegationTokenResponse,
            },
            expire_delegation_token::{
                ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
            },
            renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse},
        },
    },
};

fn refusal(peer: &Peer) -> i16 {
    match peer.user() {
        "ANONYMOUS" => ErrorCode::DelegationTokenRequestNotAllowed.code(),
        _ => ErrorCode::DelegationTokenAuthDisabled.code(),
    }
}

pub(in crate::handler) async fn create(
    Context { peer, .. }: Context<'_>,
    _request: CreateDelegationTokenRequest,
) -> CreateDelegationTokenResponse {
    filled!(CreateDelegationTokenResponse { error_code: refusal(peer) })
}

pub(in crate::handler) async fn renew(
    Context { peer, .. }: Context<'_>,
    _request: RenewDelegationTokenRequest,
) -> RenewDelegationTokenResponse {
    filled!(RenewDelegationTokenResponse { error_code: refusal(peer) })
}

pub(in crate::handler) async fn expire(
    Context { peer, .. }: Context<'_>,
    _request: ExpireDelegationTokenRequest,
) -> ExpireDelegationTokenResponse {
    filled!(ExpireDelegationTokenResponse { error_code: refusal(peer) })
}

pub(in crate::handler) async fn describe(
    Context { peer, .. }: Context<'_>,
    _request: DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    filled!(DescribeDelegationTokenResponse { error_code: refusal(peer) })
}
