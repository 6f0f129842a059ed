//! The threads that ask the cluster on behalf of the console, each as a client of its own.
//!
//! They start with the first job, and end when [`Workers`] is dropped. Nobody waits for that,
//! because a call to a dead node may be in progress.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
        mpsc::{self, Receiver, RecvTimeoutError, SyncSender},
    },
    thread,
    time::Instant,
};

use super::refusal::{Refusal, Result};
use crate::{
    client::{admin::Admin, error::ClientError},
    limits::{CONSOLE_CALL_TIMEOUT_MS, CONSOLE_CLIENT_LIFETIME},
    monitor::{lock, own_client::OwnClient},
};

pub(super) type Job = Box<dyn FnOnce(&mut Connection) + Send>;

pub(super) struct Workers {
    client: OwnClient,
    queue: SyncSender<Job>,
    jobs: Arc<Mutex<Receiver<Job>>>,
    threads: usize,
    /// Only the thread that submits jobs uses it.
    started: AtomicUsize,
}

impl Workers {
    /// At most `waiting` jobs wait for one of the `threads`.
    pub(super) fn new(client: OwnClient, threads: usize, waiting: usize) -> Self {
        let (queue, jobs) = mpsc::sync_channel(waiting);
        Self {
            client,
            queue,
            jobs: Arc::new(Mutex::new(jobs)),
            threads,
            started: AtomicUsize::new(0),
        }
    }

    /// Queues a job, and never waits.
    pub(super) fn submit(&self, job: Job) -> Result<()> {
        while self.started.load(Ordering::Relaxed) < self.threads {
            let (client, jobs) = (self.client.clone(), self.jobs.clone());
            let run = move || work(&jobs, Connection { client, open: None });
            let thread = thread::Builder::new().name("console".to_owned()).spawn(run);
            thread.map_err(|why| Refusal::unavailable(format!("Cannot start a thread: {why}")))?;
            self.started.fetch_add(1, Ordering::Relaxed);
        }
        self.queue
            .try_send(job)
            .map_err(|_| Refusal::unavailable("The console is busy. Try again."))
    }
}

/// A worker's client, which connects on demand.
pub(super) struct Connection {
    client: OwnClient,
    open: Option<(Admin, Instant)>,
}

impl Connection {
    pub(super) fn admin(&mut self) -> std::result::Result<&mut Admin, ClientError> {
        let open = match self.open.take() {
            Some(open) => open,
            None => {
                let links = self.client.links("millrace-console", CONSOLE_CALL_TIMEOUT_MS);
                (Admin::connect_through(links)?, Instant::now())
            }
        };
        Ok(&mut self.open.insert(open).0)
    }
}

fn work(jobs: &Mutex<Receiver<Job>>, mut connection: Connection) {
    loop {
        let job = lock(jobs).recv_timeout(CONSOLE_CLIENT_LIFETIME);
        connection.open.take_if(|(_, since)| since.elapsed() >= CONSOLE_CLIENT_LIFETIME);
        match job {
            Ok(job) => job(&mut connection),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}
