//! A network of byte streams that are delayed, split, corrupted and cut as the seed says.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet, VecDeque},
    future::{pending, poll_fn},
    io,
    rc::Rc,
    task::{Poll, Waker},
};

use millrace_engine::io::{
    buf::{Chain, Slice},
    fake::Random,
    link::{Destination, Link, LocalFuture, Network},
};

/// A queue that one task waits for.
pub(crate) struct Inbox<T>(RefCell<(VecDeque<T>, Option<Waker>)>);

impl<T> Default for Inbox<T> {
    fn default() -> Self {
        Self(RefCell::new((VecDeque::new(), None)))
    }
}

impl<T> Inbox<T> {
    pub(crate) fn push(&self, item: T) {
        let (queue, waker) = &mut *self.0.borrow_mut();
        queue.push_back(item);
        waker.take().into_iter().for_each(Waker::wake);
    }

    pub(crate) async fn next(&self) -> T {
        poll_fn(|context| {
            let (queue, waker) = &mut *self.0.borrow_mut();
            *waker = Some(context.waker().clone());
            queue.pop_front().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

/// One direction of a connection. `None` is its end.
#[derive(Default)]
struct Pipe {
    from: usize,
    to: usize,
    is_control: bool,
    in_flight: RefCell<VecDeque<Option<Vec<u8>>>>,
    /// What is crossing a slow link, with the time of its arrival.
    on_the_way: RefCell<VecDeque<(usize, Option<Vec<u8>>)>>,
    arrived: Inbox<Option<Slice>>,
    is_closed: Cell<bool>,
    /// Whether its packets are dropped, so that not even the kernel acknowledges them.
    is_cut: Cell<bool>,
}

impl Pipe {
    fn unsent_bytes(&self) -> usize {
        self.in_flight.borrow().iter().flatten().map(Vec::len).sum()
    }

    /// Puts up to `most` bytes on their way, and returns how many.
    fn transmit(&self, most: usize, due_ms: usize) -> usize {
        let (mut unsent, mut left) = (self.in_flight.borrow_mut(), most);
        while left > 0
            && let Some(mut next) = unsent.pop_front()
        {
            if let Some(bytes) = next.as_mut().filter(|bytes| bytes.len() > left) {
                unsent.push_front(Some(bytes.split_off(left)));
                bytes.shrink_to_fit();
            }
            left -= next.as_ref().map_or(0, Vec::len);
            self.on_the_way.borrow_mut().push_back((due_ms, next));
        }
        most - left
    }

    /// Returns whether the pipe goes on.
    fn deliver_due(&self, now_ms: usize) -> bool {
        let mut on_the_way = self.on_the_way.borrow_mut();
        while let Some((_, bytes)) = on_the_way.pop_front_if(|it| it.0 <= now_ms) {
            self.arrived.push(bytes.as_deref().map(Slice::copy_of));
            if bytes.is_none() {
                return false;
            }
        }
        true
    }
}

struct SimLink {
    outgoing: Rc<Pipe>,
    incoming: Rc<Pipe>,
}

impl Link for SimLink {
    fn receive(&self) -> LocalFuture<'_, Option<Slice>> {
        Box::pin(self.incoming.arrived.next())
    }

    fn send<'a>(&'a self, bytes: &'a Chain) -> LocalFuture<'a, io::Result<()>> {
        Box::pin(async {
            if self.outgoing.is_closed.get() {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            self.outgoing.in_flight.borrow_mut().push_back(Some(bytes.to_vec()));
            Ok(())
        })
    }

    fn host_silence(&self) -> Option<std::time::Duration> {
        let is_cut = self.outgoing.is_cut.get() || self.incoming.is_cut.get();
        Some(std::time::Duration::from_secs(if is_cut { 3_600 } else { 0 }))
    }

    fn close(&self) {
        if !self.outgoing.is_closed.replace(true) {
            self.outgoing.in_flight.borrow_mut().push_back(None);
            self.incoming.arrived.push(None);
        }
    }
}

impl Drop for SimLink {
    fn drop(&mut self) {
        self.close();
    }
}

/// The link between one node and all others. Its figures hold in each direction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlowLink {
    pub node: usize,
    pub round_trip_ms: usize,
    pub bytes_per_ms: usize,
}

pub(crate) type Backlog = Rc<Inbox<(Rc<dyn Link>, Destination)>>;

#[derive(Default)]
pub(crate) struct Wires {
    pipes: RefCell<Vec<Rc<Pipe>>>,
    listeners: RefCell<BTreeMap<usize, Backlog>>,
    powered_off: RefCell<BTreeSet<usize>>,
    blocked: RefCell<BTreeSet<(usize, usize)>>,
    /// Nodes whose control links carry nothing, while their replication links work.
    stranded: RefCell<BTreeSet<usize>>,
    must_corrupt: Cell<bool>,
    slow_link: Cell<Option<SlowLink>>,
    now_ms: Cell<usize>,
    /// The connections across that link whose handshake ends at these times.
    connecting: RefCell<Vec<(usize, Rc<Inbox<()>>)>>,
}

pub(crate) fn address_of(node: usize) -> String {
    format!("node:{}", node + 1)
}

impl Wires {
    pub(crate) fn listen(&self, node: usize) -> Backlog {
        self.powered_off.borrow_mut().remove(&node);
        self.listeners.borrow_mut().entry(node).or_default().clone()
    }

    /// The node's process has ended. Without power, its peers are not told.
    pub(crate) fn disconnect(&self, node: usize, has_power: bool) {
        self.listeners.borrow_mut().remove(&node);
        if !has_power {
            self.powered_off.borrow_mut().insert(node);
            self.pipes.borrow_mut().retain(|pipe| {
                pipe.is_cut.set(pipe.from == node || pipe.to == node);
                !pipe.is_cut.get()
            });
        }
    }

    pub(crate) fn block(&self, from: usize, to: usize) {
        self.blocked.borrow_mut().insert((from, to));
    }

    pub(crate) fn strand(&self, node: usize) {
        self.stranded.borrow_mut().insert(node);
    }

    fn is_blocked(&self, pipe: &Pipe) -> bool {
        let is_stranded = [pipe.from, pipe.to].iter().any(|it| self.stranded.borrow().contains(it));
        (pipe.is_control && is_stranded) || self.blocked.borrow().contains(&(pipe.from, pipe.to))
    }

    pub(crate) fn heal(&self) {
        self.stranded.borrow_mut().clear();
        self.blocked.borrow_mut().clear();
    }

    pub(crate) fn corrupt_next(&self) {
        self.must_corrupt.set(true);
    }

    pub(crate) fn slow_down(&self, link: SlowLink) {
        self.slow_link.set(Some(link));
    }

    fn slow_link_between(&self, from: usize, to: usize) -> Option<SlowLink> {
        self.slow_link.get().filter(|link| [from, to].contains(&link.node))
    }

    /// Lets the slow link carry what it can until `now_ms`. Connections get equal shares.
    pub(crate) fn advance(&self, now_ms: usize) {
        let elapsed_ms = now_ms - self.now_ms.replace(now_ms);
        let Some(link) = self.slow_link.get() else { return };
        let mut connecting = self.connecting.borrow_mut();
        connecting.extract_if(.., |it| it.0 <= now_ms).for_each(|it| it.1.push(()));
        for is_inwards in [false, true] {
            let pipes = self.pipes.borrow();
            let is_on_it = |it: &&Rc<Pipe>| link.node == if is_inwards { it.to } else { it.from };
            let mut senders: Vec<_> = pipes.iter().filter(is_on_it).collect();
            senders.retain(|pipe| pipe.unsent_bytes() > 0 || pipe.is_closed.get());
            senders.sort_by_key(|pipe| pipe.unsent_bytes());
            let mut left = link.bytes_per_ms * elapsed_ms;
            for (sharing, pipe) in (1..=senders.len()).rev().zip(senders) {
                left -= pipe.transmit(left / sharing, now_ms + link.round_trip_ms / 2);
            }
        }
    }

    /// Delivers some of what is in flight.
    pub(crate) fn deliver(&self, random: &mut Random) {
        self.pipes.borrow_mut().retain(|pipe| {
            pipe.is_cut.set(self.is_blocked(pipe));
            if self.slow_link_between(pipe.from, pipe.to).is_some() {
                return pipe.deliver_due(self.now_ms.get());
            }
            let mut in_flight = pipe.in_flight.borrow_mut();
            while !in_flight.is_empty() && !self.is_blocked(pipe) && random.chance(75) {
                let Some(mut bytes) = in_flight.pop_front().flatten() else {
                    pipe.arrived.push(None);
                    return false;
                };
                if self.must_corrupt.take() {
                    let at = random.below(bytes.len());
                    bytes[at] ^= 1 << random.below(8);
                }
                if bytes.len() > 1 && random.chance(5) {
                    in_flight.push_front(Some(bytes.split_off(1 + random.below(bytes.len() - 1))));
                }
                pipe.arrived.push(Some(Slice::copy_of(&bytes)));
            }
            true
        });
    }
}

/// The network as one node sees it.
pub(crate) struct Interface(pub Rc<Wires>, pub usize);

impl Network for Interface {
    fn connect<'a>(
        &'a self,
        address: &'a str,
        destination: Destination,
    ) -> LocalFuture<'a, io::Result<Rc<dyn Link>>> {
        let (wires, from) = (&self.0, self.1);
        Box::pin(async move {
            let to = (0..).find(|node| address_of(*node) == address).expect("a node's address");
            let is_blocked =
                [(from, to), (to, from)].iter().any(|it| wires.blocked.borrow().contains(it));
            if is_blocked || wires.powered_off.borrow().contains(&to) {
                return pending().await;
            }
            if let Some(link) = wires.slow_link_between(from, to) {
                let (due_ms, done) =
                    (wires.now_ms.get() + link.round_trip_ms, Rc::<Inbox<()>>::default());
                wires.connecting.borrow_mut().push((due_ms, done.clone()));
                done.next().await;
            }
            let backlog = wires.listeners.borrow().get(&to).cloned();
            let backlog = backlog.ok_or(io::ErrorKind::ConnectionRefused)?;
            let is_control = matches!(destination, Destination::Control);
            let pipe = |from, to| Rc::new(Pipe { from, to, is_control, ..Pipe::default() });
            let (there, back) = (pipe(from, to), pipe(to, from));
            wires.pipes.borrow_mut().extend([there.clone(), back.clone()]);
            let accepted = SimLink { outgoing: back.clone(), incoming: there.clone() };
            backlog.push((Rc::new(accepted), destination));
            Ok(Rc::new(SimLink { outgoing: there, incoming: back }) as Rc<dyn Link>)
        })
    }
}
