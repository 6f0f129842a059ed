//! What a job is: it turns a form into a plan, and carries the plan out. The rest is the frame's.

use millrace_engine::acl::{CLUSTER_NAME, Operation, ResourceType};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{Command, User};
use crate::{
    audit::Outcome,
    client::error::{ClientError, Kind, Result},
    wire::ErrorCode,
};

/// The JSON of a form. A job reports a wrong input with `ClientError::invalid`.
///
/// A preview calls `plan`. Applying calls `plan` again with the [pinned](Plan::pinned) form, and
/// calls `apply` only if the two plans agree.
pub(super) trait Job: DeserializeOwned {
    /// What `plan` has computed for `apply`.
    type Work;

    /// The commands that do the same. A console that cannot act as its user shows only these.
    fn commands(&self) -> Vec<Command>;

    /// Reads the state, and changes nothing.
    fn plan(&self, user: &mut User) -> Result<(Plan, Self::Work)>;

    /// Makes the change, or one step of it. An error is the result of every item.
    fn apply(&self, work: Self::Work, user: &mut User) -> Result<Report>;
}

/// What a change would do. It never holds a secret.
#[derive(Default)]
pub(super) struct Plan {
    /// Such as "Delete the topic orders".
    pub(super) title: String,
    /// Without items, there is nothing to apply.
    pub(super) items: Vec<Item>,
    /// Other state that must stay the same until the plan is applied, such as topic IDs.
    pub(super) basis: Value,
    /// Fields that replace the form's for applying, such as the offsets that "latest" meant.
    pub(super) pinned: Value,
    pub(super) warnings: Vec<String>,
    /// The name that the user must type.
    pub(super) confirmation: Option<String>,
    /// The permissions without which the page disables its button. Only the broker enforces them.
    pub(super) needs: Vec<(Operation, ResourceType, String)>,
    /// These replace [`Job::commands`], if the state makes them more exact.
    pub(super) commands: Option<Vec<Command>>,
    /// The job and the form that restore the old values.
    pub(super) undo: Option<(&'static str, Value)>,
}

impl Plan {
    /// A plan without items yet, which needs `operation` on the cluster.
    pub(super) fn on_cluster(operation: Operation, title: impl Into<String>) -> Self {
        let needs = vec![(operation, ResourceType::Cluster, CLUSTER_NAME.to_owned())];
        Self { title: title.into(), needs, ..Self::default() }
    }
}

/// A partition, a setting, an ACL or whatever else has a result of its own.
pub(super) struct Item {
    pub(super) name: String,
    /// `None` if it does not exist yet.
    pub(super) old: Option<String>,
    /// `None` if it is removed.
    pub(super) new: Option<String>,
    /// The effect in words. Figures that keep changing belong here, because only another name or
    /// value makes a preview stale.
    pub(super) note: String,
    /// The fields of the page's address that shows the item's record.
    pub(super) link: Option<Value>,
}

impl Item {
    pub(super) fn new(name: impl Into<String>, old: Option<String>, new: Option<String>) -> Self {
        Self { name: name.into(), old, new, note: String::new(), link: None }
    }

    pub(super) fn with_note(self, note: impl Into<String>) -> Self {
        Self { note: note.into(), ..self }
    }

    pub(super) fn json(&self) -> Value {
        let Self { name, old, new, note, link } = self;
        let mut json = json!({ "name": name, "old": old, "new": new, "note": note });
        if let Some(link) = link {
            json["link"] = link.clone();
        }
        json
    }
}

/// What became of a plan. Collect it from the items' results. The default says that all are done.
#[derive(Default)]
pub(super) struct Report {
    /// In the order of the items. An item without an entry has not failed.
    pub(super) results: Vec<Result<()>>,
    /// Such as "Sent 200 of 950 records."
    pub(super) summary: String,
    /// If work is left: the next step's [`User::cursor`]. The page asks for that step unless an
    /// item has failed or the user stops it. Only the first step is compared with the preview.
    pub(super) cursor: Option<Value>,
}

impl FromIterator<Result<()>> for Report {
    fn from_iter<I: IntoIterator<Item = Result<()>>>(results: I) -> Self {
        Self { results: results.into_iter().collect(), ..Self::default() }
    }
}

/// What has become of a change that ended with `error`, for the dialog and for the audit log.
pub(super) fn outcome(error: &ClientError) -> Outcome {
    let code = match (error.code(), error.kind()) {
        (_, Kind::TimedOut) => ErrorCode::RequestTimedOut,
        (_, Kind::Unreachable) => ErrorCode::NetworkException,
        (_, Kind::Protocol) if !error.is_unsupported_api() => ErrorCode::UnknownServerError,
        (ErrorCode::None, _) => ErrorCode::InvalidRequest,
        (code, _) => code,
    };
    Outcome::of_code(code.code())
}
