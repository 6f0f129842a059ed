//! A single-threaded executor whose every choice comes from a seed, with virtual time.
//!
//! A step runs one ready task, completes one disk operation or fires a timer that is due; when none
//! of them is possible, time moves to the next timer. Nothing depends on the machine.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    pin::Pin,
    rc::Rc,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll, Wake, Waker},
    time::Duration,
};

use super::{Random, disk::FakeDisk};
use crate::io::{Clock, Entropy, Env, Spawn};

/// Wall time at which every run starts.
const START_WALL_MS: i64 = 1_700_000_000_000;
/// Steps after which a run that should end is taken to hang.
const STEPS_MAX: usize = 5_000_000;

struct Task {
    /// The simulated thread that runs it.
    thread: usize,
    future: Pin<Box<dyn Future<Output = ()>>>,
    waker: Waker,
}

type Ready = Arc<Mutex<Vec<u64>>>;

struct TaskWaker {
    id: u64,
    ready: Ready,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let mut ready = self.ready.lock().unwrap_or_else(PoisonError::into_inner);
        if !ready.contains(&self.id) {
            ready.push(self.id);
        }
    }
}

pub(super) struct World {
    random: RefCell<Random>,
    now_ns: Cell<u64>,
    /// How far the wall clock is ahead of the truth.
    ahead_ms: Cell<i64>,
    /// See [`Clock::replace_wall_clock`].
    wall_origin_ms: Cell<Option<i64>>,
    next_id: Cell<u64>,
    tasks: RefCell<BTreeMap<u64, Task>>,
    spawned: RefCell<Vec<(u64, Task)>>,
    ready: Ready,
    timers: RefCell<BTreeMap<(u64, u64), Waker>>,
    pub(super) operations: RefCell<Vec<Box<dyn FnOnce()>>>,
    /// How many more of them may complete.
    operations_left: Cell<usize>,
    /// The thread whose tasks do not run.
    stuck_thread: Cell<Option<usize>>,
    /// Its tasks that are ready to run.
    parked: RefCell<Vec<Waker>>,
    /// The shortest and the longest time of an fsync, if fsyncs are slow.
    sync_ms: Cell<Option<(usize, usize)>>,
}

impl World {
    pub(super) fn wall_ms(&self) -> i64 {
        let passed_ms = self.now_ns.get() / 1_000_000;
        START_WALL_MS + self.ahead_ms.get() + i64::try_from(passed_ms).unwrap_or(i64::MAX / 2)
    }

    /// Lets the time of one fsync pass.
    pub(super) async fn delay_sync(self: &Rc<Self>) {
        if let Some((least, most)) = self.sync_ms.get() {
            let ms = least + self.random.borrow_mut().below(most - least + 1);
            let env = FakeEnv { world: self.clone(), thread: 0 };
            Box::pin(env.sleep(Duration::from_millis(ms as u64))).await;
        }
    }

    fn fresh_id(&self) -> u64 {
        self.next_id.set(self.next_id.get() + 1);
        self.next_id.get()
    }

    fn lock_ready(&self) -> std::sync::MutexGuard<'_, Vec<u64>> {
        self.ready.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn spawn(&self, thread: usize, future: Pin<Box<dyn Future<Output = ()>>>) {
        let id = self.fresh_id();
        let waker = Waker::from(Arc::new(TaskWaker { id, ready: self.ready.clone() }));
        self.spawned.borrow_mut().push((id, Task { thread, future, waker }));
        self.lock_ready().push(id);
    }

    /// One thing happens; `false` when nothing can but the passing of time.
    fn step(&self) -> bool {
        self.tasks.borrow_mut().extend(self.spawned.borrow_mut().drain(..));
        self.now_ns.set(self.now_ns.get() + 1_000);
        let (ready, operations) = (self.lock_ready().len(), self.operations.borrow().len());
        let operations = if self.operations_left.get() == 0 { 0 } else { operations };
        let due = self.timers.borrow().first_key_value().map(|(key, _)| key.0);
        let due = usize::from(due.is_some_and(|at_ns| at_ns <= self.now_ns.get()));
        if ready + operations + due == 0 {
            return false;
        }
        let choice = self.random.borrow_mut().below(ready + operations + due);
        if choice == ready + operations {
            self.fire_timer(self.now_ns.get());
        } else if choice < ready {
            let id = self.lock_ready().swap_remove(choice);
            self.poll(id);
        } else {
            let operation = self.operations.borrow_mut().swap_remove(choice - ready);
            self.operations_left.set(self.operations_left.get() - 1);
            operation();
        }
        true
    }

    fn poll(&self, id: u64) {
        let Some(mut task) = self.tasks.borrow_mut().remove(&id) else { return };
        if self.stuck_thread.get() == Some(task.thread) {
            self.parked.borrow_mut().push(task.waker.clone());
        } else if task.future.as_mut().poll(&mut Context::from_waker(&task.waker)).is_ready() {
            return;
        }
        self.tasks.borrow_mut().insert(id, task);
    }

