//! The job that sets a SCRAM user's password, or deletes the user.

use millrace_engine::{acl::Operation, meta::ScramCredential};
use serde::Deserialize;
use serde_json::Value;

use super::{Command, Item, Job, Plan, Report, User};
use crate::client::{
    admin::ScramMechanism,
    error::{ClientError, Result},
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ScramUser {
    user: String,
    #[serde(default)]
    delete: bool,
    /// It has no type, because the error for a wrong type would quote it.
    #[serde(default)]
    password: Value,
}

impl ScramUser {
    fn set_command(&self) -> Command {
        Command::new("users set").option("user", &self.user).option("password-file", "password.txt")
    }

    fn password(&self) -> Result<&str> {
        let password = self.password.as_str().filter(|it| !it.is_empty());
        password.ok_or_else(|| ClientError::invalid("Enter a password."))
    }
}

impl Job for ScramUser {
    /// Each credential's mechanism and iterations.
    type Work = Vec<(ScramMechanism, u32)>;

    fn commands(&self) -> Vec<Command> {
        let delete = || Command::new("users delete").option("user", &self.user);
        vec![if self.delete { delete() } else { self.set_command() }]
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, Self::Work)> {
        let old = user.admin.describe_credentials(Some(&self.user))?;
        let old = |mechanism| old.iter().find(|it| it.mechanism == mechanism);
        let least = *ScramCredential::ITERATIONS.start();
        // A new password keeps the strength of its hash.
        let iterations = |it| old(it).map_or(least, |old| old.iterations.unsigned_abs());
        let mut work = Vec::from_iter(ScramMechanism::ALL.map(|it| (it, iterations(it))));
        work.retain(|it| !self.delete || old(it.0).is_some());
        let is_own = user.viewer.has_logged_in() && user.viewer.user() == self.user;
        if is_own {
            // The broker closes the connections that have logged in with a deleted credential.
            work.sort_by_key(|it| user.mechanism == Some(it.0.name()));
        }
        let verb = if self.delete { "Delete" } else { "Set the password of" };
        let mut plan = Plan::on_cluster(Operation::Alter, format!("{verb} the user {}", self.user));
        plan.items.extend(work.iter().map(|(mechanism, _)| {
            let old = old(*mechanism).map(|_| "a password".to_owned());
            Item::new(mechanism.name(), old, (!self.delete).then(|| "a new password".to_owned()))
        }));
        if self.delete {
            plan.confirmation = Some(self.user.clone());
            plan.warnings.push("The user's ACLs and quotas stay.".to_owned());
        } else {
            self.password()?;
        }
        if !self.delete && work.iter().any(|it| it.1 != least) {
            let command = |(mechanism, count): &(ScramMechanism, u32)| {
                self.set_command().option("mechanism", mechanism.name()).option("iterations", count)
            };
            plan.commands = Some(work.iter().map(command).collect());
        }
        if plan.items.iter().any(|it| it.old.is_some()) {
            let warning = match self.delete {
                true => "The user's clients will be disconnected.",
                false => {
                    "Clients that have logged in stay connected. If the old password has leaked, \
                     delete the user."
                }
            };
            plan.warnings.push(warning.to_owned());
        }
        if is_own {
            plan.warnings
                .push("You are signed in as this user, and will be signed out.".to_owned());
        }
        Ok((plan, work))
    }

    fn apply(&self, work: Self::Work, user: &mut User) -> Result<Report> {
        let change = |(mechanism, iterations)| match self.delete {
            true => user.admin.delete_credential(&self.user, mechanism),
            false => user.admin.set_credential(&self.user, mechanism, self.password()?, iterations),
        };
        Ok(work.into_iter().map(change).collect())
    }
}
