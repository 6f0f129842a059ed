//! The consumers of one group, in crews of a few for each process: who joins, leaves or is killed
//! when.
//!
//! Owns the processes. Chance decides what happens next, as the seed says; how far the group is by
//! then is no matter.

use std::{
    env,
    io::Write,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use millrace_tests::{
    install::Outcome,
    kernel::{self, uptime_us},
    random::Random,
};

use crate::{Protocol, journal};

/// Consumers of a process, which die together.
const CREW: usize = 5;
/// Of a hundred events so many kill a crew; the others have one consumer leave.
const KILL_PERCENT: usize = 20;
/// Between two events, in milliseconds.
const PAUSE_MS: (u64, u64) = (1_000, 5_000);
/// How long somebody is away who has left or was killed, in milliseconds.
const AWAY_MS: (u64, u64) = (500, 8_000);
/// A crew leaves its group and ends within this time.
const END_LIMIT: Duration = Duration::from_secs(60);

/// What happened to a crowd.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    /// Processes that were killed.
    pub killed: usize,
    /// Consumers that were told to leave.
    pub left: usize,
}

/// The consumers of one group.
pub(crate) struct Crowd {
    /// How they share partitions, and the name of their group.
    pub protocol: Protocol,
    /// What happened so far.
    pub tally: Tally,
    bootstrap: String,
    folder: PathBuf,
    random: Random,
    crews: Vec<Crew>,
    started: usize,
    next_event: Instant,
}

/// The place of a process.
struct Crew {
    seats: usize,
    state: State,
}

enum State {
    /// There is none until then.
    Away(Instant),
    Here(Running),
}

struct Running {
    process: Child,
    /// With what the names of its journals begin.
    name: String,
    /// For each seat when a consumer joins again, where there is none.
    back_at: Vec<Option<Instant>>,
}

impl Crowd {
    /// A group of so many consumers that are about to come, with their journals in `folder`.
    pub(crate) fn new(
        bootstrap: &str,
        protocol: Protocol,
        consumers: usize,
        folder: &Path,
        seed: u64,
    ) -> Self {
        let now = Instant::now();
        let crew =
            |first: usize| Crew { seats: CREW.min(consumers - first), state: State::Away(now) };
        Self {
            protocol,
            tally: Tally::default(),
            bootstrap: bootstrap.to_owned(),
            folder: folder.to_owned(),
            random: Random::new(seed),
            crews: (0..consumers).step_by(CREW).map(crew).collect(),
            started: 0,
            next_event: now,
        }
    }

    /// Has happen what is due.
    ///
    /// # Errors
    /// A process cannot be started, or has ended by itself.
    pub(crate) fn tick(&mut self) -> Outcome<()> {
        let now = Instant::now();
        self.bring_back(now)?;
        if now < self.next_event {
            return Ok(());
        }
        self.next_event = now + self.time(PAUSE_MS);
        let back_at = now + self.time(AWAY_MS);
        let at = self.random.below(self.crews.len());
        let is_kill = self.random.below(100) < KILL_PERCENT;
        let crew = &mut self.crews[at];
        let State::Here(running) = &mut crew.state else { return Ok(()) };
        if is_kill {
            running.kill(&self.folder)?;
            crew.state = State::Away(back_at);
            self.tally.killed += 1;
            return Ok(());
        }
        let seat = self.random.below(crew.seats);
        if running.back_at[seat].is_none() {
            running.order("leave", seat)?;
            running.back_at[seat] = Some(back_at);
            self.tally.left += 1;
        }
        Ok(())
    }

    /// Has all be there, and stay.
    ///
    /// # Errors
    /// As [`Crowd::tick`].
    pub(crate) fn gather(&mut self) -> Outcome<()> {
        self.bring_back(Instant::now() + Duration::from_millis(AWAY_MS.1))
    }

    /// Has all leave, and waits until they have.
    ///
    /// # Errors
    /// A process that does not end in time, or that says that something went wrong.
    pub(crate) fn leave(&mut self) -> Outcome<()> {
        let crews = std::mem::take(&mut self.crews);
        let running = crews.into_iter().filter_map(|crew| match crew.state {
            State::Here(running) => Some(running),
            State::Away(_) => None,
        });
        let mut all: Vec<Running> = running.collect();
        // The end of their input.
        all.iter_mut().for_each(|running| drop(running.process.stdin.take()));
        for running in &mut all {
            let name = &running.name;
            match kernel::wait_within(END_LIMIT, &mut running.process)? {
                Some(status) if status.success() => {}
                Some(status) => return Err(format!("the crew {name} ended with {status}").into()),
                None => return Err(format!("the crew {name} does not end").into()),
            }
        }
        Ok(())
    }

    /// Starts crews and consumers that are to be back by `now`.
    fn bring_back(&mut self, now: Instant) -> Outcome<()> {
        for at in 0..self.crews.len() {
            if matches!(self.crews[at].state, State::Away(until) if until <= now) {
                let seats = self.crews[at].seats;
                self.crews[at].state = State::Here(self.start(seats)?);
            }
            if let State::Here(running) = &mut self.crews[at].state {
                running.bring_back(now)?;
            }
        }
        Ok(())
    }

    fn start(&mut self, seats: usize) -> Outcome<Running> {
        let name = format!("{}-{:04}-", self.protocol.word(), self.started);
        self.started += 1;
        let mut command = Command::new(env::current_exe()?);
        command.args(["crew", &self.bootstrap, self.protocol.word()]).arg(&self.folder).arg(&name);
        kernel::end_with_parent(&mut command);
        let process = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
        let back_at = vec![Some(Instant::now()); seats];
        Ok(Running { process, name, back_at })
    }

    fn time(&mut self, (least_ms, most_ms): (u64, u64)) -> Duration {
        Duration::from_millis(self.random.between(least_ms, most_ms))
    }
}

impl Running {
    fn bring_back(&mut self, now: Instant) -> Outcome<()> {
        if let Some(status) = self.process.try_wait()? {
            return Err(format!("the crew {} ended by itself with {status}", self.name).into());
        }
        for seat in 0..self.back_at.len() {
            if self.back_at[seat].is_some_and(|back_at| back_at <= now) {
                self.order("join", seat)?;
                self.back_at[seat] = None;
            }
        }
        Ok(())
    }

    fn order(&mut self, word: &str, seat: usize) -> Outcome<()> {
        let input = self.process.stdin.as_mut().ok_or("a crew has an input")?;
        Ok(writeln!(input, "{word} {seat}")?)
    }

    /// Kills the process, and writes into its journals that it lived until then.
    fn kill(&mut self, folder: &Path) -> Outcome<()> {
        let at_us = uptime_us();
        self.process.kill()?;
        self.process.wait()?;
        Ok(journal::bury(folder, &self.name, at_us)?)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Both do nothing to one that has ended.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
