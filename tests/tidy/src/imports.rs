//! Which module may know which: the map of the architecture, as a table.
//!
//! Cargo forbids cycles between crates but not an edge that the design lacks, and knows nothing of
//! modules. A module without a row is a finding: whoever adds one says what it may know.

use super::{Finding, Source, source};

/// Crates and the crates of this workspace they may depend on, in any section of `Cargo.toml`.
const CRATES: [(&str, &[&str]); 8] = [
    ("engine/base", &[]),
    ("engine", &["base"]),
    ("formats", &[]),
    ("net/client", &["base"]),
    ("net", &["client", "engine"]),
    // Only its micro benchmarks use the broker's crates.
    ("bench", &["base", "client", "engine", "net"]),
    ("tools", &["engine", "formats", "net", "bench"]),
    ("tests", &["client", "engine", "net", "bench", "tools"]),
];

/// Modules of `engine` and `engine/base`, and the modules of them that each may name.
const ENGINE: &[(&str, &[&str])] = &[
    ("scram", &[]),
    ("crc", &[]),
    ("fields", &[]),
    ("notice", &[]),
    ("planted", &[]),
    ("random", &[]),
    ("types", &[]),
    ("limits", &["types"]),
    ("error", &["types"]),
    ("io", &["types", "limits", "error", "notice", "planted", "random"]),
    ("fuzz", &["io", "notice"]),
    ("batch", &["crc", "fields", "io", "types", "limits", "error", "fuzz"]),
    ("text", &["limits"]),
    ("config", &["text", "types", "limits", "error"]),
    (
        "log",
        &[
            "batch", "crc", "fields", "io", "config", "types", "limits", "error", "notice",
            "planted",
        ],
    ),
    ("replica", &["types", "planted"]),
    ("peer", &["crc", "io", "limits"]),
    (
        "cluster",
        &[
            "shard", "group", "meta", "log", "peer", "io", "config", "types", "limits", "error",
            "notice", "txn", "planted",
        ],
    ),
    ("quota", &["limits"]),
    ("sorted", &[]),
    ("acl", &["sorted", "config", "limits"]),
    (
        "meta",
        &[
            "acl", "sorted", "crc", "fields", "io", "config", "quota", "types", "limits", "error",
            "notice", "planted",
        ],
    ),
    ("coordination", &["fields", "types"]),
    (
        "group",
        &[
            "coordination",
            "fields",
            "acl",
            "log",
            "batch",
            "config",
            "types",
            "limits",
            "error",
            "planted",
        ],
    ),
    ("txn", &["coordination", "log", "batch", "config", "types", "limits", "error", "planted"]),
    (
        "import",
        &[
            "cluster", "log", "meta", "txn", "batch", "fields", "io", "config", "types", "limits",
            "error", "notice", "planted",
        ],
    ),
    ("node_files", &["cluster", "log", "meta", "io", "types", "limits", "error"]),
    ("metrics", &["io", "types", "limits", "notice"]),
    ("share", &["group", "config", "types", "limits"]),
    (
        "tier",
        &[
            "batch", "crc", "fields", "group", "io", "log", "meta", "txn", "types", "limits",
            "error", "planted",
        ],
    ),
    ("shard", &["*"]),
    ("lib", &["*"]),
];

/// Modules of `net` and the modules of it that each may name.
const NET: &[(&str, &[&str])] = &[
    ("limits", &[]),
    ("activity", &["client"]),
    ("audit", &["wire", "limits"]),
    ("security", &["audit", "wire", "limits"]),
    ("conn", &["wire", "security", "handler", "route", "recorder", "limits"]),
    ("route", &["wire", "limits"]),
    ("session", &["wire", "limits"]),
    (
        "handler",
        &["audit", "wire", "security", "route", "session", "recorder", "telemetry", "limits"],
    ),
    ("peer", &["handler", "security", "limits"]),
    ("admin", &["audit", "security", "limits"]),
    ("metrics_page", &["admin"]),
    ("bucket", &["security", "limits"]),
    ("layout", &["client"]),
    ("health", &["client", "layout"]),
    ("telemetry", &["limits"]),
    ("recorder", &["telemetry", "wire", "limits"]),
    ("registry", &["admin", "audit", "client", "handler", "security", "limits"]),
    (
        "monitor",
        &[
            "activity",
            "admin",
            "audit",
            "client",
            "health",
            "layout",
            "recorder",
            "registry",
            "security",
            "telemetry",
            "wire",
            "limits",
        ],
    ),
    ("broker", &["*"]),
    ("lib", &["*"]),
];

/// The lower modules of `net/client`, and the modules of it that each may name.
const CLIENT: &[(&str, &[&str])] = &[
    ("limits", &[]),
    ("wire", &[]),
    ("security", &["error", "limits"]),
    ("sink", &["wire", "limits"]),
    ("*", &["*"]),
];

/// What a module of `net/client` may name of `engine/base`.
const CLIENT_TO_BASE: &[(&str, &[&str])] = &[
    ("sink", &["batch", "io", "limits"]),
    ("wire", &["types", "batch", "limits", "error", "io"]),
    ("security", &["*"]),
    ("*", &["acl", "types", "batch", "limits", "error", "io", "text", "fields"]),
];

/// What `net::admin` may name of `engine`.
const ADMIN_TO_ENGINE: [&str; 4] = ["types", "metrics", "error", "config"];

/// What the sources of `bench` may name of `engine/base`: the readers of users' files, seeded
/// numbers and the table of settings.
const BENCH_TO_BASE: [&str; 3] = ["config", "random", "text"];

