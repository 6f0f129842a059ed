//! The writer of a single node's metadata log, which runs on a thread of its own.
//!
//! The writer plans the queued commands, commits their records with one fsync, publishes the image
//! and then sends the responses. In a cluster, [`MetaHandle`] forwards commands to the quorum.
//!
//! Invariant: an image is published only after its records are durable, and a command gets its
//! response only after that image is published. A write that runs out of disk space fails only its
//! own group. After any other failed write or fsync, all later commands are refused, and the
//! published images stay valid.

use std::{
    fmt,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread::{self, JoinHandle},
};

use crossbeam::channel::{self, Receiver, Sender, TrySendError};

use super::{
    image::{Image, ignored_settings::IgnoredSettings, state::State},
    plans::{
        command::{Command, Outcome, Refusal},
        planner::Planner,
        tier::{TierChange, TierChanges},
    },
    records::record::Directory,
    store::{
        self, MetadataLog,
        directories::Directories,
        opening::{self, Opened},
    },
};
use crate::{
    config::BrokerConfig,
    error::{Error, Kind, Result},
    io::{self, health::DiskHealth},
    limits,
    types::TopicId,
};

/// Receives the result of a command. It is called once and must not block. It runs on the writer's
/// thread, or on the sender's if the command was not queued.
pub type Done = Box<dyn FnOnce(std::result::Result<Outcome, Refusal>) + Send>;

/// Takes each new image, in order, on the writer's thread; it must not block.
pub type Publish = Box<dyn Fn(Arc<Image>) + Send>;

/// Gives a command to the quorum of a cluster; it must not block.
pub type Forward = Arc<dyn Fn(Submission) + Send + Sync>;

/// The monotonic clock, in nanoseconds.
pub(super) type Now = Box<dyn Fn() -> u64 + Send>;

/// Sends commands to the writer; cheap to clone, from any thread.
#[derive(Clone)]
pub struct MetaHandle {
    destination: Destination,
    held_bytes: Arc<AtomicUsize>,
    directories: Arc<Directories>,
}

#[derive(Clone)]
enum Destination {
    Thread(WriterThread),
    Quorum(Forward),
}

#[derive(Clone)]
struct WriterThread {
    sender: Sender<Message>,
    queue: Arc<Queue>,
    thread: Arc<Mutex<Option<JoinHandle<()>>>>,
}

impl fmt::Debug for MetaHandle {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "MetaHandle({} bytes wait)", self.held_bytes.load(Ordering::SeqCst))
    }
}

/// The receiving end of the channel. A channel keeps its messages after the writer has ended, so
/// the writer or a later sender must drain it.
struct Queue {
    receiver: Receiver<Message>,
    ended: AtomicBool,
}

impl Queue {
    /// Refuses all queued commands. A sender checks `ended` after it sends, and the writer drains
    /// the queue after it sets `ended`, so no command is missed.
    fn refuse_all(&self) {
        while self.receiver.try_recv().is_ok() {}
    }
}

/// Ends the queue when the writer's thread does, by return or by panic.
struct End(Arc<Queue>);

impl Drop for End {
    fn drop(&mut self) {
        self.0.ended.store(true, Ordering::SeqCst);
        self.0.refuse_all();
    }
}

enum Message {
    Submit(Submission),
    Stop,
}

/// A command whose sender waits for the result. Dropping it sends [`Refusal::Stopping`].
pub struct Submission {
    command: Command,
    /// When the sender stops waiting, on the monotonic clock.
    deadline_ns: Option<u64>,
    done: Option<Done>,
    /// Its share of the queue's memory budget, or `None` if it did not fit.
    held: Option<Held>,
}

impl Submission {
    /// `done` gets the result of `command`. The result is [`Refusal::Busy`] if the monotonic clock
    /// has reached `deadline_ns` when the command is planned. As in Kafka's controller, such a
    /// command is not applied.
    #[must_use]
    pub fn new(command: Command, deadline_ns: Option<u64>, done: Done) -> Self {
        Self { command, deadline_ns, done: Some(done), held: None }
    }

