//! Reads ASN.1 in BER, and writes it with definite lengths and whole strings, as DER has them.

use pkcs8::der::{Encode, Length};

pub(super) const OCTET_STRING: u8 = 0x04;
const CONSTRUCTED: u8 = 0x20;
const INDEFINITE: u8 = 0x80;
/// A PKCS12 store nests about ten elements.
const DEPTH_MAX: usize = 32;

/// A constructed element has children, and any other has bytes.
#[derive(Clone)]
pub(super) struct Element {
    pub(super) tag: u8,
    pub(super) bytes: Vec<u8>,
    pub(super) children: Vec<Element>,
}

impl Element {
    /// The first element of `input`. `None` if it is malformed.
    pub(super) fn parse(mut input: &[u8]) -> Option<Self> {
        Self::take(&mut input, DEPTH_MAX)
    }

    fn take(input: &mut &[u8], depth: usize) -> Option<Self> {
        let (tag, length) = (*input.split_off_first()?, *input.split_off_first()?);
        let (depth, mut bytes, mut children) = (depth.checked_sub(1)?, Vec::new(), Vec::new());
        if tag & CONSTRUCTED == 0 {
            bytes = take_contents(input, length)?.to_vec();
        } else if length == INDEFINITE {
            while !input.starts_with(&[0, 0]) {
                children.push(Self::take(input, depth)?);
            }
            input.split_off(..2)?;
        } else {
            let mut contents = take_contents(input, length)?;
            while !contents.is_empty() {
                children.push(Self::take(&mut contents, depth)?);
            }
        }
        let mut element = Self { tag, bytes, children };
        if tag == OCTET_STRING | CONSTRUCTED {
            element.join();
        }
        Some(element)
    }

    /// Joins the pieces of a string.
    pub(super) fn join(&mut self) {
        self.tag &= !CONSTRUCTED;
        self.bytes.extend(self.children.drain(..).flat_map(|piece| piece.bytes));
    }

    /// The descendant with these positions.
    pub(super) fn at(&mut self, path: &[usize]) -> Option<&mut Self> {
        path.iter().try_fold(self, |element, index| element.children.get_mut(*index))
    }

    pub(super) fn to_der(&self) -> Option<Vec<u8>> {
        let mut contents = self.bytes.clone();
        for child in &self.children {
            contents.extend(child.to_der()?);
        }
        let length = Length::try_from(contents.len()).ok()?.to_der().ok()?;
        Some([vec![self.tag], length, contents].concat())
    }
}

/// Takes the rest of a definite length that starts with `first`, and that many bytes.
fn take_contents<'a>(input: &mut &'a [u8], first: u8) -> Option<&'a [u8]> {
    let length = match first.checked_sub(INDEFINITE) {
        None => usize::from(first),
        Some(count @ 1..=4) => {
            let digits = input.split_off(..usize::from(count))?;
            digits.iter().fold(0, |length, digit| length << 8 | usize::from(*digit))
        }
        Some(_) => return None,
    };
    input.split_off(..length)
}
