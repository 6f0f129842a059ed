//! Planted bugs, which show that the tests notice a broken safety rule.

/// Whether `MILLRACE_PLANTED_BUG` names this bug. It is always false in a release build.
pub(crate) fn is_planted(name: &str) -> bool {
    cfg!(debug_assertions) && std::env::var_os("MILLRACE_PLANTED_BUG").is_some_and(|it| it == name)
}
