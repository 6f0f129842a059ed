//! How much came in over the last windows, and how long it takes until that is within a quota.
//!
//! The rate is Kafka's: what the current window and those before it hold, over the time since the
//! first of them began. Windows that saw nothing count as well, so that a first burst is no high
//! rate.

use crate::limits;

/// The windows over which a rate is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    windows: u64,
    window_ms: u64,
}

impl Span {
    /// So many windows of so many milliseconds, at least one of each. Where there are very many,
    /// fewer and longer ones stand for the same time.
    #[must_use]
    pub fn new(windows: u64, window_ms: u64) -> Self {
        let (wanted, wanted_ms) = (windows.max(1), window_ms.max(1));
        let windows = wanted.min(limits::QUOTA_WINDOWS_MAX);
        Self { windows, window_ms: wanted.saturating_mul(wanted_ms).div_ceil(windows) }
    }

    /// Time since the first window began, in seconds.
    pub(super) fn elapsed_s(self, now_ms: u64) -> f64 {
        let whole_ms = (self.windows - 1).saturating_mul(self.window_ms);
        let elapsed_ms = whole_ms.saturating_add(now_ms % self.window_ms);
        elapsed_ms.max(self.window_ms) as f64 / 1_000.0
    }

    /// All windows, in seconds.
    pub(super) fn seconds(self) -> f64 {
        self.total_ms() as f64 / 1_000.0
    }

    /// All windows, in milliseconds.
    pub(super) fn total_ms(self) -> u64 {
        self.windows.saturating_mul(self.window_ms)
    }

    /// One window, in milliseconds.
    pub(super) fn window_ms(self) -> u64 {
        self.window_ms
    }

    /// The most that a client may take at once without being over a quota of `limit` per second.
    pub(crate) fn burst(self, limit: f64) -> f64 {
        // The current window may just have begun.
        limit * self.elapsed_s(0)
    }
}

/// The amounts of one client, by window.
#[derive(Clone, Debug)]
pub(super) struct Rate {
    sums: Box<[f64]>,
    /// The window that amounts are added to, counted from the start of the clock.
    current: u64,
}

impl Rate {
    pub(super) fn new(span: Span, now_ms: u64) -> Self {
        let windows = usize::try_from(span.windows).expect("they are bounded");
        Self { sums: vec![0.0; windows].into(), current: now_ms / span.window_ms }
    }

    /// Adds an amount at that time, which is never before the last one.
    pub(super) fn add(&mut self, span: Span, amount: f64, now_ms: u64) {
        let current = now_ms / span.window_ms;
        assert!(current >= self.current, "the clock never goes back");
        for window in (self.current + 1..=current).rev().take(self.sums.len()) {
            *self.place(span, window) = 0.0;
        }
        self.current = current;
        *self.place(span, current) += amount;
    }

    fn place(&mut self, span: Span, window: u64) -> &mut f64 {
        let at = usize::try_from(window % span.windows).expect("windows are bounded");
        &mut self.sums[at]
    }

    /// Milliseconds until the amounts so far, and `more`, are within `limit` per second, if nothing
    /// is added; 0 if they are already.
    pub(super) fn delay_ms(&mut self, span: Span, limit: f64, more: f64, now_ms: u64) -> u32 {
        self.add(span, 0.0, now_ms);
        milliseconds((self.sum() + more) / limit - span.elapsed_s(now_ms))
    }

    /// The amount in all windows.
    pub(super) fn sum(&self) -> f64 {
        self.sums.iter().sum()
    }

    /// The start of the oldest window that is not empty, or else of the current window.
    pub(super) fn first_use_ms(&mut self, span: Span) -> u64 {
        let (oldest, current) = (self.current.saturating_sub(span.windows - 1), self.current);
        let first = (oldest..current).find(|window| *self.place(span, *window) > 0.0);
        first.unwrap_or(current) * span.window_ms
    }
}

/// A time to wait, in milliseconds, of so many seconds; 0 for one that is over.
pub(super) fn milliseconds(seconds: f64) -> u32 {
    let rounded_ms = (seconds * 1_000.0).round();
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "clamped")]
    let delay_ms = rounded_ms.clamp(0.0, f64::from(i32::MAX)) as u32;
    delay_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    const SPAN: Span = Span { windows: 11, window_ms: 1_000 };

    #[test]
    fn a_client_within_its_quota_is_not_held_back() {
        let mut rate = Rate::new(SPAN, 5_000);
        for second in 5..60 {
            rate.add(SPAN, 100.0, second * 1_000);
            assert_eq!(rate.delay_ms(SPAN, 110.0, 0.0, second * 1_000), 0, "{second}");
        }
        // Eleven windows hold 1,100, and ten seconds have passed since the first began.
        assert_eq!(rate.delay_ms(SPAN, 100.0, 0.0, 59_000), 1_000);
        assert_eq!(rate.delay_ms(SPAN, 100.0, 0.0, 59_999), 1);
    }

    #[test]
    fn a_burst_is_held_back_for_the_time_that_it_takes_at_the_quota() {
        let mut rate = Rate::new(SPAN, 0);
        assert_eq!(SPAN.burst(100.0), 1_000.0);
        assert_eq!(rate.delay_ms(SPAN, 100.0, SPAN.burst(100.0), 0), 0);
        assert_eq!(rate.delay_ms(SPAN, 100.0, 1_500.0, 0), 5_000);
        rate.add(SPAN, 1_500.0, 0);
        assert_eq!(rate.delay_ms(SPAN, 100.0, 0.0, 0), 5_000);
        assert_eq!(rate.delay_ms(SPAN, 100.0, 0.0, 900), 4_100);
        // It leaves with its window.
        assert_eq!(rate.delay_ms(SPAN, 100.0, 0.0, 10_999), 4_001);
        assert_eq!(rate.delay_ms(SPAN, 100.0, 0.0, 11_000), 0);
        rate.add(SPAN, f64::from(i32::MAX), 11_000);
        assert_eq!(rate.delay_ms(SPAN, 1e-9, 0.0, 11_000), i32::MAX.unsigned_abs());
    }

    #[test]
    fn a_long_silence_leaves_nothing() {
        let mut rate = Rate::new(SPAN, 0);
        (0..11).for_each(|second| rate.add(SPAN, 1e9, second * 1_000));
        rate.add(SPAN, 1.0, 1 << 60);
        assert_eq!(rate.sums.iter().sum::<f64>(), 1.0);
    }

    #[test]
    fn any_setting_of_windows_takes_little_memory() {
        let most = limits::QUOTA_WINDOWS_MAX;
        let int = u64::from(i32::MAX.unsigned_abs());
        for (windows, window_ms) in [(1, 1), (0, 0), (11, 1_000), (int, 1_000)] {
            let span = Span::new(windows, window_ms);
            assert!(span.windows <= most);
            assert!(span.windows * span.window_ms >= windows * window_ms, "no time is lost");
            let mut rate = Rate::new(span, 7);
            rate.add(span, 1.0, u64::MAX / 2);
            assert_eq!(rate.delay_ms(span, 1e9, 0.0, u64::MAX / 2), 0);
        }
    }
}
