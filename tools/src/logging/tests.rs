//! The logger in real processes, for the cases that a broker cannot be made to show on demand.
//! Each test runs this test binary again, with only itself selected, to play the child's part.

use std::{
    env,
    io::{BufRead, BufReader, Read},
    process::{self, Child, Command, Stdio},
    time::Instant,
};

use millrace_engine::notice;

use super::*;

/// Set in the child's environment.
const CHILD: &str = "LOGGING_TEST_CHILD";

/// Far more lines than a pipe and the queue hold together.
const FLOOD: u64 = 50_000;

/// More lines than a pipe holds, and fewer than the queue holds.
const BURST: u64 = 5_000;

const DEADLINE: Duration = Duration::from_secs(120);

/// In the parent, starts a child with piped outputs. In the child, runs `part` and returns `None`.
fn in_child(part: impl FnOnce()) -> Option<Child> {
    if env::var_os(CHILD).is_some() {
        part();
        return None;
    }
    let test = thread::current().name().expect("a test's thread has its name").to_owned();
    let mut command = Command::new(env::current_exe().expect("the path of the test binary"));
    command.args(["--exact", &test, "--nocapture"]).env(CHILD, "1").env("RUST_BACKTRACE", "0");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    Some(command.spawn().expect("the test binary starts"))
}

fn stderr_of(child: Child) -> String {
    String::from_utf8(child.wait_with_output().expect("the child ends").stderr).expect("UTF-8")
}

fn without_timestamps(text: &str) -> Vec<&str> {
    let parts = text.lines().map(|line| line.split_once(' ').expect("a timestamp"));
    parts.map(|(time, rest)| time.parse::<jiff::Timestamp>().map(|_| rest).expect(time)).collect()
}

fn log_numbers(count: u64) {
    (0..count).for_each(|number| notice!("millrace: line {number}"));
}

/// Panics the way a release build does: the process aborts right after the hook.
fn panic_and_abort() {
    let hook = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        hook(panic);
        process::abort();
    }));
    panic!("planted\nbug");
}

#[test]
fn a_process_without_a_logger_gets_unchanged_lines() {
    let Some(child) = in_child(|| notice!("millrace: as it is")) else { return };
    assert_eq!(stderr_of(child), "millrace: as it is\n");
}

const FORGERY: &str = "a\nmillrace 1 ready on b\r\u{1b}[2J\u{85}\u{2028}\0\"";

fn log_forgery(format: Format) {
    Logging::start(format).expect("the only logger");
    notice!(error: "millrace: group {FORGERY}");
    notice::flush();
}

#[test]
fn control_characters_cannot_forge_a_text_line() {
    let Some(child) = in_child(|| log_forgery(Format::Text)) else { return };
    let expected = r#"ERROR group a\nmillrace 1 ready on b\r\u{1b}[2J\u{85}\u{2028}\u{0}""#;
    assert_eq!(without_timestamps(&stderr_of(child)), [expected]);
}

#[test]
fn control_characters_cannot_forge_a_json_line() {
    let Some(child) = in_child(|| log_forgery(Format::Json)) else { return };
    let text = stderr_of(child);
    let line = text.strip_suffix('\n').expect("a whole line");
    assert!(line.bytes().all(|byte| (b' '..=b'~').contains(&byte)), "{line:?}");
    let record: serde_json::Value = serde_json::from_str(line).expect("JSON");
    assert_eq!(record["message"], format!("group {FORGERY}"));
}

#[test]
fn a_panic_writes_the_queued_lines_before_it_aborts() {
    let Some(child) = in_child(|| {
        Logging::start(Format::Text).expect("the only logger");
        log_numbers(BURST);
        panic_and_abort();
    }) else {
        return;
    };
    let text = stderr_of(child);
    let mut lines = without_timestamps(&text);
    let last = lines.pop().expect("a line");
    assert!(last.starts_with("ERROR thread '") && last.ends_with(r": planted\nbug"), "{last}");
    assert!(last.contains("' panicked at tools/src/logging/tests.rs:"), "{last}");
    assert_eq!(lines, (0..BURST).map(|it| format!("WARN  line {it}")).collect::<Vec<_>>());
}

#[test]
fn a_panic_aborts_although_standard_error_is_stuck() {
    let Some(mut child) = in_child(|| {
        Logging::start(Format::Text).expect("the only logger");
        log_numbers(FLOOD);
        panic_and_abort();
    }) else {
        return;
    };
    let started = Instant::now();
    while child.try_wait().expect("our own child").is_none() {
        if started.elapsed() > DEADLINE {
            child.kill().expect("our own child");
            panic!("the child hangs");
        }
        thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(child.wait().expect("our own child").code(), None, "ended by a signal");
}

#[test]
fn lines_are_dropped_and_counted_while_standard_error_is_stuck() {
    let Some(mut child) = in_child(|| {
        let logging = Logging::start(Format::Text).expect("the only logger");
        log_numbers(FLOOD);
        logging.announce("the end");
        println!("\ndropped={}", notice::dropped_lines());
        // The parent closes standard input after it has read the last line.
        io::stdin().read_to_end(&mut Vec::new()).expect("a pipe");
    }) else {
        return;
    };
    let mut stdout = BufReader::new(child.stdout.take().expect("piped")).lines();
    let dropped = stdout.find_map(|line| line.ok()?.strip_prefix("dropped=")?.parse::<u64>().ok());
    let stderr = BufReader::new(child.stderr.take().expect("piped")).lines();
    let lines = stderr.map(|line| line.expect("text")).take_while(|line| line != "the end");
    let text = lines.collect::<Vec<_>>().join("\n");
    assert!(child.wait().expect("our own child").success());
    let (mut next, mut reported) = (0, 0);
    for line in without_timestamps(&text) {
        if let Some((count, _)) =
            line.strip_prefix("WARN  dropped ").and_then(|it| it.split_once(' '))
        {
            let count: u64 = count.parse().expect("a number");
            (next, reported) = (next + count, reported + count);
        } else {
            assert_eq!(line, format!("WARN  line {next}"));
            next += 1;
        }
    }
    assert!(reported > 0);
    assert_eq!((next, Some(reported)), (FLOOD, dropped));
}
