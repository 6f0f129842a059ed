//! The house rules hold for every file of the repository, and each rule can fail.

use std::path::Path;

use crate::{self as tidy, Finding, Source};

fn repository() -> tidy::Tree {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    tidy::read_tree(&root).expect("git lists the repository")
}

#[test]
fn the_tree_keeps_the_house_rules() {
    let findings: Vec<Finding> =
        repository().iter().flat_map(|(path, text)| tidy::check(path, text)).collect();
    let lines: Vec<String> = findings.iter().map(Finding::to_string).collect();
    assert!(lines.is_empty(), "{} findings:\n{}", lines.len(), lines.join("\n"));
}

#[test]
fn every_suite_is_in_a_folder_that_is_listed_with_its_subject() {
    let tree = repository();
    let list = tree.iter().find(|(path, _)| path == "tests/README.md").map(|(_, text)| text);
    let list = list.expect("a list of suites");
    let suite = |path: &str| {
        let module = path.strip_prefix("tests/suites/")?.strip_suffix(".rs")?;
        module.split('/').next().map(str::to_owned)
    };
    let suites = tree.iter().filter_map(|(path, _)| suite(path));
    let missing: Vec<_> = suites
        .filter(|suite| suite != "main" && !list.contains(&format!("| `{suite}` |")))
        .collect();
    assert!(missing.is_empty(), "not in tests/README.md: {missing:?}");
}

#[test]
fn each_test_that_a_document_names_is_there() {
    let missing = tidy::missing_tests(&repository());
    let lines: Vec<String> = missing.iter().map(Finding::to_string).collect();
    assert!(lines.is_empty(), "{} are not:\n{}", lines.len(), lines.join("\n"));
}

#[test]
fn a_test_that_is_not_there_is_reported() {
    let file =
        "#[test]\n// Says so.\n#[ignore]\nfn there() {}\n\nfn no_test() {}\n// fn gone() {}\n";
    let names = "`a.rs::there`, a.rs::gone\n`a.rs::no_test` `a.rs::gone` `b.rs::there` `a.rs::the`";
    let tree = [("a.rs", file), ("a.md", names)];
    let tree: tidy::Tree = tree.map(|(path, text)| (path.to_owned(), text.to_owned())).into();
    let missing = tidy::missing_tests(&tree);
    let shown: Vec<String> = missing.iter().map(Finding::to_string).collect();
    let expected = ["a.rs::no_test", "a.rs::gone", "b.rs::there", "a.rs::the"];
    let expected = expected.map(|name| format!("a.md:2: named-test: there is no test {name}"));
    assert_eq!(shown, expected);
}

#[test]
fn every_dependency_has_an_allowed_licence() {
    let list = tidy::list_dependencies(Path::new(env!("CARGO_MANIFEST_DIR")));
    let list = list.expect("cargo lists the dependencies");
    for package in ["zstd-sys v", "criterion v", "cc v"] {
        assert!(list.lines().any(|line| line.starts_with(package)), "{list}");
    }
    let refused = tidy::refused_licences(&list);
    assert!(refused.is_empty(), "see tests/tidy/src/licences.rs: {refused:#?}");
}

#[test]
fn a_licence_that_is_not_allowed_is_reported() {
    for (line, is_allowed) in [
        ("a v1|MIT", true),
        ("a v1|GPL-3.0-only OR MIT", true),
        ("a v1|Unlicense/MIT", true),
        ("a v1|(MIT OR GPL-2.0-only) AND Unicode-3.0", true),
        ("a v1|MIT OR Zlib AND GPL-2.0-only", true),
        ("a v1|Apache-2.0 WITH LLVM-exception", true),
        ("bitmaps v3|MPL-2.0+", true),
        ("a v1|MPL-2.0+", false),
        ("bitmaps v3|GPL-3.0-only", false),
        ("a v1|MIT AND GPL-3.0-only", false),
        ("a v1|(MIT OR Zlib) AND GPL-2.0-only", false),
        ("a v1|Apache-2.0 WITH Commons-Clause", false),
        ("a v1|MIT-advertising", false),
        ("a v1|(MIT", false),
        ("a v1|MIT GPL-3.0-only", false),
        ("a v1|MIT OR", false),
        ("a v1|", false),
        ("a v1", false),
    ] {
        assert_eq!(tidy::refused_licences(line).is_empty(), is_allowed, "{line}");
    }
}

