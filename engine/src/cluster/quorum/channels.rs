//! The channels and the lock that the library needs, for one thread. Tasks are woken in the order
//! in which they began to wait, so a simulation replays exactly.

use std::{
    cell::{Cell, Ref, RefCell, RefMut},
    collections::VecDeque,
    fmt,
    ops::{Deref, DerefMut},
    pin::{Pin, pin},
    rc::Rc,
    task::{Context, Poll},
};

use openraft::async_runtime::{
    Mpsc, MpscReceiver, MpscSender, MpscWeakSender, Mutex, Oneshot, OneshotSender, RecvError,
    SendError, TryRecvError, Watch, WatchReceiver, WatchSender, watch,
};

use crate::log::Event;

/// The other side is gone, or the time is up.
#[derive(Debug)]
pub(crate) struct Closed;

impl fmt::Display for Closed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("closed or timed out")
    }
}

impl std::error::Error for Closed {}

/// What the ends of a channel share.
pub(crate) struct Channel<V> {
    value: RefCell<V>,
    /// The capacity of a queue, or the version of a watched value.
    number: Cell<usize>,
    /// How many senders and receivers there are.
    ends: [Cell<usize>; 2],
    changed: Event,
}

const SENDER: usize = 0;
const RECEIVER: usize = 1;

impl<V> Channel<V> {
    fn open(value: V, number: usize) -> (End<V, SENDER>, End<V, RECEIVER>) {
        let (value, number) = (RefCell::new(value), Cell::new(number));
        let channel =
            Rc::new(Self { value, number, ends: Default::default(), changed: Event::default() });
        (End::of(&channel), End::of(&channel))
    }

    fn has(&self, side: usize) -> bool {
        self.ends[side].get() > 0
    }
}

/// A counted handle of one side of a channel.
pub(crate) struct End<V, const SIDE: usize>(Rc<Channel<V>>);

impl<V, const SIDE: usize> End<V, SIDE> {
    fn of(channel: &Rc<Channel<V>>) -> Self {
        channel.ends[SIDE].set(channel.ends[SIDE].get() + 1);
        Self(channel.clone())
    }
}

impl<V, const SIDE: usize> Clone for End<V, SIDE> {
    fn clone(&self) -> Self {
        Self::of(&self.0)
    }
}

impl<V, const SIDE: usize> Drop for End<V, SIDE> {
    fn drop(&mut self) {
        self.0.ends[SIDE].set(self.0.ends[SIDE].get() - 1);
        if !self.0.has(SIDE) {
            self.0.changed.notify();
        }
    }
}

/// Makes all three kinds of channel.
pub(crate) struct Channels;

type QueueSender<T> = End<VecDeque<T>, SENDER>;

pub(crate) struct QueueReceiver<T>(End<VecDeque<T>, RECEIVER>);

pub(crate) struct WeakSender<T>(Rc<Channel<VecDeque<T>>>);

impl Mpsc for Channels {
    type Sender<T> = QueueSender<T>;
    type Receiver<T> = QueueReceiver<T>;
    type WeakSender<T> = WeakSender<T>;

    fn channel<T>(capacity: usize) -> (QueueSender<T>, QueueReceiver<T>) {
        let (sender, receiver) = Channel::open(VecDeque::new(), capacity);
        (sender, QueueReceiver(receiver))
    }
}

impl<T> MpscSender<Channels, T> for QueueSender<T> {
    async fn send(&self, message: T) -> Result<(), SendError<T>> {
        let channel = &self.0;
        let has_room = || channel.value.borrow().len() < channel.number.get();
        channel.changed.wait_for(|| (has_room() || !channel.has(RECEIVER)).then_some(())).await;
        if !channel.has(RECEIVER) {
            return Err(SendError(message));
        }
        channel.value.borrow_mut().push_back(message);
        channel.changed.notify();
        Ok(())
    }

    fn downgrade(&self) -> WeakSender<T> {
        WeakSender(self.0.clone())
    }
}

impl<T> Clone for WeakSender<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> MpscWeakSender<Channels, T> for WeakSender<T> {
    fn upgrade(&self) -> Option<QueueSender<T>> {
        self.0.has(SENDER).then(|| End::of(&self.0))
    }
}

impl<T> MpscReceiver<T> for QueueReceiver<T> {
    async fn recv(&mut self) -> Option<T> {
        let channel = &self.0.0;
        let is_ready = || !channel.value.borrow().is_empty() || !channel.has(SENDER);
        channel.changed.wait_for(|| is_ready().then_some(())).await;
        self.try_recv().ok()
    }

