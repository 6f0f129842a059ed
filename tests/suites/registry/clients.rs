//! Confluent's Python and JavaScript clients and franz-go, each through three nodes.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use millrace_tests::install::{self, Outcome};

use super::*;

fn clients(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("clients").join(path)
}

/// The program registers through the first node, evolves through the second, and reads through
/// the third. It prints each format that it has passed.
fn assert_passes(program: &mut Command) -> Outcome<()> {
    let (cluster, registries) = Registry::start_cluster(&[]);
    program.arg(cluster.bootstrap()).args(registries.map(|it| it.url()));
    assert_eq!(install::output(program)?.trim(), "AVRO\nPROTOBUF\nJSON");
    Ok(())
}

/// The interpreter that has Confluent's Python client.
pub(crate) fn install_python() -> Outcome<PathBuf> {
    let (home, list) = (install::cache("registry-python")?, clients("registry/requirements.txt"));
    install::once(&home, &fs::read_to_string(&list)?, |home| {
        install::venv(home)?;
        install::run(Command::new(home.join("bin/pip")).args(["install", "-qr"]).arg(&list))
    })?;
    Ok(home.join("bin/python"))
}

#[test]
#[ignore = "long: installs Confluent's Python client"]
fn the_python_client_uses_all_formats() -> Outcome<()> {
    assert_passes(Command::new(install_python()?).arg(clients("registry/client.py")))
}

#[test]
#[ignore = "long: installs Confluent's JavaScript client"]
fn the_javascript_client_uses_all_formats() -> Outcome<()> {
    let (home, list) = (install::cache("registry-node")?, clients("registry/package.json"));
    install::npm()?;
    install::once(&home, &fs::read_to_string(&list)?, |home| {
        fs::copy(&list, home.join("package.json"))?;
        install::run(Command::new("npm").args(["install", "--ignore-scripts"]).current_dir(home))
    })?;
    let mut node = Command::new("node");
    assert_passes(
        node.arg(clients("registry/client.js")).env("NODE_PATH", home.join("node_modules")),
    )
}

#[test]
#[ignore = "long: builds a Go client"]
fn franz_go_uses_all_formats() -> Outcome<()> {
    let mut go = Command::new(install::go()?);
    assert_passes(go.args(["run", "./registry"]).current_dir(clients("go")))
}
