//! A disk with a volatile cache, as bytes in memory. Knows no file and no clock.
//!
//! The fault model: a write is read back at once, and durable when a later flush has succeeded. The
//! power goes during a write or a flush; that one and all later ones fail. Of the writes that no
//! flush has covered, that one included, there are then left:
//!
//! | cut | left | a correct broker survives it, as |
//! |---|---|---|
//! | dropped | none | it acknowledges after a flush |
//! | reordered | any of them, each whole | only a flush orders its writes |
//! | torn | any sectors of each | it checks a log's tail, and rewrites old bytes unchanged |
//!
//! Not in the model: half a sector, damage to what was flushed, reads that fail. Nor a torn write
//! at the start of the disk: ext4 has one checksum there for the two sectors of its superblock.

use crate::random::Random;

/// What a power cut does to writes that are not flushed.
#[derive(Clone, Copy, Debug)]
pub enum Cut {
    /// All are lost.
    Dropped,
    /// Some are lost, while later ones are not.
    Reordered,
    /// Some sectors of each are lost.
    Torn,
}

/// A request that came without power, or for bytes that the disk does not have.
#[derive(Debug, PartialEq, Eq)]
pub struct Refused;

struct Write {
    at: usize,
    old: Vec<u8>,
    new: Vec<u8>,
}

/// The disk.
#[derive(Default)]
pub struct Medium {
    bytes: Vec<u8>,
    /// What is written whole or not at all.
    sector_bytes: usize,
    unflushed: Vec<Write>,
    requests_left: Option<usize>,
    powered_off: bool,
    lies: bool,
}

impl Medium {
    /// So many zeros, which take memory only once they are overwritten.
    pub fn new(size_bytes: usize, sector_bytes: usize) -> Self {
        Self { bytes: vec![0; size_bytes], sector_bytes, ..Self::default() }
    }

    /// What a reader sees.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Takes bytes into the cache.
    pub fn write(&mut self, at: usize, new: &[u8]) -> Result<(), Refused> {
        if self.powered_off {
            return Err(Refused);
        }
        let place = self.bytes.get_mut(at..at.saturating_add(new.len())).ok_or(Refused)?;
        self.unflushed.push(Write { at, old: place.to_vec(), new: new.to_vec() });
        place.copy_from_slice(new);
        self.draw_power()
    }

    /// Makes all earlier writes durable.
    pub fn flush(&mut self) -> Result<(), Refused> {
        self.draw_power()?;
        if !self.lies {
            self.unflushed.clear();
        }
        Ok(())
    }

    fn draw_power(&mut self) -> Result<(), Refused> {
        self.powered_off |= self.requests_left == Some(0);
        self.requests_left = self.requests_left.map(|left| left.saturating_sub(1));
        if self.powered_off { Err(Refused) } else { Ok(()) }
    }

    /// A planted bug: from now on flushes succeed and do nothing.
    pub fn lie(&mut self) {
        self.lies = true;
    }

    /// Lets the power last for so many more writes and flushes.
    pub fn cut_after(&mut self, requests: usize) {
        self.requests_left = Some(requests);
    }

    /// Whether a request has found the power gone.
    pub fn is_powered_off(&self) -> bool {
        self.powered_off
    }

    /// Brings the power back to what `cut` leaves; returns how many writes were not flushed.
    pub fn power_on(&mut self, cut: Cut, random: &mut Random) -> usize {
        let unflushed = std::mem::take(&mut self.unflushed);
        for Write { at, old, .. } in unflushed.iter().rev() {
            self.bytes[*at..][..old.len()].copy_from_slice(old);
        }
        // Nearly all and nearly none are other cases to a recovery than one half is.
        let eighths_left = 1 + random.below(7);
        for Write { at, new, .. } in &unflushed {
            let piece_bytes = match cut {
                Cut::Dropped => break,
                Cut::Torn if *at > 0 => self.sector_bytes,
                Cut::Torn | Cut::Reordered => new.len().max(1),
            };
            let places = self.bytes[*at..][..new.len()].chunks_mut(piece_bytes);
            for (place, piece) in places.zip(new.chunks(piece_bytes)) {
                if random.below(8) < eighths_left {
                    place.copy_from_slice(piece);
                }
            }
        }
        (self.requests_left, self.powered_off) = (None, false);
        unflushed.len()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const SECTOR_BYTES: usize = 512;

    /// All that `cut` makes of three sectors of flushed ones below two writes that overlap, a digit
    /// for each sector.
    fn outcomes(cut: Cut) -> Vec<u32> {
        let outcome = |seed| {
            let mut medium = Medium::new(4 * SECTOR_BYTES, SECTOR_BYTES);
            medium.write(SECTOR_BYTES, &[1; 3 * SECTOR_BYTES]).expect("power");
            medium.flush().expect("power");
            medium.write(SECTOR_BYTES, &[2; 2 * SECTOR_BYTES]).expect("power");
            medium.cut_after(0);
            medium.write(2 * SECTOR_BYTES, &[3; 2 * SECTOR_BYTES]).expect_err("no power");
            assert_eq!(medium.power_on(cut, &mut Random::new(seed)), 2);
            medium.bytes().chunks(SECTOR_BYTES).fold(0, |digits, sector| {
                assert_eq!(sector, [sector[0]; SECTOR_BYTES]);
                digits * 10 + u32::from(sector[0])
            })
        };
        (0..500).map(outcome).collect::<BTreeSet<_>>().into_iter().collect()
    }

    #[test]
    fn each_cut_leaves_all_that_the_model_allows_and_nothing_else() {
        assert_eq!(outcomes(Cut::Dropped), [111]);
        assert_eq!(outcomes(Cut::Reordered), [111, 133, 221, 233]);
        let torn = [111, 113, 121, 123, 131, 133, 211, 213, 221, 223, 231, 233];
        assert_eq!(outcomes(Cut::Torn), torn);
    }

    #[test]
    fn nothing_succeeds_from_the_cut_until_the_power_is_back() {
        let mut medium = Medium::new(1, 1);
        medium.cut_after(1);
        assert_eq!(medium.write(0, &[1]), Ok(()));
        assert!(!medium.is_powered_off());
        assert_eq!((medium.flush(), medium.write(0, &[2])), (Err(Refused), Err(Refused)));
        assert!(medium.is_powered_off());
        assert_eq!(medium.bytes(), [1]);
        medium.power_on(Cut::Dropped, &mut Random::new(0));
        assert_eq!(medium.bytes(), [0]);
        assert_eq!((medium.write(0, &[3]), medium.write(1, &[3])), (Ok(()), Err(Refused)));
    }

    #[test]
    fn a_liar_loses_what_it_has_flushed() {
        let mut medium = Medium::new(1, 1);
        medium.lie();
        assert_eq!((medium.write(0, &[1]), medium.flush()), (Ok(()), Ok(())));
        medium.power_on(Cut::Dropped, &mut Random::new(0));
        assert_eq!(medium.bytes(), [0]);
    }
}
