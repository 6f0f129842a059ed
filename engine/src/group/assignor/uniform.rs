//! As many partitions for each as for the others, as far as their subscriptions allow, and as few
//! moves as that allows.
//!
//! Who had a partition keeps it, what nobody had goes to whoever has least, and then partitions
//! move from who has two more than another that reads the same topic, until nobody has.

use std::collections::{BTreeMap, BTreeSet};

use super::{Assignment, Readers, give};
use crate::types::TopicId;

/// Looks over all topics for what to move. Where members read different topics, one move may allow
/// another elsewhere; the balance is nearly reached long before.
const LOOKS_MAX: usize = 32;

/// The members that read one topic, by how many partitions they have of all.
#[derive(Default)]
struct Scale {
    /// The subscriptions that they have.
    subscriptions: Vec<usize>,
    by_load: BTreeSet<(usize, usize)>,
}

impl Scale {
    /// That of who has one of `subscriptions`. Topics that the same members read share it.
    fn select(&mut self, subscriptions: &[usize], members: &[Vec<usize>], loads: &[usize]) {
        if *subscriptions != *self.subscriptions {
            let indexes = subscriptions.iter().flat_map(|subscription| &members[*subscription]);
            self.by_load = indexes.map(|index| (loads[*index], *index)).collect();
            self.subscriptions = subscriptions.to_vec();
        }
    }

    fn change(&mut self, index: usize, loads: &mut [usize], load: usize) {
        self.by_load.remove(&(loads[index], index));
        loads[index] = load;
        self.by_load.insert((load, index));
    }

    fn lightest(&self) -> Option<(usize, usize)> {
        self.by_load.first().copied()
    }

    /// Whether nobody has two partitions more than another.
    fn is_even(&self) -> bool {
        let heaviest = self.by_load.last().map_or(0, |(load, _)| *load);
        self.lightest().is_none_or(|(load, _)| heaviest < load + 2)
    }
}

/// A topic on its way to its readers.
struct Row {
    topic: TopicId,
    /// Those that name it.
    subscriptions: Vec<usize>,
    /// Who has each partition, by its index.
    owners: Vec<Option<usize>>,
}

/// See [`super::Assignor::assign`].
pub(super) fn assign(readers: &Readers<'_>) -> Vec<Assignment> {
    let members = readers.ranks_by_subscription(0..readers.all.len());
    let (mut rows, mut loads) = keep(readers);
    let mut scale = Scale::default();
    for row in &mut rows {
        scale.select(&row.subscriptions, &members, &loads);
        for owner in row.owners.iter_mut().filter(|owner| owner.is_none()) {
            let Some((load, index)) = scale.lightest() else { break };
            scale.change(index, &mut loads, load + 1);
            *owner = Some(index);
        }
    }
    for _ in 0..LOOKS_MAX {
        if are_even(&loads) {
            break;
        }
        let mut moves = 0;
        for row in &mut rows {
            scale.select(&row.subscriptions, &members, &loads);
            moves += even_out(&mut row.owners, &mut scale, &mut loads);
        }
        if moves == 0 {
            break;
        }
    }
    let mut assignments = vec![Assignment::new(); readers.all.len()];
    for Row { topic, owners, .. } in rows {
        for (partition, owner) in (0..).zip(owners) {
            if let Some(index) = owner {
                give(&mut assignments[index], topic, partition);
            }
        }
    }
    assignments
}

/// Whether no member has two partitions more than another, whatever they read.
fn are_even(loads: &[usize]) -> bool {
    let (least, most) = (loads.iter().min(), loads.iter().max());
    least.zip(most).is_none_or(|(least, most)| *most < *least + 2)
}

/// All topics, with what members had of them and still read, and how much that is for each member.
fn keep(readers: &Readers<'_>) -> (Vec<Row>, Vec<usize>) {
    let row = |(topic, subscriptions): (TopicId, Vec<usize>)| {
        let count = usize::try_from(readers.partitions(topic)).unwrap_or(0);
        Row { topic, subscriptions, owners: vec![None; count] }
    };
    let mut rows: Vec<Row> = readers.subscriptions_by_topic().into_iter().map(row).collect();
    let mut loads = vec![0; readers.all.len()];
    for (index, reader) in readers.all.iter().enumerate() {
        let reads = &readers.subscriptions[reader.subscription];
        for (topic, had) in reader.before {
            let at = rows.binary_search_by_key(topic, |row| row.topic);
            let Some(at) = at.ok().filter(|_| reads.contains(topic)) else { continue };
            let owners = &mut rows[at].owners;
            for partition in had {
                let slot = usize::try_from(*partition).ok();
                if let Some(owner @ None) = slot.and_then(|slot| owners.get_mut(slot)) {
                    *owner = Some(index);
                    loads[index] += 1;
                }
            }
        }
    }
    (rows, loads)
}

/// Moves partitions of one topic to who has least, from who has two more at least, and counts them.
fn even_out(owners: &mut [Option<usize>], scale: &mut Scale, loads: &mut [usize]) -> usize {
    if scale.is_even() {
        return 0;
    }
    let mut held: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (partition, owner) in owners.iter().enumerate() {
        if let Some(index) = owner {
            held.entry(*index).or_default().push(partition);
        }
    }
    let mut givers: BTreeSet<(usize, usize)> =
        held.keys().map(|index| (loads[*index], *index)).collect();
    let mut moves = 0;
    while let (Some((most, from)), Some((least, to))) = (givers.pop_last(), scale.lightest()) {
        if most < least + 2 {
            break;
        }
        let mine = held.get_mut(&from).expect("who gives has some");
        let partition = mine.pop().expect("who gives has some");
        if !mine.is_empty() {
            givers.insert((most - 1, from));
        }
        givers.remove(&(least, to));
        givers.insert((least + 1, to));
        held.entry(to).or_default().push(partition);
        owners[partition] = Some(to);
        scale.change(from, loads, most - 1);
        scale.change(to, loads, least + 1);
        moves += 1;
    }
    moves
}
