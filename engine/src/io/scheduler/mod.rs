//! The scheduler of one device, which all shards share. docs/design/disk-scheduler.md has the
//! design, and `policy.rs` the decisions.
//!
//! A shard puts each event into a lock-free queue, and then tries to take the policy. If it gets
//! it, it applies all queued events. If another shard has it, that one applies them instead.

mod policy;
#[cfg(test)]
mod tests;
mod window;

use std::{
    cell::{Cell, RefCell},
    fmt, io,
    pin::Pin,
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering, fence},
    },
};

use crossbeam::queue::{ArrayQueue, SegQueue};

pub(crate) use self::policy::{IoClass, Request};
use self::policy::{Policy, Ticket};
use super::{Clock, meter::Meter, oneshot, race};
use crate::limits::{DEVICE_STALL, DEVICE_WINDOW_BYTES, PROTECTION_NS, REQUEST_COST_MIN_BYTES};

type Waiter = oneshot::Sender<Grant>;
type Sleep = Pin<Box<dyn Future<Output = ()>>>;

enum Event {
    Requested(Request, Waiter),
    Completed(Ticket, Option<u64>),
    Committed(IoClass),
    TimePassed,
}

/// What the shards share of one device.
pub(super) struct Device {
    /// Each has its monotonic time, or an earlier one.
    events: SegQueue<(Event, u64)>,
    /// It is empty while a shard applies events. The number is the latest time of any event.
    policy: ArrayQueue<(Box<Policy<Waiter>>, u64)>,
    window_bytes: AtomicU64,
    shortcuts: AtomicU64,
}

impl fmt::Debug for Device {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Device(window of {} bytes)", self.window_bytes())
    }
}

impl Default for Device {
    fn default() -> Self {
        let policy = ArrayQueue::new(1);
        policy.force_push((Box::new(Policy::new()), 0));
        let window_bytes = AtomicU64::new(DEVICE_WINDOW_BYTES.0);
        Self { events: SegQueue::new(), policy, window_bytes, shortcuts: AtomicU64::new(0) }
    }
}

impl Device {
    pub(super) fn window_bytes(&self) -> u64 {
        self.window_bytes.load(Ordering::Relaxed)
    }

    fn post(self: &Arc<Self>, event: Event, at_ns: u64) {
        self.events.push((event, at_ns));
        loop {
            // Either the sender of an event finds the policy, or its holder finds the event.
            fence(Ordering::SeqCst);
            if self.events.is_empty() {
                return;
            }
            let Some((mut policy, mut now_ns)) = self.policy.pop() else { return };
            while let Some((event, at_ns)) = self.events.pop() {
                now_ns = now_ns.max(at_ns);
                match event {
                    Event::Requested(request, waiter) => policy.push(request, waiter),
                    Event::Completed(ticket, took_ns) => policy.complete(ticket, took_ns, now_ns),
                    Event::Committed(class) => policy.note_commit(class, now_ns),
                    Event::TimePassed => {}
                }
            }
            while let Some((ticket, waiter)) = policy.pop(now_ns, Waiter::is_awaited) {
                waiter.send(Grant { device: self.clone(), ticket, took_ns: None, at_ns: now_ns });
            }
            self.window_bytes.store(policy.window_bytes(), Ordering::Relaxed);
            let is_back = self.policy.push((policy, now_ns)).is_ok();
            assert!(is_back, "a device has one policy");
        }
    }
}

/// The permission for one request. Dropping it lets the next one start.
pub(crate) struct Grant {
    device: Arc<Device>,
    ticket: Ticket,
    took_ns: Option<u64>,
    at_ns: u64,
}

impl Grant {
    /// The most bytes that the request may transfer.
    pub(crate) fn bytes(&self) -> u64 {
        self.ticket.bytes()
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        self.device.post(Event::Completed(self.ticket, self.took_ns), self.at_ns);
    }
}

/// See [`Scheduler::shortcut`].
pub(crate) struct Shortcut(Arc<Device>);

impl Drop for Shortcut {
    fn drop(&mut self) {
        let holders = self.0.shortcuts.fetch_sub(1, Ordering::Relaxed);
        assert!(holders > 0, "each shortcut was counted");
    }
}

