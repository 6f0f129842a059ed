//! Users' SCRAM credentials (KIP-554). A password is salted here and never sent.

use millrace_base::types::lean::LeanSort;

use super::{Admin, checked, missing};
use crate::{
    error::{ClientError, Result},
    security::scram::{ScramCredential, ScramMechanism, new_salt, salted_password},
    wire::{
        ErrorCode,
        typed::{
            alter_user_scram_credentials::{
                AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
            },
            describe_user_scram_credentials::{DescribeUserScramCredentialsRequest, UserName},
        },
    },
};

/// What a broker reveals of a credential.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct UserCredential {
    /// The user's name, without `User:`.
    pub user: String,
    /// The mechanism.
    pub mechanism: ScramMechanism,
    /// The iterations of PBKDF2.
    pub iterations: i32,
}

impl Admin {
    /// Lists the credentials of `user`, or of all users, in order. An unknown user has none.
    ///
    /// # Errors
    /// If no broker responds, or the caller may not describe the cluster.
    pub fn describe_credentials(&mut self, user: Option<&str>) -> Result<Vec<UserCredential>> {
        let mut request = DescribeUserScramCredentialsRequest::default();
        request.users = user.map(|name| {
            let mut user = UserName::default();
            user.name = name.into();
            vec![user]
        });
        self.call(|links, deadline| {
            let response = links.call_any(&request, deadline)?;
            checked(response.error_code, response.error_message.as_deref())?;
            let (mut found, unknown) = (Vec::new(), ErrorCode::ResourceNotFound.code());
            for result in response.results.iter().filter(|it| it.error_code != unknown) {
                checked(result.error_code, result.error_message.as_deref())?;
                for info in &result.credential_infos {
                    let mechanism = ScramMechanism::from_code(info.mechanism);
                    found.push(UserCredential {
                        user: result.user.as_str().to_owned(),
                        mechanism: mechanism.ok_or_else(|| missing("a known mechanism"))?,
                        iterations: info.iterations,
                    });
                }
            }
            found.lean_sort();
            Ok(found)
        })
    }

    /// Creates or replaces a user's credential for one mechanism.
    ///
    /// # Errors
    /// `Invalid` for an empty password or iterations outside 4096 to 16384, or the broker's error.
    pub fn set_credential(
        &mut self,
        user: &str,
        mechanism: ScramMechanism,
        password: &str,
        iterations: u32,
    ) -> Result<()> {
        if !ScramCredential::ITERATIONS.contains(&iterations) {
            let (least, most) = ScramCredential::ITERATIONS.into_inner();
            return Err(ClientError::invalid(format!("iterations must be {least} to {most}")));
        }
        if password.is_empty() {
            return Err(ClientError::invalid("the password is empty"));
        }
        let salt = new_salt();
        let mut upsertion = ScramCredentialUpsertion::default();
        upsertion.name = user.into();
        upsertion.mechanism = mechanism.code();
        upsertion.iterations = iterations.cast_signed();
        upsertion.salted_password = salted_password(mechanism, password, &salt, iterations).into();
        upsertion.salt = salt.into();
        let mut request = AlterUserScramCredentialsRequest::default();
        request.upsertions.push(upsertion);
        self.alter_credential(&request)
    }

    /// Deletes a user's credential for one mechanism.
    ///
    /// # Errors
    /// If there is none, or the caller may not alter the cluster.
    pub fn delete_credential(&mut self, user: &str, mechanism: ScramMechanism) -> Result<()> {
        let mut deletion = ScramCredentialDeletion::default();
        (deletion.name, deletion.mechanism) = (user.into(), mechanism.code());
        let mut request = AlterUserScramCredentialsRequest::default();
        request.deletions.push(deletion);
        self.alter_credential(&request)
    }

    /// Kafka takes only one change for each user in a request.
    fn alter_credential(&mut self, request: &AlterUserScramCredentialsRequest) -> Result<()> {
        self.change(ErrorCode::ResourceNotFound, |links, deadline| {
            let response = links.call_any(request, deadline)?;
            let result = response.results.first().ok_or_else(|| missing("the user"))?;
            checked(result.error_code, result.error_message.as_deref())
        })
    }
}
