//! The costs and budgets of commits, and the bounds of parallel reads.

/// What a write costs a core, as the bytes that it could copy into a journal instead.
pub(crate) const WRITE_CPU_BYTES: u64 = 48 << 10;

/// The bytes that a core copies into a journal and checksums in a nanosecond.
pub(crate) const COPY_BYTES_PER_NS: u64 = 4;

/// A core that has work for this share of the time cannot afford a write for each log.
pub(crate) const CORE_FULL_SHARE: f64 = 0.64;

/// The budget of commits changes after each so many writes of a journal.
pub(crate) const COMMIT_SAMPLE_WRITES: usize = 64;

/// Commits queue in the device if most of them take so many times its own latency.
pub(crate) const COMMIT_QUEUEING_RATIO: f64 = 1.25;

/// The factors by which the budget then shrinks, and by which it grows otherwise.
pub(crate) const COMMIT_BUDGET_STEPS: (f64, f64) = (0.75, 1.1);

/// The largest budget.
pub(crate) const COMMITS_IN_FLIGHT_MAX: f64 = 256.0;

/// A shorter pause between two commits is not worth a timer, or a hop to another core.
pub(crate) const TIMER_COST_NS: u64 = 50_000;

/// The most bytes that are requested at once for one reader of one log.
pub(crate) const PARALLEL_READ_BYTES: usize = 16 << 20;

/// The same for compaction.
pub(crate) const CLEAN_READ_AHEAD_BYTES: usize = 2 << 20;

/// The tasks that a volume keeps for its next parallel reads.
pub(crate) const IDLE_READ_TASKS: usize = 12;
