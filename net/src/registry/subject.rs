//! The names of subjects and contexts.
//!
//! A subject such as `:.staging:orders-value` has the context `:.staging:` and the name
//! `orders-value`. The default context is the empty text. Each context has IDs of its own.

/// The context whose settings lie under those of all others. It has no subjects.
pub(super) const GLOBAL: &str = ":.__GLOBAL:";

/// The prefix that stands for every context.
pub(super) const ANY_CONTEXT: &str = ":*:";

/// The name whose `CONFIG` record saves the highest ID of its context. No client sees it.
pub(super) const IDS_NAME: &str = "__millrace_ids";

/// The context of `subject`, with its colons.
pub(super) fn context_of(subject: &str) -> &str {
    let Some(rest) = subject.strip_prefix(":.") else { return "" };
    match rest.find(':') {
        Some(0) => "",
        Some(end) => &subject[..end + 3],
        None => subject,
    }
}

/// `subject` without its context. It is empty if `subject` names only a context.
pub(super) fn name_of(subject: &str) -> &str {
    &subject[context_of(subject).len()..]
}

/// The stored spelling: the default context has no prefix, and any other ends in a colon.
pub(super) fn normalized(subject: &str) -> String {
    match subject.trim_start_matches(":.:") {
        ":." => String::new(),
        it if it.starts_with(":.") && !it[2..].contains(':') => format!("{it}:"),
        it => it.to_owned(),
    }
}

/// `subject` in `context`, unless it names a context itself.
pub(super) fn qualified(context: &str, subject: &str) -> String {
    match subject.starts_with(":.") || subject.starts_with(ANY_CONTEXT) {
        true => normalized(subject),
        false => format!("{context}{subject}"),
    }
}

/// The context that is called `staging`, `.staging` or `:.staging:`. `None` if it has more colons.
pub(super) fn context_named(text: &str) -> Option<String> {
    let text = text.strip_prefix(':').unwrap_or(text);
    let text = text.strip_suffix(':').unwrap_or(text);
    let name = text.strip_prefix('.').unwrap_or(text);
    (!name.contains(':')).then(|| normalized(&format!(":.{name}:")))
}

/// A context as responses and records name it: `.staging`, or `.` for the default one.
pub(super) fn context_label(context: &str) -> &str {
    if context.is_empty() { "." } else { context.trim_matches(':') }
}

/// Whether `subject` is under `scope`, which is a subject or a context.
pub(super) fn is_within(subject: &str, scope: &str) -> bool {
    subject == scope || scope == GLOBAL || context_of(subject) == scope
}

/// The scopes whose settings hold for `scope`, nearest first. No context inherits from another.
pub(super) fn scopes_of(scope: &str) -> impl Iterator<Item = &str> {
    let context = Some(context_of(scope)).filter(|it| *it != scope);
    [Some(scope), context, Some(GLOBAL).filter(|it| *it != scope)].into_iter().flatten()
}
