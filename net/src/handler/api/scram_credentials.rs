//! DescribeUserScramCredentials and AlterUserScramCredentials (keys 50 and 51, KIP-554).

use std::collections::{BTreeMap, BTreeSet};

use millrace_engine::meta::{
    Command, CredentialChange, DECOY_USER, Image, Outcome, ScramMechanism,
};

use crate::{
    handler::shared::{
        Broker, Context,
        duplicates::repeated,
        errors::code_of_refusal,
        filled,
        metadata_commands::{Deadline, submit, submit_within},
    },
    limits::DECOY_SECRET_WAIT_MS,
    security::{sasl::RESERVED_USER, scram},
    wire::{
        ErrorCode,
        typed::{
            StrBytes,
            alter_user_scram_credentials::{
                AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
                AlterUserScramCredentialsResult, ScramCredentialUpsertion,
            },
            describe_user_scram_credentials::{
                CredentialInfo, DescribeUserScramCredentialsRequest,
                DescribeUserScramCredentialsResponse, DescribeUserScramCredentialsResult,
            },
        },
    },
};

type Refused = (ErrorCode, StrBytes);

fn named_twice() -> Refused {
    (ErrorCode::DuplicateResource, "A request can name each user only once.".into())
}

fn not_found() -> Refused {
    (ErrorCode::ResourceNotFound, "The user has no such SCRAM credential.".into())
}

pub(in crate::handler) async fn describe(
    Context { broker, .. }: Context<'_>,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let image = broker.image();
    let named = request.users.iter().flatten().map(|user| user.name.as_str());
    let (twice, mut users) = (repeated(named.clone()), named.collect::<BTreeSet<_>>());
    if users.is_empty() {
        users.extend(image.scram_credentials().map(|(user, ..)| user));
    }
    let results = users.into_iter().map(|user| {
        let mut result = filled!(DescribeUserScramCredentialsResult { user: user.into() });
        let found = if twice.contains(user) { Err(named_twice()) } else { infos(&image, user) };
        match found {
            Ok(infos) => result.credential_infos = infos,
            Err((error, text)) => {
                (result.error_code, result.error_message) = (error.code(), Some(text))
            }
        }
        result
    });
    filled!(DescribeUserScramCredentialsResponse { results: results.collect() })
}

fn infos(image: &Image, user: &str) -> Result<Vec<CredentialInfo>, Refused> {
    let infos = ScramMechanism::ALL.into_iter().filter_map(|mechanism| {
        let iterations = i32::try_from(image.scram_credential(user, mechanism)?.iterations).ok()?;
        Some(filled!(CredentialInfo { mechanism: mechanism.code(), iterations: iterations }))
    });
    Some(infos.collect::<Vec<_>>()).filter(|infos| !infos.is_empty()).ok_or_else(not_found)
}

pub(in crate::handler) async fn alter(
    Context { broker, .. }: Context<'_>,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let deletions = request.deletions.iter().map(|it| (&it.name, it.mechanism, None));
    let upsertions = request.upsertions.iter().map(|it| (&it.name, it.mechanism, Some(it)));
    let mut changes = BTreeMap::new();
    for (user, mechanism, new) in deletions.chain(upsertions) {
        let entry = changes.entry(user).and_modify(|change| *change = Err(named_twice()));
        entry.or_insert_with(|| change_of(user, mechanism, new));
    }
    let mut valid = Vec::from_iter(changes.values().flatten().cloned());
    valid.extend(scram::missing_decoys(&broker.image(), &valid));
    let mut existed = match submit(broker, Command::AlterCredentials(valid)).await {
        Ok(Outcome::CredentialsAltered(existed)) => Ok(existed.into_iter()),
        Ok(_) => Err((ErrorCode::UnknownServerError, StrBytes::default())),
        Err(refusal) => Err((code_of_refusal(&refusal), refusal.message().into())),
    };
    let results = changes.into_iter().map(|(user, change)| {
        let done = change.and_then(|change| {
            let existed = existed.as_mut().map_err(|refused| refused.clone())?.next();
            (change.credential.is_some() || existed == Some(true))
                .then_some(())
                .ok_or_else(not_found)
        });
        let (error, text) = done.err().unzip();
        filled!(AlterUserScramCredentialsResult {
            user: user.clone(),
            error_code: error.map_or(0, ErrorCode::code),
            error_message: text
        })
    });
    filled!(AlterUserScramCredentialsResponse { results: results.collect() })
}

/// Stores the decoy secrets for users that `storage format` or an older release has created. If
/// that fails, the next startup or change of a credential does it.
pub(crate) async fn store_decoy_secrets(broker: &Broker) {
    let decoys = scram::missing_decoys(&broker.image(), &[]);
    if !decoys.is_empty() {
        let deadline = Deadline::after(broker, DECOY_SECRET_WAIT_MS);
        let _ = submit_within(broker, Command::AlterCredentials(decoys), deadline).await;
    }
}

fn change_of(
    user: &str,
    mechanism: i8,
    new: Option<&ScramCredentialUpsertion>,
) -> Result<CredentialChange, Refused> {
    if user == DECOY_USER {
        return Err((ErrorCode::UnacceptableCredential, RESERVED_USER.into()));
    }
    let unknown = || (ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism.".into());
    let mechanism = ScramMechanism::from_code(mechanism).ok_or_else(unknown)?;
    let credential = new.map(|new| {
        let iterations = u32::try_from(new.iterations).unwrap_or(0);
        scram::credential(mechanism, &new.salted_password, &new.salt, iterations)
    });
    let change = CredentialChange { user: user.to_owned(), mechanism, credential };
    change.check().map(|()| change).map_err(|it| (ErrorCode::UnacceptableCredential, it.into()))
}