/// One that had neither would be forgotten.
#[test]
fn every_lesson_has_its_test_or_says_what_it_waits_for() {
    const LESSONS: usize = 44;
    let tree = repository();
    let lessons =
        tree.iter().find(|(path, _)| path == "tests/client-pitfalls.md").map(|(_, text)| text);
    let mut numbers: Vec<usize> = Vec::new();
    for row in lessons.expect("the lessons").lines() {
        let number = row.strip_prefix("| ").and_then(|row| row.split(' ').next()?.parse().ok());
        let Some(number) = number else { continue };
        assert!(row.contains(".rs::") || row.contains("| pending: "), "{row}");
        numbers.push(number);
    }
    assert_eq!(numbers, (1..=LESSONS).collect::<Vec<usize>>());
}

/// The rules that `text` at `path` breaks, in order, each once.
fn broken(path: &str, text: &str) -> Vec<&'static str> {
    let mut rules: Vec<_> = tidy::check(path, text).iter().map(|finding| finding.rule).collect();
    rules.dedup();
    rules
}

/// `lines` lines of code.
fn code(lines: usize) -> String {
    "const A: u8 = 1;\n".repeat(lines)
}

#[test]
fn a_clean_file_has_no_findings() {
    let text = "//! A module.\n\n/// Says so.\npub fn answer() -> u8 {\n    42\n}\n";
    assert_eq!(broken("engine/base/src/types.rs", text), Vec::<&str>::new());
}

#[test]
fn a_long_file_is_reported() {
    assert_eq!(broken("net/client/src/wire/frame.rs", &code(601)), ["file-size"]);
    assert_eq!(broken("net/client/src/wire/frame.rs", &code(600)), Vec::<&str>::new());
    assert_eq!(broken("net/client/src/wire/tests.rs", &code(601)), Vec::<&str>::new());
    assert_eq!(broken("net/client/src/wire/tests.rs", &code(1201)), ["file-size"]);
}

#[test]
fn a_long_function_is_reported() {
    let long = format!("fn long(a: [u8; 2]) -> u8 {{\n{}}}\n", "    a();\n".repeat(69));
    assert_eq!(broken("net/client/src/wire/frame.rs", &long), ["function-size"]);
    let fits = format!("fn fits() {{\n{}}}\n", "    a();\n".repeat(68));
    assert_eq!(broken("net/client/src/wire/frame.rs", &fits), Vec::<&str>::new());
    let declared = format!("trait T {{\n    fn declared(&self);\n{}}}\n", code(70));
    assert_eq!(broken("net/client/src/wire/frame.rs", &declared), Vec::<&str>::new());
}

#[test]
fn a_wide_line_is_reported() {
    let line = format!("// {}\n", "x".repeat(98));
    assert_eq!(broken("net/client/src/wire/frame.rs", &line), ["line-width"]);
}

#[test]
fn long_inline_tests_are_reported() {
    let text = format!("{}#[cfg(test)]\nmod tests {{\n{}}}\n", code(1), code(150));
    assert_eq!(broken("net/client/src/wire/frame.rs", &text), ["test-size"]);
}

#[test]
fn an_empty_name_is_reported() {
    assert_eq!(broken("net/src/utils.rs", "").first(), Some(&"name"));
    assert_eq!(broken("docs/misc/notes.md", ""), ["name"]);
    assert_eq!(broken("tools/src/main.rs", "mod helpers {}\n"), ["name"]);
    assert_eq!(broken("tools/src/main.rs", "pub mod common;\n"), ["name"]);
}

#[test]
fn an_unwrap_outside_tests_is_reported() {
    let line = "fn f() { g().unwrap(); }\n";
    assert_eq!(broken("tools/src/main.rs", line), ["unwrap"]);
    assert_eq!(broken("tools/src/topics/tests.rs", line), Vec::<&str>::new());
    let inline = format!("#[cfg(test)]\nmod tests {{\n    {line}}}\n");
    assert_eq!(broken("tools/src/main.rs", &inline), Vec::<&str>::new());
    assert_eq!(broken("tools/src/main.rs", "// not .unwrap()\n"), Vec::<&str>::new());
}

#[test]
fn a_leftover_is_reported() {
    for text in
        ["// TODO: later\n", "/* FIXME */\n", "fn f() { dbg!(1); }\n", "fn f() { todo!() }\n"]
    {
        assert_eq!(broken("tools/src/main.rs", text), ["leftover"], "{text}");
    }
    assert_eq!(broken("tools/src/main.rs", "const A: &str = \"TODO\";\n"), Vec::<&str>::new());
}

