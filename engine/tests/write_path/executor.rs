//! Shards with a core each, in simulated time.
//!
//! A shard runs its tasks in rounds, as the real executor does. Each poll takes CPU time, and code
//! can charge more. A task that is woken during a round runs in the next.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, VecDeque},
    future::poll_fn,
    pin::Pin,
    rc::Rc,
    sync::{Arc, Mutex},
    task::{Context, Poll, Wake, Waker},
    time::Duration,
};

use millrace_engine::io::{Clock, Entropy, Env, Spawn, fake::Random};

use crate::file_system::Handle;

const POLL_NS: u64 = 400;
/// The system call between two rounds.
const ROUND_NS: u64 = 1_000;
/// The time until a sleeping core runs again.
const WAKE_UP_NS: u64 = 10_000;
const START_WALL_MS: i64 = 1_700_000_000_000;

struct Task {
    future: Option<Pin<Box<dyn Future<Output = ()>>>>,
    waker: Waker,
    core: usize,
    is_ready: bool,
}

struct TaskWaker {
    id: usize,
    woken: Arc<Mutex<Vec<usize>>>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.woken.lock().expect("one thread").push(self.id);
    }
}

enum Event {
    Timer(Waker),
    /// This core runs its next task.
    Core(usize),
}

#[derive(Default)]
struct Core {
    ready: VecDeque<usize>,
    left_in_round: usize,
    free_at_ns: u64,
    busy_ns: u64,
}

/// All cores and their clock.
pub(crate) struct World {
    now_ns: Cell<u64>,
    cores: RefCell<Vec<Core>>,
    tasks: RefCell<Vec<Task>>,
    unused: RefCell<Vec<usize>>,
    woken: Arc<Mutex<Vec<usize>>>,
    /// By time and number.
    events: RefCell<BTreeMap<(u64, u64), Event>>,
    event_count: Cell<u64>,
    /// The CPU time of the poll in progress.
    charged_ns: Cell<u64>,
    random: RefCell<Random>,
}

impl World {
    pub(crate) fn new(shards: usize, seed: u64) -> Rc<Self> {
        Rc::new(Self {
            now_ns: Cell::new(1_000_000_000),
            cores: RefCell::new((0..shards).map(|_| Core::default()).collect()),
            tasks: RefCell::default(),
            unused: RefCell::default(),
            woken: Arc::default(),
            events: RefCell::default(),
            event_count: Cell::new(0),
            charged_ns: Cell::new(0),
            random: RefCell::new(Random::new(seed)),
        })
    }

    pub(crate) fn shard(self: &Rc<Self>, core: usize) -> Shard {
        Shard { world: self.clone(), core }
    }

    pub(crate) fn now_ns(&self) -> u64 {
        self.now_ns.get() + self.charged_ns.get()
    }

    /// Adds CPU time to the poll in progress.
    pub(crate) fn charge(&self, ns: u64) {
        self.charged_ns.update(|sum| sum + ns);
    }

    /// The CPU time of all shards.
    pub(crate) fn busy_ns(&self) -> u64 {
        self.cores.borrow().iter().map(|core| core.busy_ns).sum()
    }

    pub(crate) fn below(&self, bound: usize) -> usize {
        self.random.borrow_mut().below(bound)
    }

    fn add_event(&self, at_ns: u64, event: Event) -> (u64, u64) {
        let key = (at_ns, self.event_count.replace(self.event_count.get() + 1));
        self.events.borrow_mut().insert(key, event);
        key
    }

