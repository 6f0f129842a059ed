//! The scheduler of one device, which all shards share. docs/design/disk-scheduler.md has the
//! design, and `policy.rs` the decisions.
//!
//! A shard puts each event into a lock-free queue, and then tries to take the policy. If it gets
//! it, it applies all queued events. If another shard has it, that one applies them instead.

mod bulk_writes;
mod class;
mod costs;
mod policy;
#[cfg(test)]
mod tests;
mod trust;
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
    time::Duration,
};

use crossbeam::queue::{ArrayQueue, SegQueue};

pub use self::{
    class::IoClass,
    costs::{DeviceState, Usage},
    policy::Request,
};
use self::{
    costs::Published,
    policy::{Policy, Ticket},
};
use super::{Clock, meter::Meter, oneshot, race};
use crate::limits::{DEVICE_STALL, DEVICE_WINDOW_BYTES, PROTECTION_NS};

type Waiter = oneshot::Sender<Grant>;
type Sleep = Pin<Box<dyn Future<Output = ()>>>;

enum Event {
    Requested(Request, Waiter),
    Completed(Ticket, Option<u64>),
    Resized(Ticket, u64),
    Committed,
    SyncRequested(Waiter),
    Reported(Usage),
    Stated { bandwidth: Option<f64>, requests: Option<f64> },
    TimePassed,
}

/// What the shards share of one device.
pub struct Device {
    /// Each has its monotonic time, or an earlier one.
    events: SegQueue<(Event, u64)>,
    /// It is empty while a shard applies events. The number is the latest time of any event.
    policy: ArrayQueue<(Box<Policy<Waiter>>, u64)>,
    window_bytes: AtomicU64,
    state: Published,
}

impl fmt::Debug for Device {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Device(window of {} bytes, {:.2?})", self.window_bytes(), self.state())
    }
}

impl Default for Device {
    fn default() -> Self {
        let policy = ArrayQueue::new(1);
        policy.force_push((Box::new(Policy::new()), 0));
        let window_bytes = AtomicU64::new(DEVICE_WINDOW_BYTES.0);
        Self { events: SegQueue::new(), policy, window_bytes, state: Published::default() }
    }
}

impl Device {
    pub(super) fn window_bytes(&self) -> u64 {
        self.window_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn state(&self) -> DeviceState {
        self.state.load()
    }

    pub(super) fn state_caps(self: &Arc<Self>, bandwidth: Option<f64>, requests: Option<f64>) {
        self.post(Event::Stated { bandwidth, requests }, 0);
    }

    /// Has the queue kept as short as after a light commit.
    pub fn shorten_queue(self: &Arc<Self>, now_ns: u64) {
        self.post(Event::Committed, now_ns);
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
                    Event::Resized(ticket, former_cost) => policy.correct(ticket, former_cost),
                    Event::Committed => policy.note_commit(now_ns),
                    Event::SyncRequested(waiter) => policy.push_sync(waiter),
                    Event::Reported(usage) => policy.costs().count_usage(usage),
                    Event::Stated { bandwidth, requests } => {
                        policy.costs().state_caps(bandwidth, requests);
                        self.state.store(policy.costs().state());
                    }
                    Event::TimePassed => {}
                }
            }
            while let Some((ticket, waiter)) = policy.pop(now_ns, Waiter::is_awaited) {
                waiter.send(Grant { device: self.clone(), ticket, took_ns: None, at_ns: now_ns });
            }
            // A sync takes no place in the window, so it is let go without a grant.
            policy.pop_syncs().for_each(drop);
            if policy.update_costs(now_ns) {
                self.state.store(policy.costs().state());
            }
            self.window_bytes.store(policy.window_bytes(), Ordering::Relaxed);
            let is_back = self.policy.push((policy, now_ns)).is_ok();
            assert!(is_back, "a device has one policy");
        }
    }
}

/// The permission for one request. Dropping it lets the next one start.
pub struct Grant {
    device: Arc<Device>,
    ticket: Ticket,
    took_ns: Option<u64>,
    at_ns: u64,
}

impl Grant {
    /// The most bytes that the request may transfer.
    pub fn bytes(&self) -> u64 {
        self.ticket.bytes()
    }

