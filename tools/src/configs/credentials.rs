//! SCRAM credentials, as `kafka-configs.sh` shows and changes them. No message quotes a value.

use millrace_net::client::{
    admin::{Admin, AlterOp, QuotaKind, QuotaName, UserCredential},
    error::Kind,
};

use super::quotas::Wanted;
use crate::{
    failure::{Failure, Outcome},
    output::Output,
    users::{DEFAULT_ITERATIONS, mechanism},
};

/// Whether `change` names a SCRAM mechanism, even a misspelled one, or holds a password.
pub(crate) fn is_one(change: &AlterOp) -> bool {
    let is_scram = |name: &str| name.to_ascii_uppercase().starts_with("SCRAM");
    match change {
        AlterOp::Set(name, value) => is_scram(name) || value.contains("password"),
        AlterOp::Delete(name) => is_scram(name),
        AlterOp::Append(..) | AlterOp::Subtract(..) => false,
    }
}

/// Prints a line for each user with credentials, if `wanted` selects users alone.
pub(crate) fn describe(admin: &mut Admin, wanted: &Wanted) -> Outcome {
    let user = match wanted {
        [(QuotaKind::User, None)] => None,
        [(QuotaKind::User, Some(QuotaName::Of(name)))] => Some(name.as_str()),
        _ => return Ok(()),
    };
    let found = match admin.describe_credentials(user) {
        // An older broker has quotas but no credentials.
        Err(error) if error.kind() == Kind::Protocol => {
            millrace_engine::notice!("millrace: cannot list SCRAM credentials: {error}");
            return Ok(());
        }
        found => found?,
    };
    let part =
        |it: &UserCredential| format!("{}=iterations={}", it.mechanism.name(), it.iterations);
    let mut output = Output::new();
    for of_user in found.chunk_by(|one, next| one.user == next.user) {
        let parts = of_user.iter().map(part).collect::<Vec<_>>().join(", ");
        let user = &of_user[0].user;
        output.escaped_line(&format!(
            "SCRAM credential configs for user-principal '{user}' are {parts}"
        ))?;
    }
    output.flush()
}

/// Changes credentials; returns what was changed, in the words of Kafka's tool.
pub(crate) fn alter(admin: &mut Admin, wanted: &Wanted, changes: &[AlterOp]) -> Outcome<String> {
    let [(QuotaKind::User, Some(QuotaName::Of(user)))] = wanted else {
        return Err(Failure::line("a SCRAM credential belongs to one user; pass only --user NAME"));
    };
    let parsed = changes.iter().map(|change| match change {
        AlterOp::Set(name, value) => Some((mechanism(name).ok()?, Some(parse(value)?))),
        AlterOp::Delete(name) => Some((mechanism(name).ok()?, None)),
        AlterOp::Append(..) | AlterOp::Subtract(..) => None,
    });
    let Some(parsed) = parsed.collect::<Option<Vec<_>>>() else {
        return Err(Failure::line(
            "expected SCRAM-SHA-256 or SCRAM-SHA-512, to be set to [password=TEXT] or \
             [iterations=N,password=TEXT]; change quotas in a separate command",
        ));
    };
    for (mechanism, new) in parsed {
        match new {
            Some((iterations, password)) => {
                admin.set_credential(user, mechanism, password, iterations)
            }
            None => admin.delete_credential(user, mechanism),
        }?;
    }
    Ok(format!("config for user {user}"))
}

/// Returns the iterations and the password. A value from a file may still have its brackets.
fn parse(value: &str) -> Option<(u32, &str)> {
    let value = value.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(value);
    let (iterations, rest) = match value.strip_prefix("iterations=") {
        Some(rest) => rest.split_once(',')?,
        None => ("-1", value),
    };
    let iterations =
        if iterations == "-1" { DEFAULT_ITERATIONS } else { iterations.parse().ok()? };
    // Kafka would make the misplaced iterations a part of the password.
    let password = rest.strip_prefix("password=").filter(|it| !it.contains(",iterations="))?;
    Some((iterations, password))
}
