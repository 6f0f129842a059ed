//! Finds the best of a few options by trying them on the live load.
//!
//! The best option so far runs for whole periods. Between two periods, each other option gets a
//! short trial, and takes over if its score is clearly higher. Trials that change nothing become
//! rarer, until they take under 1 % of the time for each other option.

use crate::limits::{TRIAL_MARGIN, TRIAL_PERIOD_TIMES, TRIAL_PERIODS_MAX};

/// The choice among `N` options, which are numbered from 0. Option 0 is the default.
pub(super) struct Trials<const N: usize> {
    trial_ns: u64,
    since_ns: u64,
    current: usize,
    /// The option of the last period, which the trials after it compare with.
    incumbent: usize,
    /// The best option since that period began, and its score.
    best: (usize, f64),
    periods_left: u32,
    periods_between_trials: u32,
}

impl<const N: usize> Trials<N> {
    /// Starts with the default option. Each trial lasts `trial_ns`.
    pub(super) fn new(trial_ns: u64, now_ns: u64) -> Self {
        Self {
            trial_ns,
            since_ns: now_ns,
            current: 0,
            incumbent: 0,
            best: (0, 0.0),
            periods_left: 1,
            periods_between_trials: 1,
        }
    }

    /// The option to use now.
    pub(super) fn current(&self) -> usize {
        self.current
    }

    /// The length of the current period or trial, if that is over. Call [`Trials::next`] then.
    pub(super) fn elapsed_ns(&self, now_ns: u64) -> Option<u64> {
        let times = if self.current == self.incumbent { TRIAL_PERIOD_TIMES } else { 1 };
        let elapsed_ns = now_ns - self.since_ns;
        (elapsed_ns >= times * self.trial_ns).then_some(elapsed_ns)
    }

    /// Ends the period or trial with its `score`. After a period whose load `is_light`, the default
    /// option runs without trials.
    pub(super) fn next(&mut self, now_ns: u64, score: f64, is_light: bool) {
        assert!(self.current < N && self.periods_left > 0, "a period or a trial is running");
        self.since_ns = now_ns;
        if self.current != self.incumbent {
            return self.end_trial(score);
        }
        if is_light {
            *self = Self::new(self.trial_ns, now_ns);
        } else if self.periods_left > 1 {
            self.periods_left -= 1;
        } else {
            self.best = (self.incumbent, score * TRIAL_MARGIN);
            self.current = (self.current + 1) % N;
        }
    }

    fn end_trial(&mut self, score: f64) {
        if score > self.best.1 {
            self.best = (self.current, score);
        }
        self.current = (self.current + 1) % N;
        if self.current != self.incumbent {
            return;
        }
        // A stall of the host can decide a trial, so a change is checked again soon.
        self.periods_between_trials = match self.best.0 == self.incumbent {
            true => (self.periods_between_trials * 4).min(TRIAL_PERIODS_MAX),
            false => 1,
        };
        self.periods_left = self.periods_between_trials;
        (self.current, self.incumbent) = (self.best.0, self.best.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs for `steps` units of time, each as long as a trial. Returns how many each option got.
    fn run(trials: &mut Trials<3>, steps: u64, scores: [f64; 3], is_light: bool) -> [u64; 3] {
        let (mut used, start) = ([0; 3], trials.since_ns);
        for now in start + 1..=start + steps {
            used[trials.current()] += 1;
            if trials.elapsed_ns(now).is_some() {
                trials.next(now, scores[trials.current()], is_light);
            }
        }
        used
    }

    #[test]
    fn the_best_option_gets_nearly_all_the_time_and_a_change_is_noticed() {
        let mut trials = Trials::new(1, 0);
        for (best, scores) in [(2, [1.0, 2.0, 3.0]), (0, [3.0, 2.0, 1.0]), (1, [1.0, 2.0, 1.0])] {
            run(&mut trials, 200, scores, false);
            let used = run(&mut trials, 10_000, scores, false);
            assert!(used[best] > 9_800, "{used:?}");
        }
    }

    #[test]
    fn a_slightly_better_option_does_not_take_over() {
        let used = run(&mut Trials::new(1, 0), 10_000, [1.0, 1.05, 1.05], false);
        assert!(used[0] > 9_800, "{used:?}");
    }

    #[test]
    fn a_light_load_returns_to_the_default_and_has_no_trials() {
        let (mut trials, scores) = (Trials::new(1, 0), [1.0, 2.0, 1.0]);
        run(&mut trials, 200, scores, false);
        run(&mut trials, 8, scores, true);
        assert_eq!(run(&mut trials, 1_000, scores, true), [1_000, 0, 0]);
    }
}