/// Modules of `engine` that are only for what runs below its `shard`, and for the composition root.
const ENGINE_INNER: [&str; 1] = ["log"];

/// Modules of `net` that see all of `engine`, because they start it.
const ENGINE_STARTERS: [&str; 1] = ["broker"];

/// A crate depends only on the crates below it.
pub(super) fn crates(path: &str, text: &str, findings: &mut Vec<Finding>) {
    let Some((name, allowed)) = CRATES.iter().find(|(name, _)| owns(path, name)) else { return };
    let mut section = "";
    for (at, line) in text.lines().enumerate() {
        if line.starts_with('[') {
            section = line.trim_matches(['[', ']']);
        }
        let dependency =
            line.strip_prefix("millrace").filter(|_| section.ends_with("dependencies"));
        let Some(dependency) = dependency else { continue };
        let dependency = dependency.split(['.', ' ', '=']).next().unwrap_or("");
        let dependency = if dependency.is_empty() { "tools" } else { &dependency[1..] };
        if !allowed.contains(&dependency) {
            let text = format!("{name} must not depend on {dependency}");
            findings.push(Finding { path: path.to_owned(), line: at + 1, rule: "import", text });
        }
    }
}

fn owns(path: &str, krate: &str) -> bool {
    path.strip_suffix("/Cargo.toml") == Some(krate)
}

/// A module names only the modules below it.
pub(super) fn modules(source: &Source, findings: &mut Vec<Finding>) {
    let Some((krate, inside)) = source.path.split_once("/src/") else { return };
    let module = inside.split('/').next().unwrap_or(inside).trim_end_matches(".rs");
    let mut push = |line: usize, text: String| {
        findings.push(Finding { path: source.path.clone(), line, rule: "import", text });
    };
    let table: &[(&str, &[&str])] = match krate {
        "engine" | "engine/base" => ENGINE,
        "net" => NET,
        "net/client" => CLIENT,
        _ => &[("*", &["*"])],
    };
    let Some(own) = row(table, module) else {
        push(1, format!("module {module} has no row in the table of imports"));
        return;
    };
    for (line, root, named) in named_modules(source) {
        let allowed = match (krate, root) {
            (_, "crate") | ("net", "millrace_client") => named == module || is_allowed(own, &named),
            ("net", "millrace_engine") => engine_from_net(module, &named),
            ("net/client", "millrace_base") => {
                row(CLIENT_TO_BASE, module).is_some_and(|it| is_allowed(it, &named))
            }
            // A broker is seen only through the client.
            ("bench", "millrace_client") => !["wire", "limits"].contains(&named.as_str()),
            ("bench", "millrace_base") => is_allowed(&BENCH_TO_BASE, &named),
            ("bench" | "net/client", _) => false,
            _ => true,
        };
        if !allowed {
            push(line, format!("{krate}::{module} must not name {root}::{named}"));
        }
    }
}

fn row<'a>(table: &[(&str, &'a [&'a str])], module: &str) -> Option<&'a [&'a str]> {
    table.iter().find(|(name, _)| *name == module || *name == "*").map(|it| it.1)
}

fn is_allowed(row: &[&str], named: &str) -> bool {
    row.contains(&"*") || row.contains(&named)
}

fn engine_from_net(module: &str, named: &str) -> bool {
    match module {
        "admin" => is_allowed(&ADMIN_TO_ENGINE, named),
        _ => !ENGINE_INNER.contains(&named) || ENGINE_STARTERS.contains(&module),
    }
}

/// Every `root::module` of the production code, with its line: paths, and `use root::{a, b::c}`.
fn named_modules(source: &Source) -> Vec<(usize, &'static str, String)> {
    let mut named = Vec::new();
    for (line, code) in source.production_code() {
        for root in ["crate", "millrace_base", "millrace_client", "millrace_engine", "millrace_net"]
        {
            for at in source::words(code, root) {
                let Some(behind) = code[at + root.len()..].strip_prefix("::") else { continue };
                let names = match behind.strip_prefix('{') {
                    Some(group) => group_names(source, line, group),
                    None => first_name(behind).into_iter().collect(),
                };
                let modules = names.into_iter().filter(|name| is_module(name));
                named.extend(modules.map(|name| (line, root, name)));
            }
        }
    }
    named
}

/// Modules are written small; an item re-exported at the root of a crate is not one.
fn is_module(name: &str) -> bool {
    name.starts_with(|letter: char| letter.is_ascii_lowercase())
}

fn first_name(text: &str) -> Option<String> {
    let name: String =
        text.trim_start().chars().take_while(|letter| source::is_name(*letter)).collect();
    (!name.is_empty()).then_some(name)
}

/// The first names of a `{...}` group that starts behind the brace and may span lines.
fn group_names(source: &Source, line: usize, group: &str) -> Vec<String> {
    let following = source.code[line..].iter().map(String::as_str);
    let text: Vec<&str> = std::iter::once(group).chain(following).collect();
    let (mut depth, mut names, mut part) = (0_usize, Vec::new(), String::new());
    for letter in text.join(" ").chars() {
        match letter {
            '{' => depth += 1,
            '}' if depth == 0 => break,
            '}' => depth -= 1,
            ',' if depth == 0 => names.extend(first_name(&std::mem::take(&mut part))),
            _ if depth == 0 => part.push(letter),
            _ => {}
        }
    }
    names.extend(first_name(&part));
    names
}