    /// Changes of tiers, all or none. Their outcome is [`Outcome::SettingsAltered`].
    pub(crate) fn of_tiers(changes: Vec<TierChange>, done: Done) -> Self {
        Self::new(Command::ChangeTiers(TierChanges(changes)), None, done)
    }

    pub(crate) fn plan(
        &self,
        planner: &mut Planner,
        random_id: impl FnMut() -> std::result::Result<TopicId, Refusal>,
    ) -> std::result::Result<Outcome, Refusal> {
        planner.plan(&self.command, random_id)
    }

    /// Sets the deadline unless the command has one.
    pub(crate) fn set_default_deadline(&mut self, default_ns: u64) {
        self.deadline_ns.get_or_insert(default_ns);
    }

    /// Refuses the command if its deadline is `now_ns` or earlier.
    pub(crate) fn check_deadline(&self, now_ns: u64) -> std::result::Result<(), Refusal> {
        if self.deadline_ns.is_some_and(|deadline_ns| deadline_ns <= now_ns) {
            let message = "The request timed out in the metadata queue and was not applied.";
            return Err(Refusal::Busy(message.to_owned()));
        }
        Ok(())
    }

    /// Refuses the command because the queue is full.
    pub fn refuse_as_busy(self) {
        let message = "Too many metadata changes are queued. Try again later.";
        self.answer(Err(Refusal::Busy(message.to_owned())));
    }

    pub(crate) fn answer(mut self, answer: std::result::Result<Outcome, Refusal>) {
        let done = self.done.take();
        // Release the command's memory before the sender can submit another.
        drop(self);
        if let Some(done) = done {
            done(answer);
        }
    }
}

/// Memory of one command, until it is dropped.
struct Held {
    sum_bytes: Arc<AtomicUsize>,
    bytes: usize,
}

impl Held {
    /// Reserves `bytes`, or returns `None` if they exceed the budget. A lone command always fits.
    fn take(sum_bytes: &Arc<AtomicUsize>, bytes: usize) -> Option<Self> {
        let added = |held: usize| {
            let sum = held.saturating_add(bytes);
            (held == 0 || sum <= limits::METADATA_QUEUED_BYTES).then_some(sum)
        };
        let taken = sum_bytes.try_update(Ordering::SeqCst, Ordering::SeqCst, added);
        taken.ok().map(|_| Self { sum_bytes: sum_bytes.clone(), bytes })
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let held = self.sum_bytes.fetch_sub(self.bytes, Ordering::SeqCst);
        assert!(held >= self.bytes, "what is held was counted");
    }
}

impl Drop for Submission {
    fn drop(&mut self) {
        if let Some(done) = self.done.take() {
            done(Err(Refusal::Stopping("The broker is shutting down.".to_owned())));
        }
    }
}

impl MetaHandle {
    /// Queues `submission` and returns at once. It gets its result after the image with the change
    /// is published, or [`Refusal::Busy`] if the queue is full.
    pub fn enqueue(&self, mut submission: Submission) {
        submission.held = Held::take(&self.held_bytes, submission.command.held_bytes());
        let writer = match &self.destination {
            _ if submission.held.is_none() => return submission.refuse_as_busy(),
            Destination::Quorum(forward) => return forward(submission),
            Destination::Thread(writer) => writer,
        };
        match writer.sender.try_send(Message::Submit(submission)) {
            Ok(()) => {}
            Err(TrySendError::Full(Message::Submit(submission))) => submission.refuse_as_busy(),
            // Dropping the submission answers it.
            Err(TrySendError::Full(_) | TrySendError::Disconnected(_)) => {}
        }
        if writer.queue.ended.load(Ordering::SeqCst) {
            writer.queue.refuse_all();
        }
    }

