//! File operations on the epoll backend, as blocking calls on threads.
//!
//! A shard has a queue and a few threads for each file system, so a hung disk delays no other disk,
//! shard or socket. As on io_uring, operations that are in flight together may run in any order,
//! and none is retried.
//!
//! A job owns its buffers and a handle on its descriptor until it is back on the shard. Cancelling
//! removes a job that has not started. A running job is left to finish.

use std::{
    collections::VecDeque,
    io, mem,
    os::fd::{AsFd, OwnedFd},
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
};

use crossbeam::queue::SegQueue;

use super::result_of;
use crate::{
    io::{
        buf::{IoRange, TailBuf},
        port::Port,
        ring::slot::{Completion, DiskQueue, FileCall, Hold, Key, Slots},
        runtime::tasks::AbortOnPanic,
        sys,
    },
    limits::EPOLL_DISK_THREADS,
};

/// The file systems of one shard.
pub(super) struct Disks {
    /// Indexed by [`DiskQueue`].
    disks: Vec<Disk>,
    outbox: Arc<Outbox>,
    /// The CPUs of the threads. If it is empty, they inherit those of the shard.
    cpus: Arc<[usize]>,
}

/// The way back to the shard.
struct Outbox {
    /// Jobs that have run, each with its result.
    finished: SegQueue<(Job, i32)>,
    port: Arc<Port>,
}

struct Disk {
    device: u64,
    queue: Arc<Queue>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct Queue {
    state: Mutex<QueueState>,
    changed: Condvar,
}

#[derive(Default)]
struct QueueState {
    jobs: VecDeque<Job>,
    idle_threads: usize,
    is_closed: bool,
}

struct Job {
    key: Key,
    call: FileCall,
    fd: Arc<OwnedFd>,
    ranges: Vec<IoRange>,
    buffer: Option<TailBuf>,
}

impl Disks {
    pub(super) fn new(port: Arc<Port>) -> Self {
        let outbox = Arc::new(Outbox { finished: SegQueue::new(), port });
        Self { disks: Vec::new(), outbox, cpus: Arc::default() }
    }

    pub(super) fn keep_threads_on(&mut self, cpus: &[usize]) {
        self.cpus = cpus.into();
    }

    /// The queue of the file system with this device number. Its first thread starts here, so that
    /// no later operation fails for lack of one.
    pub(super) fn queue_of(&mut self, device: u64) -> io::Result<DiskQueue> {
        if let Some(known) = self.disks.iter().position(|disk| disk.device == device) {
            return Ok(DiskQueue(known));
        }
        let mut disk = Disk { device, queue: Arc::default(), threads: Vec::new() };
        disk.add_thread(&self.outbox, &self.cpus).map_err(|error| {
            io::Error::other(format!("cannot start a disk thread: {error}; raise `ulimit -u`"))
        })?;
        self.disks.push(disk);
        Ok(DiskQueue(self.disks.len() - 1))
    }

    /// Queues `call`, with the buffers in `hold`.
    pub(super) fn start(&mut self, queue: DiskQueue, key: Key, call: FileCall, hold: &mut Hold) {
        let fd = hold.fd.clone().expect("a file operation has a descriptor");
        let (ranges, buffer) = (mem::take(&mut hold.ranges), hold.buffer.take());
        let disk = &mut self.disks[queue.0];
        let mut state = disk.queue.lock();
        state.jobs.push_back(Job { key, call, fd, ranges, buffer });
        let has_idle_thread = state.jobs.len() <= state.idle_threads;
        drop(state);
        if has_idle_thread {
            disk.queue.changed.notify_one();
        } else if disk.threads.len() < EPOLL_DISK_THREADS {
            let _the_job_only_waits_longer = disk.add_thread(&self.outbox, &self.cpus);
        }
    }

    /// Takes a job back if it has not started; returns whether it did.
    pub(super) fn withdraw(&self, queue: DiskQueue, key: Key, hold: &mut Hold) -> bool {
        let mut state = self.disks[queue.0].queue.lock();
        let at = state.jobs.iter().position(|job| job.key == key);
        let Some(job) = at.and_then(|at| state.jobs.remove(at)) else { return false };
        job.return_buffers(hold);
        true
    }

    /// The completion of a job that has run.
    pub(super) fn next_completion(&self, slots: &mut Slots) -> Option<Completion> {
        let (job, result) = self.outbox.finished.pop()?;
        let key = job.key;
        job.return_buffers(&mut slots.get(key).hold);
        Some(Completion::last(key, result))
    }
}

impl Disk {
    fn add_thread(&mut self, outbox: &Arc<Outbox>, cpus: &Arc<[usize]>) -> io::Result<()> {
        let name = format!("disk-{}-{}", outbox.port.shard, self.threads.len());
        let (queue, outbox, cpus) = (self.queue.clone(), outbox.clone(), cpus.clone());
        let serve = move || {
            let _works_on_any_cpu = sys::keep_on(&cpus);
            let _guard = AbortOnPanic("a file operation");
            while let Some(mut job) = queue.next_job() {
                let result = result_of(job.run());
                outbox.finished.push((job, result));
                outbox.port.notify();
            }
        };
        #[expect(clippy::disallowed_methods, reason = "one of `EPOLL_DISK_THREADS`")]
        let thread = thread::Builder::new().name(name).spawn(serve)?;
        self.threads.push(thread);
        Ok(())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.queue.lock().is_closed = true;
        self.queue.changed.notify_all();
        for thread in self.threads.drain(..) {
            thread.join().expect("a panic in a file operation ends the process");
        }
    }
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a job; `None` once the queue is closed and empty.
    fn next_job(&self) -> Option<Job> {
        let mut state = self.lock();
        while state.jobs.is_empty() && !state.is_closed {
            state.idle_threads += 1;
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
            state.idle_threads -= 1;
        }
        state.jobs.pop_front()
    }
}

impl Job {
    fn run(&mut self) -> io::Result<usize> {
        let file = self.fd.as_fd();
        match self.call {
            FileCall::Write { offset, flags } => {
                sys::write_ranges(file, &self.ranges, offset, flags)
            }
            FileCall::Read { length, offset } => {
                let buffer = self.buffer.as_mut().expect("a read has a buffer");
                sys::read_into_spare(file, buffer, length, offset)
            }
            FileCall::SyncData => sys::sync_data(file).map(|()| 0),
        }
    }

    fn return_buffers(self, hold: &mut Hold) {
        (hold.ranges, hold.buffer) = (self.ranges, self.buffer);
    }
}
