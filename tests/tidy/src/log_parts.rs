//! The structure of `engine/src/log`: imports between its parts go one way, and no struct lets
//! other files change many fields.
//!
//! A part is a folder or a top-level file. `mod.rs` only re-exports, and no part may import from
//! it, so a re-export cannot hide a cycle.

use super::{Finding, Source, source};

const LOG: &str = "engine/src/log/";

/// Each part may import only from the parts before it.
const PARTS: [&str; 16] = [
    "event",
    "settings",
    "producers",
    "format",
    "pacing",
    "state",
    "recovery",
    "write",
    "read",
    "maintenance",
    "compaction",
    "handle",
    "replica",
    "tiered",
    "transfer",
    "inspect",
];

/// The most fields of one struct that other files may see.
const EXPOSED_FIELDS_MAX: usize = 12;

/// Structs that a log holds behind an `Rc` without a cell, so that their fields cannot change.
const IMMUTABLE: [(&str, &str); 1] = [("engine/src/log/settings.rs", "Settings")];

/// A part of the log imports only from itself and from the parts before it.
pub(super) fn imports(source: &Source, findings: &mut Vec<Finding>) {
    check_order(LOG, &PARTS, "log-import", source, findings);
}

/// Reports under `rule` each import by a part of `folder` from a later one of `parts`. The folder
/// is a crate's `src/`, or a module directly in it.
pub(super) fn check_order(
    folder: &str,
    parts: &[&str],
    rule: &'static str,
    source: &Source,
    findings: &mut Vec<Finding>,
) {
    let Some(inside) = source.path.strip_prefix(folder) else { return };
    let top = folder.split('/').nth(2).filter(|it| !it.is_empty()).unwrap_or("crate");
    let is_root = |name: &&str| ["mod", "lib"].contains(name);
    let module: Vec<&str> =
        inside.trim_end_matches(".rs").split('/').filter(|name| !is_root(name)).collect();
    let Some(part) = module.first().filter(|_| source.production_lines() > 0) else { return };
    let mut push = |line, text| {
        findings.push(Finding { path: source.path.clone(), line, rule, text });
    };
    let Some(rank) = parts.iter().position(|name| name == part) else {
        return push(1, format!("{top}::{part} is missing from the table of its parts"));
    };
    for (line, path) in paths(source) {
        let path = absolute(top, &module, &path);
        let named = match path.as_slice() {
            [first, named, ..] if *first == top => *named,
            [first] if *first == top => "self",
            [] | ["*"] => "self",
            _ => continue,
        };
        if !parts[..=rank].contains(&named) {
            push(line, format!("{top}::{part} must not import {top}::{named}"));
        }
    }
}

/// `path` from the root of the crate, as the file of `module` in the module `top` means it.
pub(super) fn absolute<'a>(top: &'a str, module: &[&'a str], path: &[&'a str]) -> Vec<&'a str> {
    let mut absolute = [&[top], module].concat();
    for name in path {
        match *name {
            "crate" => absolute.truncate(usize::from(top == "crate")),
            "super" => drop(absolute.pop()),
            "self" => {}
            name => absolute.push(name),
        }
    }
    absolute
}

/// Every path of the production code that starts with `crate` or `super`, with its first line.
/// Groups such as `super::{a, b::c}` are expanded.
pub(super) fn paths(source: &Source) -> Vec<(usize, Vec<&str>)> {
    let (lines, tokens): (Vec<usize>, Vec<&str>) = source
        .production_code()
        .flat_map(|(line, code)| tokens(code).map(move |token| (line, token)))
        .unzip();
    let (mut found, mut rest) = (Vec::new(), tokens.as_slice());
    while !rest.is_empty() {
        let line = lines[tokens.len() - rest.len()];
        rest = match rest {
            ["pub", "(", behind @ ..] => {
                &behind[behind.iter().position(|token| *token == ")").unwrap_or(behind.len())..]
            }
            ["crate" | "super", ..] => {
                expand(rest, Vec::new(), &mut |path| found.push((line, path)))
            }
            _ => &rest[1..],
        };
    }
    found
}

/// Names and single punctuation characters.
pub(super) fn tokens(code: &str) -> impl Iterator<Item = &str> {
    let mut rest = code;
    std::iter::from_fn(move || {
        rest = rest.trim_start();
        let name = rest.find(|letter| !source::is_name(letter)).unwrap_or(rest.len());
        let (token, behind) = rest.split_at(name.max(rest.chars().next()?.len_utf8()));
        rest = behind;
        Some(token)
    })
}

/// Reports each path of the use tree at the front of `tokens`. Returns the tokens after the tree.
fn expand<'a, 'b>(
    tokens: &'b [&'a str],
    mut path: Vec<&'a str>,
    report: &mut dyn FnMut(Vec<&'a str>),
) -> &'b [&'a str] {
    match tokens {
        [] => tokens,
        ["{", group @ ..] => {
            let mut rest = group;
            loop {
                rest = match rest {
                    [] => return rest,
                    ["}", behind @ ..] => return behind,
                    [",", behind @ ..] | ["as", _, behind @ ..] => behind,
                    _ => expand(rest, path.clone(), report),
                };
            }
        }
        [name, ":", ":", behind @ ..] => {
            path.push(name);
            expand(behind, path, report)
        }
        [name, behind @ ..] => {
            path.push(name);
            report(path);
            behind
        }
    }
}

/// No struct of the log shows more than a dozen fields to other files. The private fields in a
/// file with submodules count too, because those see them.
pub(super) fn fields(source: &Source, findings: &mut Vec<Finding>) {
    if !source.path.starts_with(LOG) {
        return;
    }
    let declares_module = |code: &str| code.contains(';') && tokens(code).any(|it| it == "mod");
    let has_submodules = source.path.ends_with("/mod.rs")
        || source.production_code().any(|(_, code)| declares_module(code));
    for (line, code) in source.production_code() {
        let mut declared = tokens(code).skip_while(|token| *token != "struct");
        let Some(name) = declared.nth(1).filter(|_| !code.contains([';', '}'])) else { continue };
        let body = source.code[line..].iter().take_while(|code| code.trim() != "}");
        let is_exposed = |code: &&String| match tokens(code).take(3).collect::<Vec<_>>()[..] {
            ["pub", ..] => true,
            [_, ":", next] => has_submodules && next != ":",
            _ => false,
        };
        let count = body.filter(is_exposed).count();
        if count > EXPOSED_FIELDS_MAX && !IMMUTABLE.contains(&(&source.path, name)) {
            let text = format!(
                "{name} exposes {count} fields, more than {EXPOSED_FIELDS_MAX}; give related \
                 fields a type of their own with methods"
            );
            findings.push(Finding { path: source.path.clone(), line, rule: "log-fields", text });
        }
    }
}
