//! The structure of `engine/src/shard`: its parts depend on each other in one direction.
//!
//! A part is a folder or a top-level file. It can depend on another by an import, by calling a
//! method that the other adds to `Shard`, or by using the other's field of `Inner`.

use std::collections::BTreeMap;

use super::{
    Finding, Source, Tree,
    log_parts::{absolute, paths, tokens},
};

const SHARD: &str = "engine/src/shard/";

/// Each part may depend only on the parts before it. `Shard` stands for the root module's types.
const PARTS: [&str; 24] = [
    "failure",
    "sync",
    "values",
    "messaging",
    "context",
    "partition",
    "Shard",
    "requests",
    "routing",
    "quotas",
    "coordinator",
    "groups",
    "transactions",
    "share_state",
    "coordinators",
    "delivery",
    "schema_log",
    "replication",
    "directories",
    "lifecycle",
    "tiering",
    "background",
    "api",
    "run",
];

/// The most methods that `Shard` may have.
const METHODS_MAX: usize = 219;

const ROOT_TYPES: [&str; 3] = ["Shard", "Inner", "ShardSetup"];

/// The part that owns each method of `Shard`, or each field of `Inner`.
type Owners<'a> = BTreeMap<&'a str, &'a str>;

/// Every dependency of a part of the shard on a later part.
#[must_use]
pub fn shard_cycles(tree: &Tree) -> Vec<Finding> {
    let files = tree.iter().filter(|(path, _)| path.starts_with(SHARD) && path.ends_with(".rs"));
    let sources: Vec<Source> = files.map(|(path, text)| Source::new(path, text)).collect();
    let (methods, fields) = (methods(&sources), fields(&sources));
    let mut findings = Vec::new();
    for source in sources.iter().filter(|source| source.production_lines() > 0) {
        let module = module_of(source);
        let Some(part) = module.first() else { continue };
        let mut push = |line, text| {
            findings.push(Finding { path: source.path.clone(), line, rule: "shard-order", text });
        };
        let Some(rank) = PARTS.iter().position(|name| name == part) else {
            push(1, format!("shard::{part} is missing from the table of the shard's parts"));
            continue;
        };
        for (line, named) in imports(source, &module).chain(members(source, &methods, &fields)) {
            if !PARTS[..=rank].contains(&named) {
                push(line, format!("shard::{part} must not depend on shard::{named}"));
            }
        }
    }
    findings
}

/// A finding if `Shard` has too many methods of its own. Those of its traits do not count.
#[must_use]
pub fn shard_size(tree: &Tree) -> Option<Finding> {
    let files = tree.iter().filter(|it| it.0.starts_with("engine/src/") && it.0.ends_with(".rs"));
    let count: usize = files.map(|(path, text)| methods_in(&Source::new(path, text)).count()).sum();
    let text = format!(
        "Shard has {count} methods, at most {METHODS_MAX}: move some to a type of their own, and \
         hand it the collaborators that it needs"
    );
    let path = format!("{SHARD}mod.rs");
    (count > METHODS_MAX).then_some(Finding { path, line: 1, rule: "shard-size", text })
}

fn module_of(source: &Source) -> Vec<&str> {
    let inside = source.path[SHARD.len()..].trim_end_matches(".rs");
    inside.split('/').filter(|name| *name != "mod").collect()
}

/// The part that each import names. A re-export of the root is no part, so it hides nothing.
fn imports<'a>(source: &'a Source, module: &[&'a str]) -> impl Iterator<Item = (usize, &'a str)> {
    paths(source).into_iter().filter_map(
        |(line, path)| match absolute("shard", module, &path)[..] {
            ["shard", named, ..] if ROOT_TYPES.contains(&named) => Some((line, "Shard")),
            ["shard", named, ..] => Some((line, named)),
            [] | ["*"] | ["shard"] => Some((line, "self")),
            _ => None,
        },
    )
}

/// The production lines, each with the header of the top-level item that it is in.
fn lines_in_items(source: &Source) -> impl Iterator<Item = (usize, &str, &str)> {
    let mut item = "";
    source.production_code().map(move |(line, code)| {
        if code.starts_with(|letter: char| !letter.is_whitespace()) {
            item = code.trim_end();
        }
        (line, item, code)
    })
}

/// The names of the methods that `source` adds to `Shard`.
fn methods_in(source: &Source) -> impl Iterator<Item = &str> {
    let own = lines_in_items(source).filter(|(_, item, _)| item.ends_with("> Shard<E> {"));
    own.filter_map(|(_, _, code)| tokens(code).skip_while(|it| *it != "fn").nth(1))
}

fn methods(sources: &[Source]) -> Owners<'_> {
    let mut owners = Owners::new();
    for source in sources {
        let Some(&part) = module_of(source).first() else { continue };
        owners.extend(methods_in(source).map(|name| (name, part)));
    }
    owners
}

/// A field belongs to the part that the path of its type names.
fn fields(sources: &[Source]) -> Owners<'_> {
    let root = sources.iter().filter(|source| module_of(source).is_empty());
    let lines = root.flat_map(lines_in_items).filter(|it| it.1.starts_with("struct Inner"));
    let owned = lines.filter_map(|(_, _, code)| {
        let mut tokens = tokens(code);
        tokens.next().zip(tokens.find(|token| PARTS.contains(token)))
    });
    owned.collect()
}

/// The owner of each method of `Shard` and each field of `Inner` that `source` uses.
fn members<'a>(
    source: &'a Source,
    methods: &Owners<'a>,
    fields: &Owners<'a>,
) -> Vec<(usize, &'a str)> {
    let mut all = Vec::new();
    for (line, item, code) in lines_in_items(source) {
        let is_shard = |token| token == "self" && item.ends_with(" Shard<E> {");
        let named = tokens(code).map(|token| if is_shard(token) { "shard" } else { token });
        all.extend(named.map(|token| (line, token)));
    }
    let (lines, all): (Vec<usize>, Vec<&str>) = all.into_iter().unzip();
    let owner = |at: usize| match all[at..] {
        ["shard", ".", name, "(", ..] | ["shard", "(", ")", ".", name, "(", ..] => {
            methods.get(name)
        }
        ["inner", ".", name, ..] => fields.get(name),
        _ => None,
    };
    (0..all.len()).filter_map(|at| Some((lines[at], *owner(at)?))).collect()
}
