//! Counts the partitions that a client looks at, for the tests that idle ones cost nothing.

#[cfg(any(test, feature = "fake-io"))]
thread_local! {
    static COUNT: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// Does nothing outside tests.
pub(crate) fn note() {
    #[cfg(any(test, feature = "fake-io"))]
    COUNT.set(COUNT.get() + 1);
}

/// How many partitions this thread has looked at since the last call.
#[cfg(any(test, feature = "fake-io"))]
pub fn take() -> usize {
    COUNT.take()
}
