//! The start and the end of a run with schema registries, and a fault that is aimed at them.

use std::{cell::Cell, rc::Rc};

use millrace_engine::meta::{Command, SCHEMAS_TOPIC};

use super::{LIVENESS, World};
use crate::schemas::{self, Registries};

const ATTEMPTS: usize = 100;
const ATTEMPT_MS: usize = 300;

impl World {
    /// The same world with registries that race on all nodes.
    pub(crate) fn with_registries(self) -> Self {
        Self { registries: Some(Registries::default()), ..self }
    }

    pub(super) fn create_schemas(&mut self) -> Result<(), String> {
        if self.registries.is_some() {
            self.submit(Command::CreateTopic(schemas::topic()));
        }
        self.await_registrations()
    }

    fn await_registrations(&mut self) -> Result<(), String> {
        let Some(registries) = self.registries.clone() else { return Ok(()) };
        let before = registries.acknowledged();
        self.run_until("schemas are registered", |_| registries.acknowledged() > before + 2)
    }

    /// Cuts the leader of the registry's topic off, until another one has taken registrations.
    pub(super) fn isolate_schema_leader(&mut self) -> Result<(), String> {
        let leader =
            |it: &Self| Some(it.image.as_ref()?.topic(SCHEMAS_TOPIC)?.partitions[0].leader.0);
        self.heal();
        self.run_at_most(1_000, |_| false)?;
        let old = leader(self);
        let Some(at) = old.and_then(|it| usize::try_from(it - 1).ok()) else { return Ok(()) };
        self.say(format_args!("isolation of node {}, which leads the schemas", at + 1));
        for other in 0..self.machines.len() {
            self.wires.block(at, other);
            self.wires.block(other, at);
        }
        self.run_at_most(5_000, |world| leader(world) != old)?;
        self.run_at_most(1_000, |_| false)
    }

    /// Registrations must go on, and a new registry on each node must find every schema.
    pub(super) fn check_schemas(&mut self) -> Result<(), String> {
        self.await_registrations()?;
        let Some(registries) = self.registries.clone() else { return Ok(()) };
        for at in 0..self.machines.len() {
            let is_done = Rc::new(Cell::new(false));
            for _ in (0..ATTEMPTS).take_while(|_| !is_done.get()) {
                let done = is_done.clone();
                registries.audit(&self.machines[at], move || done.set(true));
                self.run_at_most(ATTEMPT_MS, |_| is_done.get())?;
            }
            if !is_done.get() {
                return Err(format!("{LIVENESS}: node {} cannot read the schemas", at + 1));
            }
        }
        self.step()?;
        self.registries = None;
        Ok(())
    }
}