#[test]
fn unsafe_code_is_reported_outside_its_files_and_without_a_reason() {
    let silent = "fn f() { unsafe { g() } }\n";
    let reasoned = "fn f() {\n    // SAFETY: g has no contract.\n    unsafe { g() }\n}\n";
    assert_eq!(broken("engine/src/log/read.rs", reasoned), ["unsafe"]);
    assert_eq!(broken("engine/base/src/io/port.rs", reasoned), ["unsafe"]);
    assert_eq!(broken("engine/base/src/io/buf.rs", silent), ["unsafe"]);
    assert_eq!(broken("engine/base/src/io/buf.rs", reasoned), Vec::<&str>::new());
    let distant = "// SAFETY: of f.\nfn f() {}\n\nunsafe impl Send for A {}\n";
    assert_eq!(broken("engine/base/src/io/buf.rs", distant), ["unsafe"]);
    let split = "// SAFETY: g has none.\nlet a =\n    unsafe { g() };\n";
    assert_eq!(broken("engine/base/src/io/buf.rs", split), Vec::<&str>::new());
}

#[test]
fn an_import_against_the_stream_is_reported() {
    for (path, text) in [
        ("engine/base/src/batch/check.rs", "use crate::log::Marks;\n"),
        (
            "engine/base/src/io/file.rs",
            "use crate::{\n    types::Offset,\n    batch::Header,\n};\n",
        ),
        ("engine/base/src/types.rs", "fn f() { crate::limits::g() }\n"),
        ("engine/src/drawer.rs", "fn f() {}\n"),
        ("net/client/src/wire/frame.rs", "use millrace_engine::shard::Command;\n"),
        ("net/client/src/wire/frame.rs", "use crate::conn::Connection;\n"),
        ("net/src/handler/fetch.rs", "use millrace_engine::log::Log;\n"),
        ("net/client/src/producer.rs", "use millrace_net::handler::produce;\n"),
        ("bench/src/load.rs", "use millrace_client::wire::Frame;\n"),
        ("bench/src/load.rs", "use millrace_engine::shard::Command;\n"),
    ] {
        assert_eq!(broken(path, text), ["import"], "{path}: {text}");
    }
    for (path, text) in [
        ("engine/src/log/read.rs", "use crate::{batch::{Codec, Header}, io::buf::Chain};\n"),
        ("engine/src/log/read.rs", "use crate::log::state::Shared;\n"),
        ("net/src/handler/fetch.rs", "use crate::wire::{ErrorCode, fetch};\n"),
        ("net/client/src/producer.rs", "use millrace_base::{batch::Codec, types::Offset};\n"),
    ] {
        assert_eq!(broken(path, text), Vec::<&str>::new(), "{path}: {text}");
    }
}

#[test]
fn an_import_against_the_order_of_the_logs_parts_is_reported() {
    for (file, text) in [
        ("state/mod.rs", "use crate::log::write::seal;\n"),
        ("state/mod.rs", "use super::write::seal;\n"),
        ("state/tail.rs", "use super::super::{format, write::{flush, seal}};\n"),
        ("state/tail.rs", "use self::super::super::write;\n"),
        (
            "format/scan.rs",
            "use crate::{\n    io::Env as E,\n    log::{\n        state::State,\n    },\n};\n",
        ),
        ("write/seal.rs", "fn f() { crate::log::read::read() }\n"),
        ("event.rs", "use super::settings::Settings;\n"),
        // Through the re-exports of mod.rs.
        ("state/tail.rs", "use crate::log::Log;\n"),
        ("inspect/mod.rs", "use super::*;\n"),
        ("state/tail.rs", "use crate::log::{self as all};\n"),
        // A part without a place in the order.
        ("drawer/mod.rs", "fn f() {}\n"),
    ] {
        assert_eq!(
            broken(&format!("engine/src/log/{file}"), text),
            ["log-import"],
            "{file}: {text}"
        );
    }
    for (file, text) in [
        ("write/seal.rs", "use super::{flush, writer};\nuse crate::{io, log::state::Shared};\n"),
        ("state/volume/mod.rs", "use super::Shared;\npub(in crate::log) fn f() {}\n"),
        ("event.rs", "pub(super) fn f() {}\n"),
        ("state/tail.rs", "#[cfg(test)]\nmod tests {\n    use crate::log::Log;\n}\n"),
        ("tests/tail.rs", "use crate::log::Log;\n"),
        ("mod.rs", "pub use self::handle::Log;\n"),
    ] {
        assert_eq!(broken(&format!("engine/src/log/{file}"), text), Vec::<&str>::new(), "{file}");
    }
}

