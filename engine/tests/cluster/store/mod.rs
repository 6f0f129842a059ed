//! An object store that all nodes share. The seed decides how long a request takes, whether it
//! fails, and whether a failed one takes effect anyway.

mod objects;

use std::{
    cell::{Ref, RefCell, RefMut},
    collections::BTreeMap,
    ops::Range,
    rc::Rc,
};

use millrace_engine::io::{
    bucket::{Bucket, BucketError, Condition, Object, Page, Pending, Version},
    fake::Random,
};

pub(crate) use self::objects::{Objects, Upload};
use crate::network::Inbox;

/// How long after its error a request can still take effect.
const LATE_MS: usize = 1_500;

/// What is wrong with the store for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    /// Every request fails.
    Outage,
    /// Some requests fail.
    Errors,
    /// Some requests take a second.
    Delays,
}

impl Trouble {
    pub(crate) const ALL: [Self; 3] = [Self::Outage, Self::Errors, Self::Delays];
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Served,
    Refused,
    /// It takes effect, and its response is lost.
    Unanswered,
    /// It takes effect, and the client's own retry conflicts with it.
    Repeated,
    /// It takes effect after the caller has had an error.
    Late,
}

type Event = Box<dyn FnOnce(&mut Objects)>;

struct Schedule {
    random: Random,
    now_ms: usize,
    latency_ms: usize,
    /// Each with the machine that it hits, or `None` for all, and its end.
    troubles: Vec<(Trouble, Option<usize>, usize)>,
    /// By their time, and then by the order in which they were added.
    events: BTreeMap<(usize, u64), Event>,
    added: u64,
}

impl Schedule {
    fn add(&mut self, after_ms: usize, event: Event) {
        self.added += 1;
        self.events.insert((self.now_ms + after_ms, self.added), event);
    }

    fn has(&self, trouble: Trouble, machine: usize) -> bool {
        self.troubles.iter().any(|it| it.0 == trouble && it.1.is_none_or(|at| at == machine))
    }

    /// The time that a request or a response is on its way.
    fn latency_ms(&mut self, machine: usize) -> usize {
        let is_delayed = self.has(Trouble::Delays, machine) && self.random.chance(40);
        self.random.below(if is_delayed { 1_000 } else { self.latency_ms })
    }

    fn fate(&mut self, machine: usize) -> Fate {
        if self.has(Trouble::Outage, machine) {
            self.random.pick(&[Fate::Refused, Fate::Refused, Fate::Refused, Fate::Late])
        } else if self.has(Trouble::Errors, machine) && self.random.chance(15) {
            self.random.pick(&[Fate::Refused, Fate::Unanswered, Fate::Repeated, Fate::Late])
        } else {
            Fate::Served
        }
    }
}

pub(crate) struct Store {
    objects: RefCell<Objects>,
    schedule: RefCell<Schedule>,
}

impl Store {
    pub(crate) fn new(seed: u64) -> Rc<Self> {
        let mut random = Random::new(seed);
        let (latency_ms, page_keys) = (random.pick(&[2, 8, 20]), random.pick(&[5, 20, 100]));
        let (troubles, events) = Default::default();
        let schedule = Schedule { random, now_ms: 0, latency_ms, troubles, events, added: 0 };
        Rc::new(Self { objects: Objects::new(page_keys).into(), schedule: schedule.into() })
    }

    /// The store as a machine sees it. For `None`, every request succeeds at once.
    pub(crate) fn client(self: &Rc<Self>, machine: Option<usize>) -> Rc<dyn Bucket> {
        Rc::new(Client { store: self.clone(), machine })
    }

