//! Decides whether this broker may change the bucket (rule 8), and notices a store that is down.
//!
//! It may if its metadata is no older than the backup, the store has passed its test at this
//! address, and no other process runs as the same node of the same cluster.

use std::{pin::pin, rc::Rc};

use super::worker::{Phase, Worker};
use crate::{
    error::{Error, Kind, Result},
    io::{Env, race},
    limits::{
        TIER_DEPUTY_INTERVALS, TIER_GUARD_INTERVALS, TIER_RESPONSE_INTERVALS, TIER_STARTUP_RACES,
    },
    meta::TierChange,
    planted::{Bug, is_planted},
    shard::partition::remote::shared::{Access, Task},
    tier::{self, Age, Backup, Liveness, Presence, Root},
    types::{TierId, TierProblem},
};

/// Runs until the shard stops.
pub(super) async fn run<E: Env>(worker: Rc<Worker<E>>) {
    assert_eq!(worker.context().id().0, 0, "one shard decides for the broker");
    while is_running(&worker) {
        match worker.owner() {
            Ok(root) => Box::pin(Guard::new(&worker, root).run()).await,
            Err(_) => worker.env().sleep(worker.interval() / 8).await,
        }
    }
}

fn is_running<E: Env>(worker: &Worker<E>) -> bool {
    !worker.is_stopping() && worker.phase() < Phase::Leaving
}

/// Marks this broker as stopped, so that neither its successor nor a restore waits for it.
pub(super) async fn sign_off<E: Env>(worker: &Worker<E>, root: TierId) -> Result<()> {
    let (root, node) = (Root::new(worker.bucket(), root), worker.image().node_id());
    let presence = root.presence(node).await?;
    if presence.place != worker.place() {
        return Ok(());
    }
    root.write_presence(node, &presence.next(presence.place, Liveness::Stopped)).await
}

struct Guard<'a, E: Env> {
    worker: &'a Worker<E>,
    root: Root,
    /// The first bytes of the backup that was read last, and its age.
    backup: Option<(Vec<u8>, Age)>,
    /// The looks since the store was last found to have passed its test.
    verdict_age: Option<u32>,
    /// The name of a test that has failed, and may have left its object.
    failed_test: Option<u64>,
    /// What a test has found wrong with the store.
    fault: Option<String>,
    /// A generation that a copy of this broker's disk may have, and which is to be left behind.
    copied_generation: Option<u32>,
    has_tested: bool,
    failures: u32,
}

impl<'a, E: Env> Guard<'a, E> {
    fn new(worker: &'a Worker<E>, root: TierId) -> Self {
        let copied_generation = Some(worker.image().tier_generation()).filter(|it| *it > 0);
        let (backup, verdict_age, failed_test, fault, has_tested, failures) = Default::default();
        let root = Root::new(worker.bucket(), root);
        Self {
            worker,
            root,
            backup,
            verdict_age,
            failed_test,
            fault,
            copied_generation,
            has_tested,
            failures,
        }
    }

    fn is_current(&self) -> bool {
        is_running(self.worker) && self.worker.owner().is_ok_and(|id| id == self.root.id())
    }

    /// Runs while the cluster has this root tier.
    async fn run(mut self) {
        let (worker, env) = (self.worker, self.worker.env());
        worker.shared().set_problem(Task::Guard, None);
        self.announce(if worker.is_read_only() { Access::Denied } else { Access::Checking });
        while self.is_current() {
            let quarters = match Box::pin(self.look()).await {
                Ok(is_decided) => {
                    self.failures = 0;
                    worker.shared().set_problem(Task::Guard, None);
                    if is_decided { 4 * TIER_GUARD_INTERVALS } else { 0 }
                }
                Err(error) => {
                    self.fail(&error);
                    if self.failures == 1 && error.kind() == Kind::Retry {
                        1
                    } else {
                        4 * TIER_GUARD_INTERVALS
                    }
                }
            };
            for _ in (0..quarters).take_while(|_| self.is_current()) {
                env.sleep(worker.interval() / 4).await;
            }
        }
    }

    fn announce(&self, access: Access) {
        assert!(access == Access::Denied || !self.worker.is_read_only(), "a drill only reads");
        if self.worker.shared().access() != access {
            self.worker.shared().set_access(access);
            self.worker.host().announce(access);
        }
    }

    /// One failure is no problem yet, because a member's metadata can lag behind the backup. An
    /// outage leaves the access as it is.
    fn fail(&mut self, error: &Error) {
        self.failures = self.failures.saturating_add(1);
        let (problem, kind) = match error.kind() {
            Kind::Invalid => (TierProblem::StoreUnsafe, Kind::Invalid),
            _ if self.failures == 1 => return,
            Kind::Fenced => (TierProblem::LockedOut, Kind::Invalid),
            _ => (TierProblem::StoreFailing, Kind::Retry),
        };
        if kind == Kind::Invalid || self.worker.shared().writer().is_none() {
            self.announce(Access::Denied);
        }
        self.complain(problem, &Error::new(kind, error.to_string()));
    }

    /// Logs a problem when it is new, and again about once a minute.
    fn complain(&self, problem: TierProblem, error: &Error) {
        let (shared, problem) = (self.worker.shared(), (problem, error.to_string()));
        if !shared.problems().contains(&problem) || self.failures.is_multiple_of(30) {
            self.worker.report(format_args!("use the bucket"), error);
        }
        shared.set_problem(Task::Guard, Some(problem));
    }