#[test]
fn an_import_against_the_order_of_the_metadatas_parts_is_reported() {
    for (file, text, rules) in [
        ("records/record.rs", "use crate::meta::image::Image;\n", &["meta-import"][..]),
        ("store/mod.rs", "use super::writer::Publish;\n", &["meta-import"]),
        ("plans/plan.rs", "use crate::meta::State;\n", &["meta-import"]),
        ("drawer.rs", "fn f() {}\n", &["meta-import"]),
        ("plans/plan.rs", "use super::command;\nuse crate::meta::image::Image;\n", &[]),
    ] {
        assert_eq!(broken(&format!("engine/src/meta/{file}"), text), rules, "{file}: {text}");
    }
}

#[test]
fn an_import_against_the_order_of_the_group_coordinators_parts_is_reported() {
    for (file, text, rules) in [
        ("context.rs", "use super::coordinator::Coordinator;\n", &["group-import"][..]),
        ("record/mod.rs", "use super::call::Opaque;\n", &["group-import"]),
        ("members/targets.rs", "use crate::group::Work;\n", &["group-import"]),
        ("drawer.rs", "fn f() {}\n", &["group-import"]),
        ("context.rs", "use super::{actions::Actions, call::Refusal};\n", &[]),
    ] {
        assert_eq!(broken(&format!("engine/src/group/{file}"), text), rules, "{file}: {text}");
    }
}

#[test]
fn an_import_against_the_order_of_the_benchmarks_parts_is_reported() {
    for (file, text, rules) in [
        ("payload.rs", "use crate::records::Records;\n", &["bench-import"][..]),
        ("target/mod.rs", "use super::run::Runner;\n", &["bench-import"]),
        ("scenario/fields.rs", "use super::sweep::Factor;\n", &["bench-import"]),
        ("scenario/check.rs", "use super::Scenario;\n", &["bench-import"]),
        ("run/job/mod.rs", "use crate::run::measurement::Measurement;\n", &["bench-import"]),
        ("run/drawer.rs", "fn f() {}\n", &["bench-import"]),
        ("run/job/groups.rs", "use super::Job;\nuse crate::{run::clock, topic};\n", &[]),
    ] {
        assert_eq!(broken(&format!("bench/src/{file}"), text), rules, "{file}: {text}");
    }
}

#[test]
fn the_parts_of_the_shard_depend_on_each_other_in_one_direction() {
    let findings = tidy::shard_cycles(&repository());
    let lines: Vec<String> = findings.iter().map(Finding::to_string).collect();
    assert!(lines.is_empty(), "{} findings:\n{}", lines.len(), lines.join("\n"));
}

#[test]
fn the_shard_has_fewer_than_220_methods() {
    assert_eq!(tidy::shard_size(&repository()), None);
    let block =
        |count| format!("impl<E: Env> Shard<E> {{\n{}}}\n", "    fn f() {}\n".repeat(count));
    for (count, is_reported) in [(19, false), (20, true)] {
        let files = [("shard/mod.rs", block(200)), ("shard/run/startup.rs", block(count))];
        let tree = files.map(|(file, text)| (format!("engine/src/{file}"), text)).into();
        assert_eq!(tidy::shard_size(&tree).is_some(), is_reported);
    }
}

#[test]
fn a_dependency_against_the_order_of_the_shards_parts_is_reported() {
    let in_shard = |code| format!("impl<E: Env> Shard<E> {{\n    {code}\n}}\n");
    for (file, text, count) in [
        ("partition/role.rs", "use crate::shard::replication::feed::Feed;\n".to_owned(), 1),
        ("partition/role.rs", "use crate::shard::Shard;\n".to_owned(), 1),
        ("groups/mod.rs", "use super::{Shard, api, sync};\n".to_owned(), 1),
        ("groups/mod.rs", "use super::Claim;\n".to_owned(), 1),
        ("drawer/mod.rs", "fn f() {}\n".to_owned(), 1),
        ("groups/mod.rs", in_shard("fn f(&self) { self.reopen() }"), 1),
        ("groups/mod.rs", "fn f() { driver.shard()\n    .reopen() }\n".to_owned(), 1),
        ("groups/mod.rs", in_shard("fn f(&self) { self.inner.moves.copies() }"), 1),
        ("groups/mod.rs", "impl Other {\n    fn f(&self) { self.reopen() }\n}\n".to_owned(), 0),
        ("api/mod.rs", in_shard("fn f(&self) { self.reopen(self.inner.moves) }"), 0),
    ] {
        let root = "struct Inner {\n    moves: Rc<lifecycle::Moves>,\n}\n".to_owned();
        let files = [
            ("mod.rs", root),
            ("lifecycle/reopen.rs", in_shard("fn reopen(&self) {}")),
            (file, text.clone()),
        ];
        let tree = files.map(|(file, text)| (format!("engine/src/shard/{file}"), text)).into();
        assert_eq!(tidy::shard_cycles(&tree).len(), count, "{file}: {text}");
    }
}