    /// Ends the write of a journal's record. It counts only with its time beyond `own_ns`, the
    /// latency of a small record, because that includes a flush.
    pub fn complete(mut self, now_ns: u64, own_ns: u64) {
        self.took_ns = Some(now_ns.saturating_sub(self.at_ns + own_ns));
        self.at_ns = now_ns;
    }

    /// States the size of a write that has taken its bytes only after its wait.
    pub fn set_transferred(&mut self, bytes: u64) {
        if let Some(former_cost) = self.ticket.set_transferred(bytes) {
            self.device.post(Event::Resized(self.ticket, former_cost), self.at_ns);
        }
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        self.device.post(Event::Completed(self.ticket, self.took_ns), self.at_ns);
    }
}

/// One shard's handle of a device's scheduler.
pub struct Scheduler {
    device: Arc<Device>,
    meter: Arc<Meter>,
    monotonic_ns: Box<dyn Fn() -> u64>,
    sleep: Box<dyn Fn(Duration) -> Sleep>,
    /// Unused channels for grants, at most as many as have been in use at once.
    channels: RefCell<Vec<(Waiter, oneshot::Receiver<Grant>)>>,
    /// When the policy must hear of a light commit again.
    next_note_ns: Cell<u64>,
}

impl Scheduler {
    pub(super) fn new(device: Arc<Device>, meter: Arc<Meter>, clock: impl Clock + 'static) -> Self {
        let clock = Rc::new(clock);
        let sleeper = clock.clone();
        let sleep = Box::new(move |time| -> Sleep {
            let clock = sleeper.clone();
            Box::pin(async move { clock.sleep(time).await })
        });
        let monotonic_ns = Box::new(move || clock.monotonic_ns());
        let (channels, next_note_ns) = Default::default();
        Self { device, meter, monotonic_ns, sleep, channels, next_note_ns }
    }

    /// Has the device's queue kept short, because a commit starts without a grant. Most calls touch
    /// no shared state.
    pub fn note_commit(&self, now_ns: u64) {
        if now_ns >= self.next_note_ns.get() {
            self.next_note_ns.set(now_ns + PROTECTION_NS / 8);
            self.device.post(Event::Committed, now_ns);
        }
    }

    /// Adds what this shard has done since its last report. Returns what is known of the device.
    pub fn report(&self, usage: Usage, now_ns: u64) -> DeviceState {
        self.device.post(Event::Reported(usage), now_ns);
        self.device.state()
    }

    /// The bytes in flight that keep the device busy.
    pub fn window_bytes(&self) -> u64 {
        self.device.window_bytes()
    }

    /// Waits until `request` may start. The caller must not wait for anything else before it does.
    pub fn admit(&self, request: Request) -> impl Future<Output = Grant> {
        self.wait(request, &self.sleep)
    }

    /// As [`Scheduler::admit`], but it allocates nothing if it has to wait.
    pub fn admit_unboxed(
        &self,
        request: Request,
        clock: &impl Clock,
    ) -> impl Future<Output = Grant> {
        self.wait(request, |time| clock.sleep(time))
    }

    /// Waits until the syncs of all shards' bulk topics start together.
    pub async fn sync_turn(&self, clock: &impl Clock) {
        let (waiter, mut released) =
            self.channels.borrow_mut().pop().unwrap_or_else(oneshot::channel);
        self.device.post(Event::SyncRequested(waiter), clock.monotonic_ns());
        if released.try_take().is_none() {
            race(&mut released, clock.sleep(DEVICE_STALL)).await;
        }
        self.channels.borrow_mut().extend(released.reopen());
    }

    async fn wait<F: Future<Output = ()>>(
        &self,
        request: Request,
        sleep: impl Fn(Duration) -> F,
    ) -> Grant {
        let (waiter, mut granted) =
            self.channels.borrow_mut().pop().unwrap_or_else(oneshot::channel);
        let since_ns = (self.monotonic_ns)();
        self.device.post(Event::Requested(request, waiter), since_ns);
        let (mut grant, mut now_ns) = (granted.try_take(), since_ns);
        while grant.is_none() {
            // The pauses grow, because a checkpoint can make all logs wait for many seconds.
            let pause = Duration::from_nanos((now_ns - since_ns) / 4).max(DEVICE_STALL);
            grant = race(&mut granted, sleep(pause)).await;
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
    pub async fn run<T, F: Future<Output = io::Result<T>>>(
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
