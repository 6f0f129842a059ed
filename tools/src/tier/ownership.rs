//! `millrace tier take-back` and `millrace tier start-over`. The brokers do the work.

use clap::Args;
use millrace_engine::config::{TierAction, TierRequest};
use millrace_net::client::admin::{Admin, Resource};

use super::brokers;
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    output::{Output, confirm},
};

#[derive(Debug, Args)]
pub(crate) struct Ownership {
    #[command(flatten)]
    administration: Administration,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

impl Ownership {
    pub(crate) fn run(self, action: TierAction) -> Outcome {
        let mut admin = self.administration.connect()?;
        let request = match brokers::running(&mut admin)? {
            Some(running) if running.action == action => running,
            Some(_) => return Err(Failure::line("another task of `millrace tier` is in progress")),
            None => self.start(&mut admin, action)?,
        };
        // The broker that is asked may not have the request yet.
        let mut unchanged = 0;
        brokers::wait(&mut admin, self.administration.timeout_ms(), |admin| {
            if brokers::running(admin)?.is_some() {
                return Ok(Some("finish".to_owned()));
            }
            let statuses = brokers::statuses(admin)?;
            if statuses.iter().all(|it| it.backup.as_ref() == Some(&request.backup)) {
                unchanged += 1;
                if unchanged < 15 {
                    return Ok(Some("begin".to_owned()));
                }
                return Err(Failure::line(
                    "the bucket has none of this cluster's folders; check millrace.tier.url, or \
                     run `millrace tier start-over`",
                ));
            }
            Ok(statuses.iter().any(|it| !it.may_write).then(|| "use the bucket".to_owned()))
        })?;
        let mut output = Output::new();
        output
            .line("This cluster owns its bucket. `millrace cluster health` shows any problem.")?;
        output.flush()
    }

    fn start(&self, admin: &mut Admin, action: TierAction) -> Outcome<TierRequest> {
        for id in brokers::ids(admin)? {
            let mut setting = |name| brokers::setting(admin, &Resource::Broker(id), name);
            let is_read_only = setting("millrace.tier.read.only")?.as_deref() == Some("true");
            if is_read_only || setting("millrace.tier.url")?.is_none() {
                let text = format!("broker {id} has no millrace.tier.url that it may write to");
                return Err(Failure::line(text));
            }
        }
        let statuses = brokers::statuses(admin)?;
        if statuses.iter().all(|it| it.may_write && it.problems.is_empty()) {
            return Err(Failure::line("this cluster owns its bucket, and has no problem with it"));
        }
        let mut request = TierRequest::default();
        let backup = statuses.into_iter().find_map(|it| it.backup);
        request.backup =
            backup.ok_or_else(|| Failure::line("this cluster has never had a bucket"))?;
        request.action = action;
        if !self.yes {
            confirm(match action {
                TierAction::TakeBack => {
                    "Lock every other cluster out of this cluster's topics, and leave out the \
                     records that it has added?"
                }
                _ => "Give up all records that are only in the old bucket?",
            })?;
        }
        brokers::start(admin, &request)?;
        Ok(request)
    }
}
