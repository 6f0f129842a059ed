//! With an authorizer, the metrics and the console need a user who may describe the cluster.
//!
//! That permission already lists every topic (DescribeLogDirs) and every group (ListGroups).

use millrace_engine::{config::METRICS_LISTENER, meta::Image};

use crate::{
    admin::{Credentials, Request, Response, Status},
    security::{NodeSecurity, audit, sasl::WRONG_PASSWORD},
};

/// The error is the response for a client that may not read.
pub(super) fn check(
    security: &NodeSecurity,
    image: Option<&Image>,
    request: &Request<'_>,
) -> Result<(), Response> {
    let starting = || Response::line(Status::SERVICE_UNAVAILABLE, "The node is starting.");
    let (image, address) = (image.ok_or_else(starting)?, request.address());
    let ask = || Response::line(Status::UNAUTHORIZED, "Log in as a SCRAM or PLAIN user.");
    let refuse = |user, reason| {
        audit::failed_login(METRICS_LISTENER, address, user, reason);
        ask()
    };
    let credentials = request.credentials().ok_or_else(ask)?;
    let user = match &credentials {
        Credentials::Certificate(user) => (*user).to_owned(),
        Credentials::Token(token) => {
            security.user_of_token(token).ok_or_else(|| refuse(None, "The token is invalid"))?
        }
        Credentials::Password { user, password } => {
            let lookup = |user: &str, hash| image.scram_credential(user, hash).cloned();
            let is_right = security.has_password(user, password, &lookup);
            is_right.then(|| user.clone()).ok_or_else(|| refuse(Some(user), WRONG_PASSWORD))?
        }
    };
    let authorizer = image.config().security.authorizer.as_ref();
    if authorizer.is_some_and(|it| it.super_users.contains(&format!("User:{user}"))) {
        return Ok(());
    }
    audit::denied(&user, address, format_args!("HTTP"), "DESCRIBE", &"Cluster:kafka-cluster");
    Err(Response::line(Status::FORBIDDEN, "This user may not describe the cluster."))
}
