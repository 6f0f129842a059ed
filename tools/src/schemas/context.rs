//! Contexts, as in the subject `:.staging:orders-value`. Each context has IDs of its own.

/// The context of `subject`, with its colons. That of the default context is empty.
pub(super) fn context_of(subject: &str) -> &str {
    let end = subject.strip_prefix(":.").and_then(|rest| rest.find(':')).filter(|it| *it > 0);
    end.map_or("", |end| &subject[..end + 3])
}

/// The subject that a reference or an alias of `parent` means by `name`.
pub(super) fn beside(parent: &str, name: &str) -> String {
    match name.starts_with(":.") {
        true => name.strip_prefix(":.:").unwrap_or(name).to_owned(),
        false => format!("{}{name}", context_of(parent)),
    }
}

/// The context that is called `staging`, `.staging` or `:.staging:`, with its colons.
pub(super) fn context_named(name: &str) -> String {
    let name = name.trim_matches(':');
    match name.strip_prefix('.').unwrap_or(name) {
        "" => String::new(),
        name => format!(":.{name}:"),
    }
}
