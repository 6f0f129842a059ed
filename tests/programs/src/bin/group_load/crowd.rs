//! Many members that one thread serves, each over a connection of its own.
//!
//! Members speak when they are due and hear their answers as they come; nobody waits for another.
//! Failure behaviour: a member that the broker refuses for good ends the measurement.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::SocketAddr,
    os::fd::AsFd,
    time::{Duration, Instant},
};

use millrace_tests::ready::Ready;

use crate::member::{Heard, Member, Protocol, Standing, Topic};

/// How long members may take to agree on who reads what.
const SETTLED_WITHIN: Duration = Duration::from_secs(120);

/// How long a commit may take.
const COMMITTED_WITHIN: Duration = Duration::from_secs(30);

/// A commit that is sent later than this after it was due is late.
const LATE_AFTER: Duration = Duration::from_millis(10);

/// See the module.
pub(crate) struct Crowd {
    address: SocketAddr,
    protocol: Protocol,
    topic: Topic,
    /// Between two reports of a member.
    interval: Duration,
    ready: Ready,
    members: BTreeMap<usize, Member>,
    /// When each member speaks next that waits for no answer.
    due: BTreeSet<(Instant, usize)>,
    born: usize,
    /// How long commits took, from when each was due.
    committed: Vec<Duration>,
}

impl Crowd {
    /// Nobody yet. Members report every `interval`, which the broker is to tell those of the
    /// consumer protocol.
    pub(crate) fn new(
        address: SocketAddr,
        protocol: Protocol,
        topic: Topic,
        interval: Duration,
    ) -> io::Result<Self> {
        let ready = Ready::new()?;
        let (members, due, committed) = (BTreeMap::new(), BTreeSet::new(), Vec::new());
        Ok(Self { address, protocol, topic, interval, ready, members, due, born: 0, committed })
    }

    /// Connects one who has yet to join.
    pub(crate) fn connect(&self, group: &str) -> io::Result<Member> {
        Member::open(self.address, self.protocol, group, self.topic, self.interval)
    }

    /// Has a member join.
    pub(crate) fn add(&mut self, member: Member) -> io::Result<()> {
        self.ready.add(member.as_fd(), self.born)?;
        self.members.insert(self.born, member);
        self.due.insert((Instant::now(), self.born));
        self.born += 1;
        Ok(())
    }

    /// Has `members` members of `group` join.
    pub(crate) fn add_group(&mut self, group: &str, members: usize) -> io::Result<()> {
        (0..members).try_for_each(|_| self.add(self.connect(group)?))
    }

    /// Has the member leave that came last.
    pub(crate) fn leave_one(&mut self) -> io::Result<()> {
        let staying = self.members.values_mut().rev().find(|member| !member.is_leaving());
        staying.map_or(Ok(()), Member::leave)
    }

    /// Has all leave, and waits until they have.
    pub(crate) fn leave(mut self) -> io::Result<()> {
        for member in self.members.values_mut().filter(|member| !member.is_leaving()) {
            member.leave()?;
        }
        self.run_until(SETTLED_WITHIN, |crowd| crowd.members.is_empty())
    }

    /// Serves all for so long.
    pub(crate) fn run_for(&mut self, time: Duration) -> io::Result<()> {
        let end = Instant::now() + time;
        while Instant::now() < end {
            self.serve(end)?;
        }
        Ok(())
    }

    /// Serves all until their groups are settled. Returns how long that took.
    pub(crate) fn settle(&mut self) -> io::Result<Duration> {
        let started = Instant::now();
        self.run_until(SETTLED_WITHIN, Self::is_settled)?;
        Ok(started.elapsed())
    }

    /// Has members report at even distances from now on. A rebalance leaves them in step, so that
    /// how long the next one takes would be chance, and heartbeats would cost less than those of
    /// clients that were started at any time.
    pub(crate) fn spread(&mut self) {
        let waiting = std::mem::take(&mut self.due);
        let (now, count) = (Instant::now(), u32::try_from(waiting.len()).unwrap_or(u32::MAX));
        let due = (0..count).zip(waiting);
        self.due =
            due.map(|(at, (_, number))| (now + self.interval * at / count, number)).collect();
    }

