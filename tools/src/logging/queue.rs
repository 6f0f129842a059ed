//! The bounded queue between the threads that log and the one thread that writes.
//!
//! The lock is never held during a write, so a stuck output blocks only the writer. Lines leave in
//! the order of their arrival. A gap in the output is followed by a line that gives its size.

use std::{
    collections::VecDeque,
    io::Write,
    mem,
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use millrace_engine::notice;

pub(super) struct Queue {
    capacity_bytes: usize,
    state: Mutex<State>,
    /// Wakes the writer.
    pushed: Condvar,
    /// Wakes the threads that flush.
    finished: Condvar,
}

#[derive(Default)]
struct State {
    entries: VecDeque<Entry>,
    /// The total length of the lines in `entries`.
    bytes: usize,
    /// Entries ever queued.
    pushed: u64,
    /// Entries that the writer has written, or has failed to write.
    finished: u64,
    /// Lines lost to failed writes and not reported yet.
    failed: u64,
}

struct Entry {
    line: String,
    /// Lines that found the queue full while this one was the last.
    dropped_after: u64,
}

impl Queue {
    /// A queue that accepts lines while it holds less than `capacity_bytes`.
    pub(super) fn new(capacity_bytes: usize) -> Self {
        let (pushed, finished) = (Condvar::new(), Condvar::new());
        Self { capacity_bytes, state: Mutex::default(), pushed, finished }
    }

    /// Queues a line, or drops and counts it if the queue is full.
    pub(super) fn push(&self, line: String) {
        let mut state = self.lock();
        if state.bytes >= self.capacity_bytes
            && let Some(last) = state.entries.back_mut()
        {
            last.dropped_after += 1;
            notice::count_dropped_line();
        } else {
            self.append(state, line);
        }
    }

    /// Queues a line even if the queue is full. Only for lines that a process writes once.
    pub(super) fn push_always(&self, line: String) {
        self.append(self.lock(), line);
    }

    fn append(&self, mut state: MutexGuard<'_, State>, line: String) {
        state.bytes += line.len();
        state.pushed += 1;
        state.entries.push_back(Entry { line, dropped_after: 0 });
        drop(state);
        self.pushed.notify_one();
    }

    /// Waits until the lines queued so far are written, or for `timeout`.
    pub(super) fn flush(&self, timeout: Duration) {
        let state = self.lock();
        let target = state.pushed;
        drop(self.finished.wait_timeout_while(state, timeout, |state| state.finished < target));
    }

    /// Waits for a line and writes it. `report` makes the line that announces so many lost lines.
    pub(super) fn write_next(&self, out: &mut impl Write, report: impl Fn(u64) -> String) {
        let (entry, failed) = self.pop();
        let mut write = |line: &str| out.write_all(line.as_bytes()).is_ok();
        let mut unreported = if failed == 0 || write(&report(failed)) { 0 } else { failed };
        if !write(&entry.line) {
            unreported += 1;
            notice::count_dropped_line();
        }
        if entry.dropped_after > 0 && !write(&report(entry.dropped_after)) {
            unreported += entry.dropped_after;
        }
        let mut state = self.lock();
        state.failed = unreported;
        state.finished += 1;
        drop(state);
        self.finished.notify_all();
    }

    /// The oldest entry, and the number of failed writes to report before it.
    fn pop(&self) -> (Entry, u64) {
        let mut state = self.lock();
        loop {
            if let Some(entry) = state.entries.pop_front() {
                state.bytes -= entry.line.len();
                return (entry, mem::take(&mut state.failed));
            }
            state = self.pushed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(count: u64) -> String {
        format!("[{count} lost]")
    }

    #[test]
    fn dropped_lines_are_reported_at_the_gap() {
        let (queue, mut out) = (Queue::new(2), Vec::new());
        ["a", "b", "c", "d"].into_iter().for_each(|line| queue.push(line.into()));
        queue.push_always("e".into());
        (0..3).for_each(|_| queue.write_next(&mut out, report));
        queue.push("f".into());
        queue.write_next(&mut out, report);
        assert_eq!(String::from_utf8_lossy(&out), "ab[2 lost]ef");
    }

    #[test]
    fn failed_writes_are_reported_when_the_output_works_again() {
        let (queue, mut out) = (Queue::new(2), Vec::new());
        ["a", "b", "c"].into_iter().for_each(|line| queue.push(line.into()));
        let mut full: &mut [u8] = &mut [];
        (0..2).for_each(|_| queue.write_next(&mut full, report));
        ["d", "e"].into_iter().for_each(|line| queue.push(line.into()));
        (0..2).for_each(|_| queue.write_next(&mut out, report));
        assert_eq!(String::from_utf8_lossy(&out), "[3 lost]de");
    }
}