    /// Moves time to the next timer at or before `until_ns` and fires it.
    fn fire_timer(&self, until_ns: u64) -> bool {
        let next = self.timers.borrow().first_key_value().map(|(key, _)| key.0);
        let Some(at) = next else { return false };
        if at > until_ns {
            return false;
        }
        let fired = self.timers.borrow_mut().pop_first();
        self.now_ns.set(self.now_ns.get().max(at));
        if let Some((_, waker)) = fired {
            waker.wake();
        }
        true
    }
}

/// A world in which tasks run: the executor and its disk.
pub struct Sim {
    world: Rc<World>,
    disk: FakeDisk,
}

impl Sim {
    /// A world with an empty disk.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self::with_disk(seed, |world| FakeDisk::new(world, seed))
    }

    fn with_disk(seed: u64, disk: impl FnOnce(Rc<World>) -> FakeDisk) -> Self {
        let world = Rc::new(World {
            random: RefCell::new(Random::new(seed)),
            now_ns: Cell::new(0),
            ahead_ms: Cell::new(0),
            wall_origin_ms: Cell::new(None),
            next_id: Cell::new(0),
            tasks: RefCell::default(),
            spawned: RefCell::default(),
            ready: Arc::default(),
            timers: RefCell::default(),
            operations: RefCell::default(),
            operations_left: Cell::new(usize::MAX),
            stuck_thread: Cell::new(None),
            parked: RefCell::default(),
            sync_ms: Cell::new(None),
        });
        Self { disk: disk(world.clone()), world }
    }

    /// The environment for the code under test.
    #[must_use]
    pub fn env(&self) -> FakeEnv {
        self.env_of_thread(0)
    }

    /// The environment of one simulated thread. The tasks that it spawns belong to that thread.
    #[must_use]
    pub fn env_of_thread(&self, thread: usize) -> FakeEnv {
        FakeEnv { world: self.world.clone(), thread }
    }

    /// Stops the tasks of one thread, as a blocking system call does, or lets all threads run.
    pub fn set_stuck_thread(&self, thread: Option<usize>) {
        self.world.stuck_thread.set(thread);
        self.world.parked.take().into_iter().for_each(Waker::wake);
    }

    /// Makes each fsync of a file or a device take a random time in this range, until a restart.
    pub fn set_sync_ms(&self, range: Option<(usize, usize)>) {
        self.world.sync_ms.set(range);
    }

    /// The disk of this world.
    #[must_use]
    pub fn disk(&self) -> FakeDisk {
        self.disk.clone()
    }

    /// One more disk, empty, that this world does not keep over a restart.
    #[must_use]
    pub fn another_disk(&self, seed: u64) -> FakeDisk {
        FakeDisk::new(self.world.clone(), seed)
    }

    /// Runs at most `steps` steps; `false` when there was nothing left to do but wait.
    pub fn run(&self, steps: usize) -> bool {
        (0..steps).all(|_| self.world.step())
    }

    /// As [`Sim::run`], with time passing where nothing else can happen.
    pub fn run_through(&self, steps: usize) -> bool {
        (0..steps).all(|_| self.world.step() || self.world.fire_timer(u64::MAX))
    }

    /// Runs until nothing can happen but the passing of time.
    ///
    /// Panics after some millions of steps.
    pub fn settle(&self) {
        assert!(!self.run(STEPS_MAX), "the world settles");
    }

    /// Sets the wall clock so far ahead of the truth, or behind it, until a restart.
    pub fn set_clock_ahead(&self, ahead_ms: i64) {
        self.world.ahead_ms.set(ahead_ms);
    }

    /// Lets virtual time pass, with all that happens meanwhile.
    pub fn advance(&self, duration: Duration) {
        let passed = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let until_ns = self.world.now_ns.get().saturating_add(passed);
        loop {
            self.settle();
            if !self.world.fire_timer(until_ns) {
                break;
            }
        }
        self.world.now_ns.set(self.world.now_ns.get().max(until_ns));
    }

    /// As [`Sim::advance`] on a slow disk, which completes at most so many operations meanwhile.
    pub fn advance_slowly(&self, duration: Duration, operations: usize) {
        self.world.operations_left.set(operations);
        self.advance(duration);
        self.world.operations_left.set(usize::MAX);
    }

    /// Lets time pass in which nothing runs, as in a process that is stopped.
    pub fn stall(&self, duration: Duration) {
        let passed = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        self.world.now_ns.set(self.world.now_ns.get().saturating_add(passed));
    }

    /// How many operations of the disks have been asked for and have not happened.
    #[must_use]
    pub fn operations_under_way(&self) -> usize {
        self.world.operations.borrow().len()
    }

    /// As [`Sim::advance`] on a slow disk: the operations under way still are when it returns.
    pub fn hold_operations(&self, duration: Duration) {
        let held = self.world.operations.take();
        self.advance(duration);
        self.world.operations.borrow_mut().extend(held);
    }

    /// Completes the operations under way, and runs no task.
    pub fn complete_operations(&self) {
        self.world.operations.take().into_iter().for_each(|operation| operation());
    }

    /// Runs `future` to its end, with all other tasks, time passing as needed.
    ///
    /// Panics when it can never end.
    pub fn block_on<T: 'static>(&self, future: impl Future<Output = T> + 'static) -> T {
        let result = Rc::new(RefCell::new(None));
        let target = result.clone();
        self.env().spawn(async move {
            let value = future.await;
            *target.borrow_mut() = Some(value);
        });
        for _ in 0..STEPS_MAX {
            if let Some(value) = result.borrow_mut().take() {
                return value;
            }
            if !self.world.step() {
                assert!(self.world.fire_timer(u64::MAX), "the future waits for nothing");
            }
        }
        panic!("the future ends within some millions of steps");
    }

    /// Cuts the power: all tasks are gone, operations in flight happened in part or not at all, and
    /// the disk keeps what it must and perhaps more. Returns the world after the restart.
    #[must_use]
    pub fn crash(self, seed: u64) -> Self {
        let mut random = Random::new(seed);
        let operations = std::mem::take(&mut *self.world.operations.borrow_mut());
        for operation in operations {
            if random.chance(50) {
                operation();
            }
        }
        self.end_tasks();
        let next = Self::with_disk(seed, |world| self.disk.after_crash(world, &mut random));
        next.world.now_ns.set(self.world.now_ns.get() + 1_000_000_000);
        next
    }

    /// Ends the process without a power cut: the operating system finishes what it was given.
    #[must_use]
    pub fn kill(self, seed: u64) -> Self {
        let operations = std::mem::take(&mut *self.world.operations.borrow_mut());
        operations.into_iter().for_each(|operation| operation());
        self.end_tasks();
        let next = Self::with_disk(seed, |world| self.disk.after_kill(world));
        next.world.now_ns.set(self.world.now_ns.get() + 1_000_000_000);
        next
    }

    /// Tasks own handles of each other; they go one by one, with no borrow held.
    fn end_tasks(&self) {
        let spawned = std::mem::take(&mut *self.world.spawned.borrow_mut());
        drop(spawned);
        let tasks = std::mem::take(&mut *self.world.tasks.borrow_mut());
        drop(tasks);
    }
}