    fn run_until(
        &mut self,
        limit: Duration,
        mut is_done: impl FnMut(&Self) -> bool,
    ) -> io::Result<()> {
        let end = Instant::now() + limit;
        while !is_done(self) {
            if Instant::now() >= end {
                let (group, count) = (self.protocol.name(), self.members.len());
                let text = format!("{count} members of {group} groups do not settle in {limit:?}");
                return Err(io::Error::other(text));
            }
            self.serve(end)?;
        }
        Ok(())
    }

    /// Whether in each group all members have the same epoch and read all partitions together.
    pub(crate) fn is_settled(&self) -> bool {
        let mut groups = BTreeMap::<&str, Standing>::new();
        for member in self.members.values().filter(|member| !member.is_leaving()) {
            let Some(standing) = member.standing() else { return false };
            let nobody = Standing { partitions: 0, ..standing };
            let group = groups.entry(member.group()).or_insert(nobody);
            if group.epoch != standing.epoch {
                return false;
            }
            group.partitions += standing.partitions;
        }
        let all = usize::try_from(self.topic.partitions).unwrap_or(0);
        groups.values().all(|group| group.partitions == all)
    }

    /// Has members commit an offset each in turn, so many in a second for so long, at times
    /// fixed beforehand. Returns how long each took from then, and how many were sent late.
    pub(crate) fn commit(
        &mut self,
        per_second: u32,
        time: Duration,
    ) -> io::Result<(Vec<Duration>, usize)> {
        let numbers: Vec<usize> = self.members.keys().copied().collect();
        let step = Duration::from_secs(1) / per_second;
        let (start, end) = (Instant::now(), Instant::now() + time);
        let (mut due, mut sent, mut late) = (start, 0_usize, 0_usize);
        while due < end || self.committed.len() < sent {
            while due < end && due <= Instant::now() {
                late += usize::from(due.elapsed() > LATE_AFTER);
                let number = numbers[sent % numbers.len()];
                self.commit_one(number, sent, due)?;
                (due, sent) = (due + step, sent + 1);
            }
            if Instant::now() > end + COMMITTED_WITHIN {
                return Err(io::Error::other("a commit is not answered"));
            }
            self.serve(if due < end { due } else { end + COMMITTED_WITHIN })?;
        }
        Ok((std::mem::take(&mut self.committed), late))
    }

    fn commit_one(&mut self, number: usize, offset: usize, due: Instant) -> io::Result<()> {
        let member = self.members.get_mut(&number).expect("nobody leaves meanwhile");
        let partition = i32::try_from(number).unwrap_or(0) % self.topic.partitions;
        member.commit(partition, i64::try_from(offset).unwrap_or(i64::MAX), due)
    }

    /// Has those speak who are due, then hears what comes until `until`, or until the next is due.
    fn serve(&mut self, until: Instant) -> io::Result<()> {
        let now = Instant::now();
        while self.due.first().is_some_and(|(at, _)| *at <= now) {
            let number = self.due.pop_first().map(|(_, number)| number);
            let member = number.and_then(|number| self.members.get_mut(&number));
            if let Some(member) = member.filter(|member| !member.is_leaving()) {
                member.speak()?;
            }
        }
        let next = self.due.first().map_or(until, |(at, _)| until.min(*at));
        for number in self.ready.wait(next)? {
            self.hear(number)?;
        }
        Ok(())
    }

    fn hear(&mut self, number: usize) -> io::Result<()> {
        let Some(member) = self.members.get_mut(&number) else { return Ok(()) };
        match member.hear()? {
            Heard::SpeaksAt(at) => drop(self.due.insert((at, number))),
            Heard::Committed(time) => self.committed.push(time),
            Heard::Gone => drop(self.members.remove(&number)),
            Heard::Nothing => {}
        }
        Ok(())
    }
}
