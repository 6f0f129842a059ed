//! The numbered records that a system is sent, and the comparison with what it has received.

use std::collections::BTreeSet;

use millrace_tests::install::Outcome;

/// The `message` field of an event.
pub(crate) fn message(id: usize) -> String {
    format!("event {id} from Zürich")
}

/// An event as one line of JSON.
pub(crate) fn json(id: usize) -> String {
    format!(r#"{{"id":{id},"message":"{}"}}"#, message(id))
}

/// What a system has received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tally {
    /// The number of different events.
    pub distinct: usize,
    /// The number of further copies.
    pub duplicates: usize,
}

impl Tally {
    /// Counts `received`. Fails if a line is not one of the first `sent` events, byte for byte.
    pub(crate) fn of(received: &[String], sent: usize) -> Outcome<Self> {
        let mut ids = BTreeSet::new();
        for line in received {
            let id = line.split([':', ',']).nth(1).and_then(|it| it.parse().ok());
            let id = id.filter(|id| *id < sent && *line == json(*id));
            ids.insert(id.ok_or_else(|| format!("received {line:?}, which was not sent"))?);
        }
        Ok(Self { distinct: ids.len(), duplicates: received.len() - ids.len() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duplicate_does_not_hide_a_loss() {
        let tally = Tally::of(&[2, 0, 2].map(json), 3).expect("all were sent");
        assert_eq!(tally, Tally { distinct: 2, duplicates: 1 });
    }

    #[test]
    fn a_changed_or_unknown_record_is_an_error() {
        for line in [json(3), json(1).replace('ü', "?"), String::new()] {
            assert!(Tally::of(&[json(0), line], 3).is_err());
        }
    }
}