    /// A handle whose commands go to the quorum of a cluster.
    pub(super) fn forwarding(directories: Directories, forward: Forward) -> Self {
        let destination = Destination::Quorum(forward);
        Self { destination, held_bytes: Arc::default(), directories: Arc::new(directories) }
    }

    /// Queues `command` and blocks the thread until it has its result.
    pub fn execute(&self, command: Command) -> std::result::Result<Outcome, Refusal> {
        let (sender, receiver) = channel::bounded(1);
        let done = move |answer| drop(sender.send(answer));
        self.enqueue(Submission::new(command, None, Box::new(done)));
        receiver.recv().unwrap_or_else(|_| Err(Refusal::Stopping("Stopped.".to_owned())))
    }

    /// The data directories, in the order of `log.dirs`.
    #[cfg(test)]
    pub(crate) fn directories(&self) -> &[Directory] {
        &self.directories.present
    }

    /// The node's former data directories that are missing from `log.dirs` and may hold partitions
    /// that were not found.
    #[must_use]
    pub fn absent_directories(&self) -> &[Directory] {
        &self.directories.absent
    }

    /// Answers the commands that wait, flushes, and ends the thread; returns when it has ended.
    /// Later commands are refused. A second call does nothing.
    pub fn stop(&self) {
        let Destination::Thread(writer) = &self.destination else { return };
        let thread = writer.thread.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(thread) = thread else { return };
        // This cannot block for ever. A running writer drains the queue, and a writer that has
        // ended has emptied it.
        drop(writer.sender.send(Message::Stop));
        drop(thread.join());
    }
}

/// Opens the data directories of `broker`, recovers the metadata and starts the writer. `health`
/// belongs to the file system of the first directory, which holds the metadata log. Returns a
/// handle and the recovered image, and `publish` gets the later images. Fails if a directory is in
/// use, unusable or another node's, or if the metadata is corrupt. New topics are spread over
/// `shards` shards.
pub fn start(
    broker: Arc<BrokerConfig>,
    health: &DiskHealth,
    publish: Publish,
    shards: usize,
) -> Result<(MetaHandle, Arc<Image>)> {
    let Opened { mut state, store, directories, locks } = opening::open(broker, health)?;
    state.set_own_shards(u16::try_from(shards.clamp(1, limits::SHARDS_MAX)).expect("it is small"));
    let image = Arc::new(state.image().clone());
    let now = Box::new(io::monotonic_ns);
    let handle = run(state, store, publish, now, directories, locks)?;
    Ok((handle, image))
}

/// Starts the thread. `held` lives as long as it does.
pub(super) fn run<L: MetadataLog + Send + 'static, H: Send + 'static>(
    state: State,
    log: L,
    publish: Publish,
    now: Now,
    directories: Directories,
    held: H,
) -> Result<MetaHandle> {
    let (sender, receiver) = channel::bounded(limits::METADATA_COMMANDS_QUEUED);
    let ignored_settings = IgnoredSettings::default();
    let writer =
        Writer { state, log, publish, now, ignored_settings, failure: None, is_short: false };
    let queue = Arc::new(Queue { receiver, ended: AtomicBool::new(false) });
    let end = End(queue.clone());
    #[expect(clippy::disallowed_methods, reason = "the one thread of the metadata log")]
    let thread = thread::Builder::new().name("metadata".to_owned()).spawn(move || {
        writer.serve(&end.0.receiver);
        drop(held);
        drop(end);
    });
    let thread =
        thread.map_err(|error| Error::from_io("cannot start the metadata thread", &error))?;
    let thread = Arc::new(Mutex::new(Some(thread)));
    Ok(MetaHandle {
        destination: Destination::Thread(WriterThread { sender, queue, thread }),
        held_bytes: Arc::default(),
        directories: Arc::new(directories),
    })
}