    /// Returns `false` if it must look again at once. The order of the reads matters: a broker
    /// writes its last backup before it signs off, and a deleted root loses its backup first.
    async fn look(&mut self) -> Result<bool> {
        let (worker, node) = (self.worker, self.worker.image().node_id());
        let is_new = worker.image().tier_generation() == 0;
        if !worker.is_read_only() && worker.image().is_restore_drill() {
            let text = "this cluster was filled by a read-only restore; start it with \
                        millrace.tier.read.only=true, or delete its log directories";
            return Err(Error::new(Kind::Fenced, text));
        }
        let presence = match self.read_presence().await {
            outcome if worker.is_read_only() => return outcome.map(|_| true),
            // A directory that stands in for a bucket exists only after its first write.
            Err(_) if is_new && !self.has_tested => {
                return self.test_store().await.map(|()| false);
            }
            outcome => outcome?,
        };
        let age = self.read_age(is_new).await?;
        age.check(&worker.image())?;
        self.check_verdict().await?;
        let is_foreign = presence.place != worker.place() && presence.liveness != Liveness::Stopped;
        if is_foreign && !is_planted(Bug::TrustCopiedDisk) {
            let pause = async || worker.env().sleep(worker.interval()).await;
            let text = format!(
                "another process runs as node {} of this cluster, so one of the two was started \
                 from a copy of the other's disk",
                node.0
            );
            let twin = tier::ask(&[(self.root.clone(), node)], pause).await?;
            return twin.map_or(Ok(false), |_| Err(Error::new(Kind::Fenced, text)));
        }
        if !self.is_current() {
            return Ok(true);
        }
        if presence.liveness != Liveness::Running {
            self.root
                .write_presence(node, &presence.next(worker.place(), Liveness::Running))
                .await?;
        }
        if presence.liveness == Liveness::Asked {
            self.copied_generation = Some(worker.image().tier_generation());
        }
        self.announce(Access::Granted(self.root.id()));
        self.leave_copies_behind(age).await;
        Ok(true)
    }

    /// A store that hangs is a problem long before the request times out.
    async fn read_presence(&self) -> Result<Presence> {
        let (worker, limit) = (self.worker, self.worker.interval() * TIER_RESPONSE_INTERVALS);
        let mut read = pin!(self.root.presence(worker.image().node_id()));
        if let Some(outcome) = race(&mut read, worker.env().sleep(limit)).await {
            return outcome;
        }
        self.complain(
            TierProblem::StoreFailing,
            &Error::new(Kind::Retry, "the store does not respond"),
        );
        read.await
    }

    /// A corrupt backup counts as the oldest, so that the janitor replaces it.
    async fn read_age(&mut self, is_new: bool) -> Result<Age> {
        let Some(head) = self.root.head().await? else {
            return if is_new { Ok(Age::default()) } else { Err(self.root.missing()) };
        };
        if let Some((_, age)) = self.backup.as_ref().filter(|(known, _)| *known == head) {
            return Ok(*age);
        }
        let (bytes, _) = self.root.find_backup().await?.ok_or_else(|| self.root.missing())?;
        let id = self.root.id();
        let decode = move || Backup::decode(&bytes, id).map(|it| it.age()).unwrap_or_default();
        let age = self.worker.env().run_long(decode).await;
        self.backup = Some((head, age));
        Ok(age)
    }

    fn address(&self) -> String {
        let image = self.worker.image();
        let address = |it: &crate::config::TierConfig| {
            format!(
                "{} {}",
                it.url.trim_end_matches('/'),
                it.endpoint.as_deref().unwrap_or_default()
            )
        };
        image.config().tier().map(address).unwrap_or_default()
    }

    /// One failed test is final for all brokers, until an operator deletes its result.
    async fn check_verdict(&mut self) -> Result<()> {
        if let Some(age) = self.verdict_age.as_mut().filter(|age| **age < TIER_DEPUTY_INTERVALS) {
            *age += 1;
            return Ok(());
        }
        let address = self.address();
        loop {
            match self.root.verdict(&address).await?.filter(|_| self.fault.is_none()) {
                None => self.test_store().await?,
                Some(fault) if fault.is_empty() => break,
                Some(fault) => return Err(self.refusal(&fault)),
            }
        }
        self.verdict_age = Some(0);
        Ok(())
    }

    fn refusal(&self, fault: &str) -> Error {
        let key = self.root.key(&Root::verdict_name(&self.address()));
        let fault = crate::text::escape_controls(fault);
        Error::new(Kind::Invalid, format!("{fault}; after its repair, delete the object {key}"))
    }

    async fn test_store(&mut self) -> Result<()> {
        assert!(!self.worker.is_read_only(), "the test writes");
        let bucket = &**self.worker.bucket();
        if self.fault.is_none() {
            if let Some(random) = self.failed_test {
                tier::clean_up_check(bucket, random).await?;
            }
            let random = *self.failed_test.insert(self.worker.env().next_u64());
            match Box::pin(tier::check(bucket, TIER_STARTUP_RACES, random)).await {
                Err(error) if error.kind() == Kind::Invalid => self.fault = Some(error.to_string()),
                other => other?,
            }
            self.failed_test = None;
        }
        self.root.write_verdict(&self.address(), self.fault.as_deref().unwrap_or_default()).await?;
        self.has_tested = true;
        self.fault.take().map_or(Ok(()), |fault| Err(self.refusal(&fault)))
    }

    /// Raises the generation after a startup and after a question, so that every copy of a disk
    /// from before is older than the backup for good.
    async fn leave_copies_behind(&mut self, backup: Age) {
        let (worker, generation) = (self.worker, self.worker.image().tier_generation());
        self.copied_generation.take_if(|copied| *copied < generation);
        if self.copied_generation.is_some() && backup.generation == generation && generation > 0 {
            let raise = worker.submit(vec![TierChange::Ready(self.root.id(), generation + 1)]);
            let _the_next_look_repeats_it =
                race(raise, worker.env().sleep(worker.interval())).await;
        }
    }
}