impl Drop for Sim {
    fn drop(&mut self) {
        let operations = std::mem::take(&mut *self.world.operations.borrow_mut());
        drop(operations);
        self.end_tasks();
    }
}

/// The environment of a [`Sim`].
#[derive(Clone)]
pub struct FakeEnv {
    world: Rc<World>,
    thread: usize,
}

impl Env for FakeEnv {
    type Disk = FakeDisk;
}

impl Clock for FakeEnv {
    fn wall_ms(&self) -> i64 {
        let since = |origin: i64| origin.saturating_add_unsigned(self.monotonic_ns() / 1_000_000);
        self.world.wall_origin_ms.get().map_or_else(|| self.system_ms(), since)
    }

    fn replace_wall_clock(&self, origin_ms: Option<i64>) {
        self.world.wall_origin_ms.set(origin_ms);
    }

    fn system_ms(&self) -> i64 {
        self.world.wall_ms()
    }

    fn monotonic_ns(&self) -> u64 {
        self.world.now_ns.get()
    }

    async fn sleep(&self, duration: Duration) {
        let wait_ns = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let at = self.world.now_ns.get().saturating_add(wait_ns);
        let id = self.world.fresh_id();
        std::future::poll_fn(|context| {
            if self.world.now_ns.get() >= at {
                return Poll::Ready(());
            }
            self.world.timers.borrow_mut().insert((at, id), context.waker().clone());
            Poll::Pending
        })
        .await;
    }
}

impl Entropy for FakeEnv {
    fn next_u64(&self) -> u64 {
        self.world.random.borrow_mut().bits()
    }
}

impl Spawn for FakeEnv {
    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.world.spawn(self.thread, Box::pin(task));
    }

    fn spawn_background(&self, task: impl Future<Output = ()> + 'static) {
        self.world.spawn(self.thread, Box::pin(task));
    }

    async fn yield_now(&self) {
        let mut yielded = false;
        std::future::poll_fn(|context| {
            if std::mem::replace(&mut yielded, true) {
                return Poll::Ready(());
            }
            context.waker().wake_by_ref();
            Poll::Pending
        })
        .await;
    }

    async fn run_long<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        self.yield_now().await;
        work()
    }
}
