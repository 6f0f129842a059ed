//! The licences that dependencies may have, checked against their SPDX expressions.

use std::{collections::BTreeSet, io, path::Path, process::Command};

/// Licences that ask of a distributed binary only that their notices are kept.
const ALLOWED: [&str; 9] = [
    "Apache-2.0",
    "Apache-2.0 WITH LLVM-exception",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "ISC",
    "MIT",
    "MIT-0",
    "Unicode-3.0",
    "Zlib",
];

/// Packages that are accepted with another licence. glommio needs `bitmaps`: the MPL covers only
/// its own files, which are unchanged, and the packages' `copyright` file says where to get them.
const EXCEPTIONS: [(&str, &str); 1] = [("bitmaps", "MPL-2.0+")];

/// Every package that the workspace around `folder` uses on this platform, also to build and to
/// test. Each line is `NAME VERSION|LICENCE`.
pub fn list_dependencies(folder: &Path) -> io::Result<String> {
    let output = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
        .args(["tree", "--workspace", "--locked", "--all-features", "--edges=normal,build,dev"])
        .args(["--color=never", "--prefix=none", "--format={p}|{l}"])
        .current_dir(folder)
        .output()?;
    if !output.status.success() {
        let reason = String::from_utf8_lossy(&output.stderr);
        return Err(io::Error::other(format!("cargo tree: {reason}")));
    }
    // Cargo marks a package that it has listed before.
    Ok(String::from_utf8_lossy(&output.stdout).replace(" (*)", ""))
}

/// The lines of such a list whose licence is missing, malformed or not allowed.
#[must_use]
pub fn refused_licences(list: &str) -> BTreeSet<&str> {
    let is_accepted = |line: &str| {
        let Some((package, licence)) = line.rsplit_once('|') else { return false };
        let name = package.split(' ').next().unwrap_or(package);
        EXCEPTIONS.contains(&(name, licence)) || is_allowed(licence)
    };
    list.lines().filter(|line| !line.is_empty() && !is_accepted(line)).collect()
}

fn is_allowed(expression: &str) -> bool {
    // Older packages write a slash for OR.
    let spaced = expression.replace('/', " OR ").replace('(', " ( ").replace(')', " ) ");
    let words: Vec<&str> = spaced.split_whitespace().collect();
    matches!(alternatives(&words), Some((true, [])))
}

/// Whether the start of an expression is allowed, and the words after it. `None` if malformed.
type Parsed<'w> = Option<(bool, &'w [&'w str])>;

fn alternatives<'w>(words: &'w [&'w str]) -> Parsed<'w> {
    match conjunction(words)? {
        (first, ["OR", rest @ ..]) => alternatives(rest).map(|(it, rest)| (first || it, rest)),
        parsed => Some(parsed),
    }
}

fn conjunction<'w>(words: &'w [&'w str]) -> Parsed<'w> {
    match term(words)? {
        (first, ["AND", rest @ ..]) => conjunction(rest).map(|(it, rest)| (first && it, rest)),
        parsed => Some(parsed),
    }
}

fn term<'w>(words: &'w [&'w str]) -> Parsed<'w> {
    match words {
        ["(", inner @ ..] => {
            let (is_allowed, rest) = alternatives(inner)?;
            Some((is_allowed, rest.strip_prefix(&[")"])?))
        }
        [_, "WITH", _, rest @ ..] => Some((ALLOWED.contains(&words[..3].join(" ").as_str()), rest)),
        [name, rest @ ..] => Some((ALLOWED.contains(name), rest)),
        [] => None,
    }
}
