//! Gives the brokers a task through `millrace.tier.restore`, and waits for them.

use std::{
    thread,
    time::{Duration, Instant},
};

use millrace_engine::{
    config::{TIER_RESTORE, TierRequest},
    text::escape_controls,
    types::TierStatus,
};
use millrace_net::client::admin::{Admin, AlterOp, Resource};

use crate::failure::{Failure, Outcome};

const POLL: Duration = Duration::from_millis(200);
const REMINDER: Duration = Duration::from_secs(30);

pub(super) fn setting(
    admin: &mut Admin,
    resource: &Resource,
    name: &str,
) -> Outcome<Option<String>> {
    let entries = admin.describe_configs(resource, Some(&[name]))?;
    let value = entries.into_iter().find(|it| it.name == name).and_then(|it| it.value);
    Ok(value.map(|it| it.trim().to_owned()).filter(|it| !it.is_empty()))
}

/// The task that is in progress.
pub(super) fn running(admin: &mut Admin) -> Outcome<Option<TierRequest>> {
    let value = setting(admin, &Resource::AllBrokers, TIER_RESTORE)?;
    Ok(value.map(|value| TierRequest::parse(&value).unwrap_or_default()))
}

pub(super) fn start(admin: &mut Admin, request: &TierRequest) -> Outcome {
    let start = AlterOp::Set(TIER_RESTORE.to_owned(), request.to_string());
    Ok(admin.alter_configs(&Resource::AllBrokers, &[start])?)
}

pub(super) fn ids(admin: &mut Admin) -> Outcome<Vec<i32>> {
    Ok(admin.fresh_metadata(Some(&[]))?.brokers.into_keys().collect())
}

/// What each broker says about its bucket. It fails if one is too old for the tasks of 0.4.0.
pub(super) fn statuses(admin: &mut Admin) -> Outcome<Vec<TierStatus>> {
    let status = |admin: &mut Admin, id| {
        let old =
            || Failure::line(format!("this needs release 0.4.0, which broker {id} does not run"));
        admin.tier_status(id)?.ok_or_else(old)
    };
    ids(admin)?.into_iter().map(|id| status(admin, id)).collect()
}

/// Returns when `pending` names nothing that the brokers have yet to do.
pub(super) fn wait(
    admin: &mut Admin,
    timeout_ms: Option<u64>,
    mut pending: impl FnMut(&mut Admin) -> Outcome<Option<String>>,
) -> Outcome {
    let (began, mut reminder) = (Instant::now(), REMINDER);
    while let Some(work) = pending(admin)? {
        let is_late = timeout_ms.is_some_and(|ms| began.elapsed().as_millis() > ms.into());
        if is_late || began.elapsed() > reminder {
            let problems =
                statuses(admin).unwrap_or_default().into_iter().flat_map(|it| it.problems);
            let why = problems.map(|(_, text)| text).next();
            let why = why.unwrap_or_else(|| "their logs show any error".to_owned());
            let text = format!("the brokers have yet to {work}; {}", escape_controls(&why));
            if is_late {
                return Err(Failure::line(text));
            }
            millrace_engine::notice!("millrace: {text}");
            reminder += REMINDER;
        }
        thread::sleep(POLL);
    }
    Ok(())
}
