//! What all jobs share: the preview, the check for a stale one, and each item's result.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use millrace_engine::acl::{Operation, Resource};
use serde::Deserialize;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    super::{
        Viewer,
        refusal::{Refusal, Result},
    },
    Command, Job, Plan, Report, User,
    job::outcome,
    user::Way,
};
use crate::{
    admin::Status,
    audit::Outcome,
    client::error::{ClientError, Kind},
    limits::METRICS_BODY_BYTES,
    security::scram::new_salt,
};

/// The body of a request. To apply a plan, the page copies the last fields from its preview.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Order {
    pub(super) job: String,
    form: Value,
    /// The digest of the plan that the user has seen.
    state: Option<String>,
    action: Option<String>,
    confirmation: Option<String>,
    cursor: Option<Value>,
}

/// What the listener's thread knows about a request.
pub(super) struct Context {
    pub(super) viewer: Viewer,
    pub(super) is_preview: bool,
    /// The error says why the console cannot act as the user.
    pub(super) ways: std::result::Result<Vec<Way>, &'static str>,
    pub(super) shows_records: bool,
    /// The address for commands, and whether they need a file with settings to connect to it.
    pub(super) server: (String, bool),
}

/// Previews or applies. Every error means that nothing was changed, and has a status below 500.
pub(super) fn run<J: Job>(order: &Order, context: Context) -> Result<Value> {
    let Context { viewer, is_preview, ways, shows_records, server } = context;
    let job = J::deserialize(&order.form)
        .map_err(|why| Refusal::invalid(format!("The form is invalid: {why}")))?;
    let ways = match ways {
        Ok(ways) => ways,
        Err(why) if is_preview => {
            return Ok(json!({ "commands": lines(job.commands(), &server), "obstacles": [why] }));
        }
        Err(why) => return Err(Refusal::forbidden(why)),
    };
    let action = order.action.as_deref().and_then(|it| Uuid::try_parse(it).ok());
    let action = action.unwrap_or_else(new_action);
    let mut user = User::log_in(ways, viewer, action).map_err(|it| refusal(&it))?;
    user.shows_records = shows_records;
    user.cursor = order.cursor.clone().filter(|_| !is_preview);
    let (mut plan, work) = job.plan(&mut user).map_err(|it| refusal(&it))?;
    // The page could not send a larger form back, with the other fields of an order.
    plan.undo.take_if(|it| it.1.to_string().len() > METRICS_BODY_BYTES - 1_024);
    if is_preview {
        let commands = plan.commands.take().unwrap_or_else(|| job.commands());
        return Ok(preview(&plan, &user, &lines(commands, &server)));
    }
    check(&plan, order)?;
    user.admin.never_repeat_requests();
    let report = job.apply(work, &mut user);
    let failed = |error: ClientError| plan.items.iter().map(|_| Err(error.clone())).collect();
    Ok(results(&plan, &report.unwrap_or_else(failed)))
}

fn new_action() -> Uuid {
    let mut bytes = [0; 16];
    bytes.iter_mut().zip(new_salt()).for_each(|(byte, random)| *byte = random);
    uuid::Builder::from_random_bytes(bytes).into_uuid()
}

fn refusal(error: &ClientError) -> Refusal {
    let status = match error.kind() {
        Kind::Invalid => Status::BAD_REQUEST,
        _ if error.is_authorization_failure() => Status::FORBIDDEN,
        _ => Status::FAILED_DEPENDENCY,
    };
    let advice = match error.kind() {
        Kind::TimedOut => {
            ". The console could not check the change, so it has not sent it. That node may be \
             waiting for another node or for the quorum. See the Overview."
        }
        _ => "",
    };
    Refusal::new(status, format!("{error}{advice}"))
}

fn lines(commands: Vec<Command>, (address, is_secured): &(String, bool)) -> Vec<String> {
    let line = |command: Command| match command.option("bootstrap-server", address) {
        command if *is_secured => command.option("command-config", "client.properties").line(),
        command => command.line(),
    };
    commands.into_iter().map(line).collect::<Option<_>>().unwrap_or_default()
}

fn preview(plan: &Plan, user: &User, commands: &[String]) -> Value {
    let viewer = &user.viewer;
    let creates_any = viewer.allows(Operation::Create, Resource::CLUSTER);
    let lacking = plan.needs.iter().filter(|(operation, kind, name)| {
        !(viewer.allows(*operation, kind.named(name))
            || creates_any && *operation == Operation::Create)
    });
    let obstacles =
        lacking.map(|(operation, kind, name)| viewer.lack(*operation, kind.named(name)));
    json!({
        "title": plan.title,
        "items": Vec::from_iter(plan.items.iter().map(super::Item::json)),
        "warnings": plan.warnings,
        "obstacles": Vec::from_iter(obstacles),
        "commands": commands,
        "canUndo": plan.undo.is_some(),
        "confirmation": plan.confirmation,
        "pinned": plan.pinned,
        "state": digest(plan),
        "action": user.action.to_string(),
    })
}

/// It is the same on every node. It catches a stale tab, and is no defence against the user.
fn digest(plan: &Plan) -> String {
    let items = plan.items.iter().map(|it| (&it.name, &it.old, &it.new));
    let state = (Vec::from_iter(items), plan.basis.to_string());
    format!("{:016x}", BuildHasherDefault::<DefaultHasher>::default().hash_one(state))
}

fn check(plan: &Plan, order: &Order) -> Result<()> {
    if order.cursor.is_none() && order.state != Some(digest(plan)) {
        let line = "The state has changed since the preview. Preview the change again.";
        return Err(Refusal::new(Status::CONFLICT, line));
    }
    if plan.items.is_empty() {
        return Err(Refusal::invalid("There is nothing to change."));
    }
    match &plan.confirmation {
        Some(name) if order.confirmation.as_ref() != Some(name) => {
            Err(Refusal::invalid(format!("Type {name} to confirm this change.")))
        }
        _ => Ok(()),
    }
}

fn results(plan: &Plan, report: &Report) -> Value {
    let items = plan.items.iter().enumerate().map(|(at, item)| {
        let error = report.results.get(at).and_then(|it| it.as_ref().err());
        let mut json = item.json();
        json["error"] = error.map(ToString::to_string).into();
        json["outcome"] = match error.map(outcome) {
            None => "done",
            Some(Outcome::Unknown(_)) => "unknown",
            Some(_) => "refused",
        }
        .into();
        json
    });
    json!({
        "items": Vec::from_iter(items),
        "summary": report.summary,
        "cursor": report.cursor,
        "undo": plan.undo.as_ref().map(|(job, form)| json!({ "job": job, "form": form })),
    })
}
