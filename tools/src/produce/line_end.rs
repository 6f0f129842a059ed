//! Where a line of input ends.

use clap::ValueEnum;

/// The byte sequences that end a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LineEnd {
    /// LF only; every CR is part of a record
    Lf,
    /// LF or CRLF
    Crlf,
    /// LF, CRLF or CR, as in kafka-console-producer
    Any,
}

impl LineEnd {
    /// The lines of `input`, which ends at its first LF or at the end of all input.
    pub(crate) fn split(self, input: &[u8]) -> impl Iterator<Item = &[u8]> {
        let ends: &[&[u8]] = match self {
            Self::Lf => &[b"\n"],
            Self::Crlf => &[b"\r\n", b"\n"],
            Self::Any => &[b"\r\n", b"\n", b"\r"],
        };
        let text = ends.iter().find_map(|end| input.strip_suffix(*end)).unwrap_or(input);
        // One part needs no search.
        let is_whole = self != Self::Any || !text.contains(&b'\r');
        text.splitn(if is_whole { 1 } else { usize::MAX }, |byte| *byte == b'\r')
    }
}
