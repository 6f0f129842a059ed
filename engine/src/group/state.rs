//! The states of a group, as tools name them.

/// Where a group is between two generations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    /// No members; offsets at most.
    #[default]
    Empty,
    /// Members are gathering for the next generation.
    PreparingRebalance,
    /// The generation is made; its leader has yet to hand in the assignment.
    CompletingRebalance,
    /// Members are to have new parts, which are not computed yet (consumer protocol).
    Assigning,
    /// Members are on their way to their new parts (consumer protocol).
    Reconciling,
    /// Every member can have its part.
    Stable,
    /// Gone, or never there.
    Dead,
}

impl State {
    /// Kafka's name, which tools print and filter by.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
            Self::Dead => "Dead",
        }
    }
}
