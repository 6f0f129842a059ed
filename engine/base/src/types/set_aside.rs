//! The size of set-aside records, as brokers measure it and clients receive it.

/// What one log directory has set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetAsideUsage {
    /// The number of directories and journal files.
    pub entries: u64,
    /// Their size.
    pub bytes: u64,
    /// The budget.
    pub max_bytes: u64,
}

impl SetAsideUsage {
    /// Whether they exceed the budget, which makes `cluster health` fail.
    #[must_use]
    pub fn is_over_budget(self) -> bool {
        self.bytes > self.max_bytes
    }
}