/// One shard's handle of a device's scheduler.
pub(crate) struct Scheduler {
    device: Arc<Device>,
    meter: Arc<Meter>,
    monotonic_ns: Box<dyn Fn() -> u64>,
    sleep_for_stall: Box<dyn Fn() -> Sleep>,
    /// Unused channels for grants, at most as many as have been in use at once.
    channels: RefCell<Vec<(Waiter, oneshot::Receiver<Grant>)>>,
    /// When the policy must hear of a bulk commit again, and of a light one.
    next_note_ns: [Cell<u64>; 2],
}

impl fmt::Debug for Scheduler {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.device.fmt(out)
    }
}

impl Scheduler {
    pub(super) fn new(device: Arc<Device>, meter: Arc<Meter>, clock: impl Clock + 'static) -> Self {
        let clock = Rc::new(clock);
        let sleeper = clock.clone();
        let sleep_for_stall = Box::new(move || -> Sleep {
            let clock = sleeper.clone();
            Box::pin(async move { clock.sleep(DEVICE_STALL).await })
        });
        let monotonic_ns = Box::new(move || clock.monotonic_ns());
        let (channels, next_note_ns) = Default::default();
        Self { device, meter, monotonic_ns, sleep_for_stall, channels, next_note_ns }
    }

    /// Has the device's queue kept short, because a commit starts without a grant. Most calls touch
    /// no shared state.
    pub(crate) fn note_commit(&self, class: IoClass, now_ns: u64) {
        let next_ns = &self.next_note_ns[usize::from(class == IoClass::Commit)];
        if now_ns >= next_ns.get() {
            next_ns.set(now_ns + PROTECTION_NS / 8);
            self.device.post(Event::Committed(class), now_ns);
        }
    }

    /// The bytes of bulk topics that a light commit may take along without a grant. All shards
    /// that hold a [`Shortcut`] share half of the window.
    pub(crate) fn shortcut(&self) -> (Shortcut, u64) {
        let holders = self.device.shortcuts.fetch_add(1, Ordering::Relaxed) + 1;
        let bytes = (self.window_bytes() / 2 / holders).max(REQUEST_COST_MIN_BYTES);
        (Shortcut(self.device.clone()), bytes)
    }

    /// The bytes in flight that keep the device busy.
    pub(crate) fn window_bytes(&self) -> u64 {
        self.device.window_bytes()
    }

    /// Waits until `request` may start. The caller must not wait for anything else before it does.
    pub(crate) fn admit(&self, request: Request) -> impl Future<Output = Grant> {
        self.wait(request, &self.sleep_for_stall)
    }

    /// As [`Scheduler::admit`], but it allocates nothing if it has to wait.
    pub(crate) fn admit_unboxed(
        &self,
        request: Request,
        clock: &impl Clock,
    ) -> impl Future<Output = Grant> {
        self.wait(request, || clock.sleep(DEVICE_STALL))
    }

    async fn wait<F: Future<Output = ()>>(&self, request: Request, sleep: impl Fn() -> F) -> Grant {
        let (waiter, mut granted) =
            self.channels.borrow_mut().pop().unwrap_or_else(oneshot::channel);
        let since_ns = (self.monotonic_ns)();
        self.device.post(Event::Requested(request, waiter), since_ns);
        let (mut grant, mut now_ns) = (granted.try_take(), since_ns);
        while grant.is_none() {
            grant = race(&mut granted, sleep()).await;
            now_ns = (self.monotonic_ns)();
            if grant.is_none() {
                self.device.post(Event::TimePassed, now_ns);
            }
        }
        self.meter.count_wait(request.class() as usize, now_ns - since_ns);
        self.channels.borrow_mut().extend(granted.reopen());
        grant.and_then(Result::ok).expect("the policy keeps a request that is awaited")
    }

    /// Runs `request`, and tells the policy how long it took if it has a grant.
    pub(crate) async fn run<T, F: Future<Output = io::Result<T>>>(
        &self,
        grant: Option<Grant>,
        request: impl FnOnce() -> F,
    ) -> io::Result<T> {
        let started = grant.map(|grant| (grant, (self.monotonic_ns)()));
        let result = request().await;
        if let Some((mut grant, began_ns)) = started {
            grant.at_ns = (self.monotonic_ns)();
            grant.took_ns = result.is_ok().then(|| grant.at_ns - began_ns);
        }
        result
    }
}