    pub(crate) fn objects(&self) -> Ref<'_, Objects> {
        self.objects.borrow()
    }

    /// For an operator, who keeps no rule.
    pub(crate) fn objects_mut(&self) -> RefMut<'_, Objects> {
        self.objects.borrow_mut()
    }

    pub(crate) fn disturb(&self, trouble: Trouble, machine: Option<usize>, for_ms: usize) {
        let schedule = &mut *self.schedule.borrow_mut();
        schedule.troubles.push((trouble, machine, schedule.now_ms + for_ms));
    }

    /// Ends all troubles. Returns the time within which all earlier requests end.
    pub(crate) fn heal(&self) -> usize {
        let schedule = &mut *self.schedule.borrow_mut();
        schedule.troubles.clear();
        schedule.events.last_key_value().map_or(0, |((ms, _), _)| ms - schedule.now_ms)
    }

    /// Does what is due, and returns the manifests that were written.
    pub(crate) fn step(&self, now_ms: usize) -> Vec<Upload> {
        let (schedule, mut objects) = (&mut *self.schedule.borrow_mut(), self.objects.borrow_mut());
        schedule.now_ms = now_ms;
        schedule.troubles.retain(|(_, _, end_ms)| *end_ms > now_ms);
        let later = schedule.events.split_off(&(now_ms + 1, 0));
        for event in std::mem::replace(&mut schedule.events, later).into_values() {
            event(&mut objects);
        }
        objects.take_uploads()
    }
}

struct Client {
    store: Rc<Store>,
    machine: Option<usize>,
}

impl Client {
    /// A request goes on after its caller has been killed.
    fn send<T: 'static>(
        &self,
        is_conditional: bool,
        request: impl FnOnce(&mut Objects) -> Result<T, BucketError> + 'static,
    ) -> Pending<T> {
        let Some(machine) = self.machine else {
            return Box::pin(std::future::ready(request(&mut self.store.objects.borrow_mut())));
        };
        let schedule = &mut *self.store.schedule.borrow_mut();
        let (fate, there_ms) = (schedule.fate(machine), schedule.latency_ms(machine));
        let back_ms = there_ms + schedule.latency_ms(machine);
        let (result, inbox) = (Rc::new(RefCell::new(None)), Rc::new(Inbox::default()));
        let (served, told) = (result.clone(), inbox.clone());
        let serve = Box::new(move |it: &mut Objects| drop(served.replace(Some(request(it)))));
        let late_ms = back_ms + 1 + schedule.random.below(LATE_MS);
        match fate {
            Fate::Refused => {}
            Fate::Late => schedule.add(late_ms, serve),
            Fate::Served | Fate::Unanswered | Fate::Repeated => schedule.add(there_ms, serve),
        }
        let respond = move |_: &mut Objects| {
            told.push(match (fate, result.take()) {
                (Fate::Served, Some(result)) => result,
                (Fate::Repeated, _) if is_conditional => Err(BucketError::Conflict),
                _ => Err(BucketError::Failed("the store does not respond".to_owned())),
            });
        };
        schedule.add(back_ms, Box::new(respond));
        Box::pin(async move { inbox.next().await })
    }
}

impl Bucket for Client {
    fn get(&self, key: &str, range: Option<Range<u64>>, max_bytes: usize) -> Pending<Object> {
        let key = key.to_owned();
        self.send(false, move |objects| objects.get(&key, range, max_bytes))
    }

    fn put(&self, key: &str, bytes: Vec<u8>, condition: Condition) -> Pending<Version> {
        let (key, is_conditional) = (key.to_owned(), condition != Condition::None);
        self.send(is_conditional, move |objects| objects.put(key, &bytes, &condition))
    }

    fn list(&self, folder: &str, after: Option<&str>) -> Pending<Page> {
        let (folder, after) = (folder.to_owned(), after.map(str::to_owned));
        self.send(false, move |objects| Ok(objects.list(&folder, after)))
    }

    fn folders(&self) -> Pending<Vec<String>> {
        self.send(false, |objects| Ok(objects.folders()))
    }

    fn delete(&self, key: &str) -> Pending<()> {
        let key = key.to_owned();
        self.send(false, move |objects| {
            objects.delete(&key);
            Ok(())
        })
    }
}