struct Writer<L> {
    state: State,
    log: L,
    publish: Publish,
    now: Now,
    ignored_settings: IgnoredSettings,
    failure: Option<Refusal>,
    /// Whether the last append ran out of disk space or file descriptors, which has been logged.
    is_short: bool,
}

/// Commands that one flush commits.
struct Group {
    planner: Planner,
    answers: Vec<(Submission, std::result::Result<Outcome, Refusal>)>,
}

impl<L: MetadataLog> Writer<L> {
    fn serve(mut self, receiver: &Receiver<Message>) {
        while let Ok(Message::Submit(first)) = receiver.recv() {
            let mut group = Group::new(self.state.clone());
            let mut stop = false;
            let mut next = Some(first);
            while let Some(submission) = next.take() {
                self.plan(&mut group, submission);
                if group.is_full() {
                    break;
                }
                match receiver.try_recv() {
                    Ok(Message::Submit(submission)) => next = Some(submission),
                    Ok(Message::Stop) => stop = true,
                    Err(_) => {}
                }
            }
            self.commit(group);
            if stop {
                break;
            }
        }
        // A failure can be ignored here, because the next startup recovers the log.
        drop(self.log.finish());
    }

    fn plan(&self, group: &mut Group, submission: Submission) {
        assert!(!group.is_full(), "a full group is committed first");
        let answer = match &self.failure {
            Some(failure) => Err(failure.clone()),
            None => submission
                .check_deadline((self.now)())
                .and_then(|()| submission.plan(&mut group.planner, random_topic_id)),
        };
        group.answers.push((submission, answer));
    }

    fn commit(&mut self, group: Group) {
        let Group { planner, answers } = group;
        let (after, records) = planner.finish();
        if !records.is_empty() {
            if let Err(error) = self.log.append(&records) {
                let failure = match error.kind() {
                    Kind::Full => self.report_no_space(&error),
                    _ => self.fail(&error),
                };
                for (submission, _) in answers {
                    submission.answer(Err(failure.clone()));
                }
                return;
            }
            assert!(self.failure.is_none(), "nothing is written after a failure");
            let (old, new) = (self.state.image().version(), after.image().version());
            assert_eq!(new, old + records.len() as u64, "each record counts once");
            self.state = after;
            self.is_short = false;
            let config = self.state.image().config();
            records.iter().for_each(|record| self.ignored_settings.warn(record, config));
            (self.publish)(Arc::new(self.state.image().clone()));
        }
        for (submission, answer) in answers {
            submission.answer(answer);
        }
        if let Err(error) = self.log.checkpoint(&self.state) {
            self.fail(&error);
        }
    }

    fn report_no_space(&mut self, error: &Error) -> Refusal {
        if !std::mem::replace(&mut self.is_short, true) {
            crate::notice!(error: "millrace: the metadata log is out of disk space or file \
                                   descriptors, so changes to topics and settings are refused \
                                   until that is fixed: {error}");
        }
        refusal_of(error)
    }

    fn fail(&mut self, error: &Error) -> Refusal {
        if self.failure.is_none() {
            crate::notice!(error: "millrace: cannot write the metadata log: {error}; changes to \
                                   topics and settings are refused; check the disk and restart the \
                                   broker");
        }
        let refusal = refusal_of(error);
        self.failure = Some(refusal.clone());
        refusal
    }
}

fn refusal_of(error: &Error) -> Refusal {
    Refusal::Failed(format!("The metadata log cannot be written: {error}"))
}

fn random_topic_id() -> std::result::Result<TopicId, Refusal> {
    store::random_topic_id().map_err(|error| Refusal::Failed(error.to_string()))
}

impl Group {
    fn new(state: State) -> Self {
        Self { planner: Planner::new(state), answers: Vec::new() }
    }

    /// Whether the group must be committed before another command is planned.
    fn is_full(&self) -> bool {
        self.planner.is_full() || self.answers.len() >= limits::METADATA_COMMANDS_QUEUED
    }
}

#[cfg(test)]
mod tests;
