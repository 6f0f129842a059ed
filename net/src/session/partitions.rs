//! The partitions of one session: what their reader asks for, what it was told last, and whose turn
//! it is.
//!
//! A request costs what it changes, and a response what it reports. Neither allocates here unless
//! it is larger than all before it.

use std::borrow::Cow;

use millrace_engine::types::TopicId;
use smallvec::SmallVec;

use super::numbered::Numbered;
use crate::{
    limits,
    wire::{
        Grouped, Item, Topic,
        fetch::{FetchPartition, FetchRequest, PartitionData},
    },
};

/// What was read of each partition of a request, or of a session.
pub(crate) type Answers<'a> = SmallVec<[PartitionData<'a>; 1]>;

/// The partitions that a session reads, in the order of their turn.
#[derive(Default)]
pub(crate) struct Partitions {
    /// By their names, or by their ids: a session has one of the two. Each counts its partitions.
    topics: Numbered<Box<[u8]>, Topic<'static>>,
    /// By the number of their topic and their index.
    known: Numbered<(u32, i32), Known>,
    /// The turn of the next partition that goes to the end of the order.
    next_turn: u64,
    /// The numbers that the last request has added, changed or removed, or that had a new turn.
    changed: Vec<u32>,
    /// Those that the answer in the making tells of.
    news: Vec<u32>,
    /// Those with records in the last response. Their next turn is behind all others.
    served: Vec<u32>,
    /// Bytes of the topics' names.
    names_bytes: usize,
}

/// A partition in a session.
struct Known {
    topic: u32,
    asked: FetchPartition,
    /// High watermark that the reader was told, or -1.
    high_watermark: i64,
    /// Start of the log that it was told, or -1.
    log_start: i64,
    /// The partition with the lowest turn is read first, and may fill a response alone.
    turn: u64,
    is_changed: bool,
}

impl Known {
    /// Whether the reader has to be told, and takes it as told. An error is told each time, and its
    /// end as well.
    fn tell(&mut self, data: &PartitionData<'_>) -> bool {
        let is_news = !data.error_code.is_none()
            || !data.records.is_empty()
            || self.high_watermark != data.high_watermark
            || self.log_start != data.log_start_offset
            || data.preferred_read_replica >= 0
            || data.diverging_epoch.is_some();
        let is_sound = data.error_code.is_none();
        self.high_watermark = if is_sound { data.high_watermark } else { -1 };
        self.log_start = data.log_start_offset;
        is_news
    }
}

/// Memory of so many topics and partitions, in bytes. The key of a topic repeats its name.
fn bytes(topics: usize, partitions: usize, names_bytes: usize) -> usize {
    topics * limits::SESSION_TOPIC_BYTES
        + partitions * limits::SESSION_PARTITION_BYTES
        + 2 * names_bytes
}

/// What a session finds a topic by.
fn key_of<'a>(topic: &'a Topic<'_>) -> &'a [u8] {
    if topic.topic_id == TopicId::NONE { topic.name.as_bytes() } else { &topic.topic_id.0 }
}

impl Partitions {
    /// How many there are.
    pub(crate) fn len(&self) -> usize {
        self.known.len()
    }

