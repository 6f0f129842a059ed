//! How far a run is: a bar on a terminal, and a line now and then in a log.

use std::{
    cell::Cell,
    io::{self, IsTerminal},
    time::{Duration, Instant},
};

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use millrace_bench::run::Progress;
use millrace_engine::{notice, text::escape_controls};

/// The time between two progress lines without a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// The bar disappears when this is dropped.
pub(super) struct ProgressDisplay {
    bar: ProgressBar,
    logged: Cell<Instant>,
}

impl ProgressDisplay {
    pub(super) fn new() -> Self {
        let style = ProgressStyle::with_template("{bar:20} {wide_msg}").expect("a valid template");
        let bar = ProgressBar::new(1).with_style(style).with_finish(ProgressFinish::AndClear);
        Self { bar, logged: Cell::new(Instant::now()) }
    }

    pub(super) fn show(&self, progress: &Progress<'_>) {
        let line = escape_controls(&progress.to_string()).into_owned();
        if io::stderr().is_terminal() {
            let (done, left) = progress.done_and_left(self.bar.elapsed());
            self.bar.update(|state| {
                state.set_len((done + left).as_secs().max(1));
                state.set_pos(done.as_secs());
            });
            self.bar.set_message(line);
        } else if progress.is_under_way() && self.logged.get().elapsed() >= LOG_INTERVAL {
            self.logged.set(Instant::now());
            notice!("{line}");
        }
    }
}
