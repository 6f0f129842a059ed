//! Logins, ACLs, credentials and tokens, on a PLAINTEXT listener without an authorizer.

use millrace_net::wire::{
    ApiKey, ErrorCode,
    typed::{
        alter_user_scram_credentials::{
            AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
        },
        create_acls::{AclCreation, CreateAclsRequest},
        create_delegation_token::CreateDelegationTokenRequest,
        delete_acls::{DeleteAclsFilter, DeleteAclsRequest},
        describe_delegation_token::DescribeDelegationTokenRequest,
        describe_user_scram_credentials::DescribeUserScramCredentialsRequest,
        expire_delegation_token::ExpireDelegationTokenRequest,
        renew_delegation_token::RenewDelegationTokenRequest,
        sasl_authenticate::SaslAuthenticateRequest,
        sasl_handshake::SaslHandshakeRequest,
    },
};

use super::{Exchange, Stage, filled, read};

pub(super) const EXCHANGES: &[Exchange] = &[
    Exchange {
        key: ApiKey::SaslHandshake,
        request: |stage, version| {
            stage.frame(version, &filled!(SaslHandshakeRequest { mechanism: "PLAIN".into() }))
        },
        codes: |answer, version| {
            read::<SaslHandshakeRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::IllegalSaslState,
    },
    Exchange {
        key: ApiKey::SaslAuthenticate,
        request: |stage, version| stage.frame(version, &SaslAuthenticateRequest::default()),
        codes: |answer, version| {
            read::<SaslAuthenticateRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::IllegalSaslState,
    },
    Exchange {
        key: ApiKey::CreateAcls,
        request: create_acls,
        codes: |answer, version| {
            read::<CreateAclsRequest>(answer, version, |answer| {
                answer.results.iter().map(|result| result.error_code).collect()
            })
        },
        expected: ErrorCode::SecurityDisabled,
    },
    Exchange {
        key: ApiKey::DeleteAcls,
        request: delete_acls,
        codes: |answer, version| {
            read::<DeleteAclsRequest>(answer, version, |answer| {
                answer.filter_results.iter().map(|result| result.error_code).collect()
            })
        },
        expected: ErrorCode::SecurityDisabled,
    },
    Exchange {
        key: ApiKey::DescribeUserScramCredentials,
        request: |stage, version| {
            stage.frame(version, &DescribeUserScramCredentialsRequest::default())
        },
        codes: |answer, version| {
            read::<DescribeUserScramCredentialsRequest>(answer, version, |answer| {
                vec![answer.error_code]
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::AlterUserScramCredentials,
        request: alter_credentials,
        codes: |answer, version| {
            read::<AlterUserScramCredentialsRequest>(answer, version, |answer| {
                answer.results.iter().map(|result| result.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::CreateDelegationToken,
        request: |stage, version| stage.frame(version, &CreateDelegationTokenRequest::default()),
        codes: |answer, version| {
            read::<CreateDelegationTokenRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::DelegationTokenRequestNotAllowed,
    },
    Exchange {
        key: ApiKey::RenewDelegationToken,
        request: |stage, version| stage.frame(version, &RenewDelegationTokenRequest::default()),
        codes: |answer, version| {
            read::<RenewDelegationTokenRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::DelegationTokenRequestNotAllowed,
    },
    Exchange {
        key: ApiKey::ExpireDelegationToken,
        request: |stage, version| stage.frame(version, &ExpireDelegationTokenRequest::default()),
        codes: |answer, version| {
            read::<ExpireDelegationTokenRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::DelegationTokenRequestNotAllowed,
    },
    Exchange {
        key: ApiKey::DescribeDelegationToken,
        request: |stage, version| stage.frame(version, &DescribeDelegationTokenRequest::default()),
        codes: |answer, version| {
            read::<DescribeDelegationTokenRequest>(answer, version, |answer| {
                vec![answer.error_code]
            })
        },
        expected: ErrorCode::DelegationTokenRequestNotAllowed,
    },
];

fn create_acls(stage: &mut Stage, version: i16) -> Vec<u8> {
    let (topic, read, allow) = (2, 3, 3);
    let creation = filled!(AclCreation {
        resource_type: topic,
        resource_name: "guarded".into(),
        principal: "User:guest".into(),
        host: "*".into(),
        operation: read,
        permission_type: allow
    });
    stage.frame(version, &filled!(CreateAclsRequest { creations: vec![creation] }))
}

fn delete_acls(stage: &mut Stage, version: i16) -> Vec<u8> {
    let any = 1;
    let filter = filled!(DeleteAclsFilter {
        resource_type_filter: any,
        resource_name_filter: Some("guarded".into()),
        principal_filter: None,
        host_filter: None,
        operation: any,
        permission_type: any
    });
    stage.frame(version, &filled!(DeleteAclsRequest { filters: vec![filter] }))
}

fn alter_credentials(stage: &mut Stage, version: i16) -> Vec<u8> {
    let upsertion = filled!(ScramCredentialUpsertion {
        name: "guest".into(),
        mechanism: 1,
        iterations: 4096,
        salt: vec![1; 16].into(),
        salted_password: vec![2; 32].into()
    });
    stage.frame(version, &filled!(AlterUserScramCredentialsRequest { upsertions: vec![upsertion] }))
}