    /// Whether there is none.
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Topic and request of each, in the order of their turn.
    #[cfg(test)]
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Topic<'static>, &FetchPartition)> {
        self.in_turn().into_iter().filter_map(|number| self.get(number)).map(|it| (it.0, it.1))
    }

    /// The numbers of all, in the order of their turn.
    pub(crate) fn in_turn(&self) -> Vec<u32> {
        let mut numbers: Vec<_> = self.known.numbers().collect();
        numbers.sort_unstable_by_key(|number| self.known.get(*number).turn);
        numbers
    }

    /// The numbers for which [`Partitions::get`] may differ since the previous request.
    pub(crate) fn changed(&self) -> &[u32] {
        &self.changed
    }

    /// The topic, the request and the turn of a partition, unless it has been removed.
    pub(crate) fn get(&self, number: u32) -> Option<(&Topic<'static>, &FetchPartition, u64)> {
        self.known.at(number).map(|it| (self.topics.get(it.topic), &it.asked, it.turn))
    }

    /// Memory that they take, a fetch of all of them included, in bytes, about.
    pub(super) fn held_bytes(&self) -> usize {
        bytes(self.topics.places(), self.known.places(), self.names_bytes)
    }

    /// The same for those of a request, before they are kept.
    pub(super) fn bytes_of(wanted: &Grouped<'_, FetchPartition>) -> usize {
        let names = wanted.iter().map(|item| match item {
            Item::Topic(topic) => topic.name.len(),
            Item::Partition(_) => 0,
        });
        bytes(wanted.topics(), wanted.partitions(), names.sum())
    }

    /// Takes over what a request changes.
    pub(super) fn change(&mut self, request: &FetchRequest<'_>) {
        while let Some(number) = self.changed.pop() {
            if self.known.at(number).is_some() {
                self.known.get_mut(number).is_changed = false;
            }
        }
        while let Some(number) = self.served.pop() {
            self.note_change(number);
        }
        self.ask(&request.topics, &[]);
        self.forget(&request.forgotten);
    }

    /// Takes over what a request asks for: new partitions come last, others keep their turn. What
    /// of them was `told` already, in the order of the request, is no news the next time.
    pub(super) fn ask(&mut self, wanted: &Grouped<'_, FetchPartition>, told: &[PartitionData<'_>]) {
        let mut told = told.iter();
        let (mut named, mut topic) = (Topic::default(), None);
        for item in wanted.iter() {
            match item {
                Item::Topic(next) => (named, topic) = (next, None),
                Item::Partition(asked) => {
                    let topic = *topic.get_or_insert_with(|| self.enter(&named));
                    let known = self.ask_one(topic, asked);
                    if let Some(data) = told.next() {
                        known.tell(data);
                    }
                }
            }
        }
    }

    /// The number of a topic that has a partition here, or gets one now.
    fn enter(&mut self, named: &Topic<'_>) -> u32 {
        let key = key_of(named);
        self.topics.find(key).unwrap_or_else(|| {
            self.names_bytes += named.name.len();
            let name = Cow::Owned(named.name.clone().into_owned());
            self.topics.add(key.into(), Topic { name, topic_id: named.topic_id, partitions: 0 })
        })
    }

    fn ask_one(&mut self, topic: u32, asked: FetchPartition) -> &mut Known {
        let key = (topic, asked.index);
        let number = self.known.find(&key).unwrap_or_else(|| {
            let (turn, is_changed) = (self.next_turn, false);
            self.next_turn += 1;
            self.topics.get_mut(topic).partitions += 1;
            let known = Known { topic, asked, high_watermark: -1, log_start: -1, turn, is_changed };
            self.known.add(key, known)
        });
        self.note_change(number);
        let known = self.known.get_mut(number);
        known.asked = asked;
        known
    }

    fn note_change(&mut self, number: u32) {
        if !std::mem::replace(&mut self.known.get_mut(number).is_changed, true) {
            self.changed.push(number);
        }
    }

    /// Drops the partitions that a request names.
    fn forget(&mut self, forgotten: &Grouped<'_, i32>) {
        let mut named = Topic::default();
        for item in forgotten.iter() {
            match item {
                Item::Topic(next) => named = next,
                Item::Partition(index) => self.forget_one(&named, index),
            }
        }
    }

    fn forget_one(&mut self, named: &Topic<'_>, index: i32) {
        let Some(number) = self.topics.find(key_of(named)) else { return };
        let Some(known) = self.known.find(&(number, index)) else { return };
        self.note_change(known);
        self.known.remove(&(number, index));
        let topic = self.topics.get_mut(number);
        topic.partitions -= 1;
        if topic.partitions == 0 {
            self.names_bytes -= named.name.len();
            self.topics.remove(key_of(named));
        }
    }

    /// Leaves in `answers` what their reader does not know yet. There is one for each of the
    /// partitions with these `numbers`, in the order of their turn. Those with records give their
    /// turn to the others, so that none starves behind one that fills every answer.
    pub(crate) fn choose_news(&mut self, numbers: &[u32], answers: &mut Answers<'_>) {
        assert_eq!(answers.len(), numbers.len(), "each partition has its answer");
        self.news.clear();
        self.served.clear();
        let mut numbers = numbers.iter();
        answers.retain(|data| {
            let number = *numbers.next().expect("as many as answers");
            let known = self.known.get_mut(number);
            if !data.records.is_empty() {
                known.turn = self.next_turn;
                self.next_turn += 1;
                self.served.push(number);
            }
            let is_news = known.tell(data);
            if is_news {
                self.news.push(number);
            }
            is_news
        });
    }

    /// The topics of what `choose_news` left, in its order.
    pub(crate) fn topics_of_news(&self) -> SmallVec<[Topic<'_>; 1]> {
        let mut topics = SmallVec::<[Topic<'_>; 1]>::new();
        let mut last = None;
        for number in &self.news {
            let topic = self.known.get(*number).topic;
            match topics.last_mut() {
                Some(same) if last == Some(topic) => same.partitions += 1,
                _ => {
                    let Topic { name, topic_id, .. } = self.topics.get(topic);
                    let name = Cow::Borrowed(&**name);
                    topics.push(Topic { name, topic_id: *topic_id, partitions: 1 });
                }
            }
            last = Some(topic);
        }
        topics
    }
}