    pub(crate) async fn sleep_until(&self, at_ns: u64) {
        struct Timer<'a>(&'a World, (u64, u64));
        impl Drop for Timer<'_> {
            fn drop(&mut self) {
                self.0.events.borrow_mut().remove(&self.1);
            }
        }
        let mut timer = None;
        poll_fn(|context| {
            if self.now_ns.get() >= at_ns {
                return Poll::Ready(());
            }
            let start =
                || Timer(self, self.add_event(at_ns, Event::Timer(context.waker().clone())));
            timer.get_or_insert_with(start);
            Poll::Pending
        })
        .await;
    }

    /// Runs everything that happens within `duration`.
    pub(crate) fn run(&self, duration: Duration) {
        let end_ns = self.now_ns.get() + nanos(duration);
        loop {
            self.queue_woken();
            let mut events = self.events.borrow_mut();
            let Some(first) = events.first_entry().filter(|it| it.key().0 <= end_ns) else { break };
            let ((at_ns, _), event) = first.remove_entry();
            drop(events);
            self.now_ns.set(at_ns);
            match event {
                Event::Timer(waker) => waker.wake(),
                Event::Core(core) => self.poll_next(core),
            }
        }
        self.now_ns.set(end_ns);
    }

    fn queue_woken(&self) {
        let mut cores = self.cores.borrow_mut();
        for id in self.woken.lock().expect("one thread").drain(..) {
            let task = &mut self.tasks.borrow_mut()[id];
            if task.future.is_none() || std::mem::replace(&mut task.is_ready, true) {
                continue;
            }
            let core = &mut cores[task.core];
            core.ready.push_back(id);
            if core.ready.len() == 1 {
                if core.free_at_ns < self.now_ns.get() {
                    core.free_at_ns = self.now_ns.get() + WAKE_UP_NS;
                    core.busy_ns += WAKE_UP_NS;
                }
                self.add_event(core.free_at_ns, Event::Core(task.core));
            }
        }
    }

    fn poll_next(&self, at: usize) {
        let id = {
            let core = &mut self.cores.borrow_mut()[at];
            if core.left_in_round == 0 {
                core.left_in_round = core.ready.len();
                self.charge(ROUND_NS);
            }
            core.left_in_round -= 1;
            core.ready.pop_front().expect("only a core with tasks has an event")
        };
        let (mut future, waker) = {
            let task = &mut self.tasks.borrow_mut()[id];
            task.is_ready = false;
            (task.future.take().expect("it has not ended"), task.waker.clone())
        };
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Pending => self.tasks.borrow_mut()[id].future = Some(future),
            Poll::Ready(()) => self.unused.borrow_mut().push(id),
        }
        let mut cores = self.cores.borrow_mut();
        let took_ns = POLL_NS + self.charged_ns.take();
        let core = &mut cores[at];
        core.free_at_ns = self.now_ns.get() + took_ns;
        core.busy_ns += took_ns;
        if !core.ready.is_empty() {
            self.add_event(core.free_at_ns, Event::Core(at));
        }
    }

    /// Drops all tasks, which hold the world.
    pub(crate) fn end(&self) {
        let futures: Vec<_> =
            self.tasks.borrow_mut().iter_mut().map(|it| it.future.take()).collect();
        drop(futures);
    }
}

pub(crate) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).expect("a run is short")
}

/// The environment of one core.
#[derive(Clone)]
pub(crate) struct Shard {
    world: Rc<World>,
    core: usize,
}

impl Env for Shard {
    type Disk = Handle;
}

impl Clock for Shard {
    fn wall_ms(&self) -> i64 {
        START_WALL_MS + (self.monotonic_ns() / 1_000_000).cast_signed()
    }

    /// A task of another core may see an earlier time, so this leaves out the poll in progress.
    fn monotonic_ns(&self) -> u64 {
        self.world.now_ns.get()
    }

    async fn sleep(&self, duration: Duration) {
        self.world.sleep_until(self.monotonic_ns() + nanos(duration)).await;
    }
}

impl Entropy for Shard {
    fn next_u64(&self) -> u64 {
        self.world.random.borrow_mut().bits()
    }
}

impl Spawn for Shard {
    fn spawn(&self, future: impl Future<Output = ()> + 'static) {
        let World { tasks, unused, woken, .. } = &*self.world;
        let mut tasks = tasks.borrow_mut();
        let id = unused.borrow_mut().pop().unwrap_or_else(|| {
            let waker = Arc::new(TaskWaker { id: tasks.len(), woken: woken.clone() }).into();
            tasks.push(Task { future: None, waker, core: 0, is_ready: false });
            tasks.len() - 1
        });
        tasks[id].future = Some(Box::pin(future));
        tasks[id].core = self.core;
        tasks[id].waker.wake_by_ref();
    }

    fn spawn_background(&self, task: impl Future<Output = ()> + 'static) {
        self.spawn(task);
    }

    fn busy_ns(&self) -> u64 {
        self.world.cores.borrow()[self.core].busy_ns
    }

    async fn yield_now(&self) {
        let mut has_yielded = false;
        poll_fn(|context| {
            if std::mem::replace(&mut has_yielded, true) {
                return Poll::Ready(());
            }
            context.waker().wake_by_ref();
            Poll::Pending
        })
        .await;
    }

    async fn run_long<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        work()
    }
}