#[test]
fn a_struct_of_the_log_that_exposes_many_fields_is_reported() {
    let with = |field: &str, count| format!("struct A<E> {{\n{}}}\n", field.repeat(count));
    let (public, private) = ("    pub(super) a: io::Error,\n", "    a: io::Error,\n");
    for (file, text, is_reported) in [
        ("state/tail.rs", with(public, 13), true),
        ("state/tail.rs", with(public, 12).repeat(2), false),
        ("state/tail.rs", with(private, 13), false),
        ("state/mod.rs", with(private, 13), true),
        ("state.rs", format!("mod tail;\n{}", with(private, 13)), true),
        ("settings.rs", with(public, 13), true),
    ] {
        let expected: &[&str] = if is_reported { &["log-fields"] } else { &[] };
        assert_eq!(broken(&format!("engine/src/log/{file}"), &text), expected, "{file}: {text}");
    }
}

#[test]
fn a_crate_dependency_against_the_stream_is_reported() {
    let net = "[dependencies]\nmillrace-net.workspace = true\n";
    assert_eq!(broken("engine/Cargo.toml", net), ["import"]);
    assert_eq!(broken("tools/Cargo.toml", net), Vec::<&str>::new());
    let by_path = "[dependencies]\nmillrace-bench = { path = \"../bench\" }\n";
    assert_eq!(broken("net/Cargo.toml", by_path), ["import"]);
    let dev = "[dev-dependencies]\nmillrace-engine.workspace = true\n";
    assert_eq!(broken("bench/Cargo.toml", dev), Vec::<&str>::new());
    let tools = "[dependencies]\nmillrace.workspace = true\n";
    assert_eq!(broken("net/Cargo.toml", tools), ["import"]);
}

#[test]
fn a_package_outside_its_home_is_reported() {
    for (path, text) in [
        ("engine/src/shard/run.rs", "use glommio::LocalExecutor;\n"),
        ("net/src/conn/receive.rs", "fn f() { io_uring::opcode::Nop::new(); }\n"),
        ("net/src/handler/topics.rs", "use kafka_wire::Message;\n"),
        ("engine/src/log/write/append.rs", "use rkyv::Archive;\n"),
        ("net/src/route/hop.rs", "use crossbeam;\n"),
        ("engine/src/log/write/append.rs", "use clap::Parser;\n"),
        ("engine/src/log/write/append.rs", "fn f(code: i32) -> bool { code == libc::EIO }\n"),
        ("net/src/conn/frames.rs", "use smallvec::SmallVec;\n"),
        ("net/src/handler/topics.rs", "use futures_util::stream;\n"),
    ] {
        assert_eq!(broken(path, text), ["package"], "{path}: {text}");
    }
    let local = "fn f(snap: u8) { g(snap); crate::batch::zstd::h(); }\n";
    assert_eq!(broken("engine/src/log/write/append.rs", local), Vec::<&str>::new());
}

#[test]
fn a_kafka_error_code_below_the_wire_is_reported() {
    let text = "fn f(code: ErrorCode) {}\n";
    assert_eq!(broken("engine/src/log/write/append.rs", text), ["error-code"]);
    assert_eq!(broken("net/src/handler/fetch.rs", text), Vec::<&str>::new());
    let second = "enum ErrorCode {}\n";
    assert_eq!(broken("net/src/handler/fetch.rs", second), ["error-code"]);
}

#[test]
fn literals_and_comments_are_told_apart() {
    let text = concat!(
        "let a = r#\"// no\"#; let b = '\"'; /* \" /* x */ */ c('\\'', \"\\\"\"); // d\n",
        "let 'e = 1;",
    );
    let source = Source::new("tools/src/main.rs", text);
    let code = source.code[0].split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(code, "let a = r# ; let b = ; c( , );");
    let comments = source.comments[0].split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(comments, "/* \" /* x */ */ // d");
    assert_eq!(source.code[1], "let 'e = 1;");
}
