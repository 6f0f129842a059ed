//! Why the replicas on a disk should leave their ISRs.

/// The state of a disk that holds back commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Impairment {
    /// It works, but its commits take many times as long as those of other nodes.
    Slow,
    /// It is full or hangs.
    Stalled,
}
