//! The audit rule of each request whose row says `Administers`. A rule names every field that it
//! copies, so no secret reaches an event by default. docs/reference/audit-operations.md lists them.

mod cluster;
mod groups;
mod partitions;
mod security;
mod settings;
mod topics;

use std::collections::BTreeMap;

use crate::limits::AUDIT_TEXT_CHARS;

/// A topic's name and a partition's index.
type Key<'a> = (&'a str, i32);

/// A value for each partition of a request or a response.
type Listed<'a, V> = Vec<(Key<'a>, V)>;

/// `parts` gives the name and the partitions of a topic, and `value` the index and the value of a
/// partition. A name that no topic can have is shortened, because each partition repeats it.
fn listed<'a, T, P: 'a, V>(
    topics: &'a [T],
    parts: impl Fn(&'a T) -> (&'a str, &'a Vec<P>),
    value: impl Fn(&'a P) -> (i32, V),
) -> Listed<'a, V> {
    let mut all = Vec::new();
    for (name, partitions) in topics.iter().map(parts) {
        let name = &name[..name.floor_char_boundary(AUDIT_TEXT_CHARS)];
        all.extend(partitions.iter().map(&value).map(|(index, it)| ((name, index), it)));
    }
    all
}

/// [`listed`] for the usual lists: it takes the fields of a topic's name and a partition's value.
macro_rules! by_partition {
    ($topics:expr, $name:ident, $value:ident) => {
        $crate::handler::audit::listed(
            &$topics,
            |it| (&*it.$name, &it.partitions),
            |it| (it.partition_index, it.$value),
        )
    };
}
use by_partition;

/// What each partition was `asked` to become, with its error code. One without a result has the
/// code of the `whole` request. If a partition is named twice, its last success counts, so that a
/// failure cannot hide a change.
fn paired<'a, V>(
    asked: Listed<'a, V>,
    results: Listed<'a, i16>,
    whole: i16,
) -> BTreeMap<Key<'a>, (V, i16)> {
    let mut codes = BTreeMap::<Key<'a>, Vec<i16>>::new();
    for (key, code) in results {
        codes.entry(key).or_default().push(code);
    }
    let mut all = BTreeMap::<Key<'a>, (V, i16)>::new();
    for (key, value) in asked.into_iter().rev() {
        let code = codes.get_mut(&key).and_then(Vec::pop).unwrap_or(whole);
        if all.get(&key).is_none_or(|later| later.1 != 0 && code == 0) {
            all.insert(key, (value, code));
        }
    }
    all
}
