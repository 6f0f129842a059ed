//! Values found by a key, each with a number that stays its own for as long as it is there.

use std::{borrow::Borrow, collections::HashMap, hash::Hash};

/// Values by key and by number. A number is used again once its value is gone.
pub(super) struct Numbered<K, V> {
    numbers: HashMap<K, u32>,
    values: Vec<Option<V>>,
    free: Vec<u32>,
}

impl<K, V> Default for Numbered<K, V> {
    fn default() -> Self {
        Self { numbers: HashMap::new(), values: Vec::new(), free: Vec::new() }
    }
}

impl<K: Hash + Eq, V> Numbered<K, V> {
    /// The number of the value under `key`.
    pub(super) fn find<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> Option<u32>
    where
        K: Borrow<Q>,
    {
        self.numbers.get(key).copied()
    }

    /// Adds a value under a key that has none; returns its number.
    pub(super) fn add(&mut self, key: K, value: V) -> u32 {
        let number = self.free.pop().unwrap_or_else(|| {
            self.values.push(None);
            u32::try_from(self.values.len() - 1).expect("sessions are bounded")
        });
        let place = &mut self.values[number as usize];
        assert!(place.is_none(), "a free number has no value");
        *place = Some(value);
        let other = self.numbers.insert(key, number);
        assert!(other.is_none(), "a key has one value");
        number
    }

    /// Takes out the value under `key`, if there is one.
    pub(super) fn remove<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let number = self.numbers.remove(key)?;
        self.free.push(number);
        let value = self.values[number as usize].take();
        assert!(value.is_some(), "what has a key has a value");
        value
    }

    /// The number of values.
    pub(super) fn len(&self) -> usize {
        self.numbers.len()
    }

    /// The numbers that are in use.
    pub(super) fn numbers(&self) -> impl Iterator<Item = u32> {
        (0..).zip(&self.values).filter(|(_, value)| value.is_some()).map(|(number, _)| number)
    }

    /// The value of a number that has been in use, if it still is.
    pub(super) fn at(&self, number: u32) -> Option<&V> {
        self.values[number as usize].as_ref()
    }

    /// The value of a number that is in use.
    pub(super) fn get(&self, number: u32) -> &V {
        self.at(number).expect("the number is in use")
    }

    /// As [`Numbered::get`], to change it.
    pub(super) fn get_mut(&mut self, number: u32) -> &mut V {
        self.values[number as usize].as_mut().expect("the number is in use")
    }

    /// The most values that there ever were at a time: memory is kept for as many.
    pub(super) fn places(&self) -> usize {
        self.values.len()
    }
}