    fn try_recv(&mut self) -> Result<T, TryRecvError> {
        let channel = &self.0.0;
        let mut queue = channel.value.borrow_mut();
        if queue.len() >= channel.number.get() {
            channel.changed.notify();
        }
        let empty =
            if channel.has(SENDER) { TryRecvError::Empty } else { TryRecvError::Disconnected };
        queue.pop_front().ok_or(empty)
    }
}

/// Drops the queued messages, so that a task that waits for a response to one gets an error.
impl<T> Drop for QueueReceiver<T> {
    fn drop(&mut self) {
        drop(self.0.0.value.take());
    }
}

pub(crate) struct OnceSender<T>(End<Option<T>, SENDER>);

pub(crate) struct OnceReceiver<T>(End<Option<T>, RECEIVER>);

impl Oneshot for Channels {
    type Sender<T> = OnceSender<T>;
    type Receiver<T> = OnceReceiver<T>;
    type ReceiverError = Closed;

    fn channel<T>() -> (OnceSender<T>, OnceReceiver<T>) {
        let (sender, receiver) = Channel::open(None, 0);
        (OnceSender(sender), OnceReceiver(receiver))
    }
}

impl<T> OneshotSender<T> for OnceSender<T> {
    fn send(self, value: T) -> Result<(), T> {
        if !self.0.0.has(RECEIVER) {
            return Err(value);
        }
        self.0.0.value.replace(Some(value));
        Ok(())
    }
}

impl<T> Future for OnceReceiver<T> {
    type Output = Result<T, Closed>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let channel = &self.0.0;
        let outcome = || (!channel.has(SENDER)).then(|| channel.value.take().ok_or(Closed));
        pin!(channel.changed.wait_for(outcome)).poll(context)
    }
}

pub(crate) struct Watched<T>(End<T, SENDER>);

/// A receiver and the version that it has seen.
pub(crate) struct Watcher<T>(End<T, RECEIVER>, usize);

impl Watch for Channels {
    type Sender<T> = Watched<T>;
    type Receiver<T> = Watcher<T>;
    type Ref<'a, T: 'a> = Ref<'a, T>;

    fn channel<T>(value: T) -> (Watched<T>, Watcher<T>) {
        let (sender, receiver) = Channel::open(value, 0);
        (Watched(sender), Watcher(receiver, 0))
    }
}

impl<T> Clone for Watched<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> Clone for Watcher<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), self.1)
    }
}

impl<T> WatchSender<Channels, T> for Watched<T> {
    fn send(&self, value: T) -> Result<(), watch::SendError<T>> {
        if !self.0.0.has(RECEIVER) {
            return Err(watch::SendError(value));
        }
        self.send_if_modified(|current| {
            *current = value;
            true
        });
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let channel = &self.0.0;
        let is_modified = modify(&mut channel.value.borrow_mut());
        if is_modified {
            channel.number.set(channel.number.get() + 1);
            channel.changed.notify();
        }
        is_modified
    }

    fn borrow_watched(&self) -> Ref<'_, T> {
        self.0.0.value.borrow()
    }

    fn subscribe(&self) -> Watcher<T> {
        Watcher(End::of(&self.0.0), self.0.0.number.get())
    }
}

impl<T> WatchReceiver<Channels, T> for Watcher<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        let (channel, seen) = (&self.0.0, self.1);
        let is_ready = || channel.number.get() != seen || !channel.has(SENDER);
        channel.changed.wait_for(|| is_ready().then_some(())).await;
        self.1 = channel.number.get();
        if self.1 == seen { Err(RecvError(())) } else { Ok(()) }
    }

    fn borrow_watched(&self) -> Ref<'_, T> {
        self.0.0.value.borrow()
    }

    fn borrow_and_update(&mut self) -> Ref<'_, T> {
        self.1 = self.0.0.number.get();
        self.0.0.value.borrow()
    }
}

/// A lock that may be held across an await.
pub(crate) struct Lock<T> {
    value: RefCell<T>,
    released: Event,
}

pub(crate) struct Guard<'a, T>(RefMut<'a, T>, &'a Event);

impl<T: 'static> Mutex<T> for Lock<T> {
    type Guard<'a> = Guard<'a, T>;

    fn new(value: T) -> Self {
        Self { value: RefCell::new(value), released: Event::default() }
    }

    async fn lock(&self) -> Guard<'_, T> {
        Guard(self.released.wait_for(|| self.value.try_borrow_mut().ok()).await, &self.released)
    }
}

impl<T> Deref for Guard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for Guard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

impl<T> Drop for Guard<'_, T> {
    fn drop(&mut self) {
        self.1.notify();
    }
}
