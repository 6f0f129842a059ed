//! Thread pools for work that blocks or runs long.
//!
//! All shards share two small pools, for file system calls and for CPU-heavy work,
//! so that a file operation never waits behind a batch. Threads start on demand and run on the CPUs
//! of the thread that started the shards. Each further file system gets its own pool for file
//! system calls, so that a hung disk delays no other. The calls that a commit may wait for have
//! another pool on each file system, so that they never queue behind seals or deletions.
//!
//! Jobs start in order of arrival. A file system call runs even if its caller has gone, whereas
//! CPU-heavy work is then skipped. A panic in a job aborts the process.
//!
//! A thread without a job sleeps at once. A job wakes the thread that fell asleep last, whose
//! memory is most likely in a CPU's cache.

use std::{
    collections::VecDeque,
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle, Thread},
};

use super::{lookups::Lookups, tasks::AbortOnPanic};
use crate::{
    io::{oneshot, sys},
    limits::{BLOCKING_THREADS, LONG_WORK_THREADS},
};

type Work = Box<dyn FnOnce() + Send>;

/// A device number, and whether the pool is the one for commits.
type PoolKey = (u64, bool);

/// A handle on the threads; clones share them. They end with [`Blocking::finish`].
#[derive(Clone)]
pub(in crate::io) struct Blocking {
    files: ThreadPool,
    /// The pools of the file systems. The first one is `files`.
    devices: Arc<Mutex<Vec<(PoolKey, ThreadPool)>>>,
    long: ThreadPool,
    lookups: Lookups,
}

/// Some threads and the work that waits for them.
#[derive(Clone)]
struct ThreadPool {
    name: &'static str,
    threads_max: usize,
    /// A thread would else inherit the only CPU of the shard that starts it; empty if unknown.
    cpus: Arc<[usize]>,
    queue: Arc<Mutex<Queue>>,
}

#[derive(Default)]
struct Queue {
    /// `None` ends the thread that takes it.
    jobs: VecDeque<Option<Work>>,
    /// The threads that sleep, in the order in which they fell asleep.
    idle: Vec<Thread>,
    threads: Vec<JoinHandle<()>>,
}

impl Blocking {
    /// To be called by a thread that is not pinned.
    pub(super) fn new(shards: usize) -> Self {
        let cpus: Arc<[usize]> = sys::allowed_cpus().unwrap_or_default().into();
        Self {
            files: ThreadPool::new("blocking", BLOCKING_THREADS, cpus.clone()),
            devices: Arc::default(),
            lookups: Lookups::new(cpus.clone()),
            long: ThreadPool::new("long-work", LONG_WORK_THREADS.max(shards), cpus),
        }
    }

    /// A handle whose file system calls run on the threads of `device`.
    pub(in crate::io) fn for_device(&self, device: u64, is_for_commits: bool) -> Self {
        let key = (device, is_for_commits);
        let mut devices = self.devices.lock().unwrap_or_else(PoisonError::into_inner);
        let at = devices.iter().position(|(known, _)| *known == key).unwrap_or_else(|| {
            let pool = match devices.is_empty() {
                true => self.files.clone(),
                false => ThreadPool::new("blocking", BLOCKING_THREADS, self.files.cpus.clone()),
            };
            devices.push((key, pool));
            devices.len() - 1
        });
        Self { files: devices[at].1.clone(), ..self.clone() }
    }

    /// Runs `work`, a call to the file system. As many wait as callers wait for answers.
    pub(in crate::io) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let (done, answer) = oneshot::channel();
        self.start(Box::new(move || done.send(work())));
        answer.await.expect("work is finished once it is queued")
    }

    /// Runs `work`, a call to the file system, some time, for nobody.
    pub(in crate::io) fn start(&self, work: Work) {
        self.files.start(work);
    }

    /// Runs `work`, which computes long. As many wait as callers wait for answers; that of a caller
    /// who gave up, as all do when their shard ends, is dropped when its turn comes.
    pub(in crate::io) async fn run_long<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.long.run_if_awaited(work).await
    }

    /// Name lookups, which use neither pool.
    pub(in crate::io) fn lookups(&self) -> &Lookups {
        &self.lookups
    }

    /// Waits for the threads to finish what is queued, and ends them. A handle that outlives this
    /// call keeps nobody waiting.
    pub(super) fn finish(self) {
        let devices = mem::take(&mut *self.devices.lock().unwrap_or_else(PoisonError::into_inner));
        devices.into_iter().for_each(|(_, pool)| pool.finish());
        self.files.finish();
        self.long.finish();
    }
}

impl ThreadPool {
    fn new(name: &'static str, threads_max: usize, cpus: Arc<[usize]>) -> Self {
        Self { name, threads_max, cpus, queue: Arc::default() }
    }

    async fn run_if_awaited<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let (done, answer) = oneshot::channel();
        self.start(Box::new(move || {
            if done.is_awaited() {
                done.send(work());
            }
        }));
        answer.await.expect("work that is waited for is done")
    }

    fn start(&self, work: Work) {
        let mut queue = lock(&self.queue);
        queue.jobs.push_back(Some(work));
        if let Some(thread) = queue.idle.pop() {
            drop(queue);
            thread.unpark();
        } else if queue.threads.len() < self.threads_max {
            let name = format!("{}-{}", self.name, queue.threads.len());
            let pool = self.clone();
            #[expect(clippy::disallowed_methods, reason = "one of `threads_max`")]
            let started = thread::Builder::new().name(name).spawn(move || pool.serve());
            match started {
                Ok(thread) => queue.threads.push(thread),
                // With one thread at least, work only waits longer.
                Err(error) => {
                    assert!(!queue.threads.is_empty(), "no thread for blocking work: {error}");
                }
            }
        }
    }

    fn finish(self) {
        let mut queue = lock(&self.queue);
        let threads = mem::take(&mut queue.threads);
        queue.jobs.extend(threads.iter().map(|_| None));
        queue.idle.drain(..).for_each(|thread| thread.unpark());
        drop(queue);
        for thread in threads {
            thread.join().expect("a panic in blocking work ends the process");
        }
    }

    fn serve(&self) {
        // Where it cannot move it works all the same, in turn with its shard.
        let _moved = sys::keep_on(&self.cpus);
        while let Some(work) = self.next_job() {
            let guard = AbortOnPanic("blocking work");
            work();
            drop(guard);
        }
    }

    fn next_job(&self) -> Option<Work> {
        let this = thread::current();
        loop {
            let mut queue = lock(&self.queue);
            // A thread may wake up without having been chosen.
            queue.idle.retain(|other| other.id() != this.id());
            if let Some(job) = queue.jobs.pop_front() {
                return job;
            }
            queue.idle.push(this.clone());
            drop(queue);
            thread::park();
        }
    }
}

fn lock(queue: &Mutex<Queue>) -> MutexGuard<'_, Queue> {
    queue.lock().unwrap_or_else(PoisonError::into_inner)
}
