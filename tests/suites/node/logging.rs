//! The broker's log: its two formats, the lines that scripts rely on, and a standard error that
//! nobody reads.

use std::{
    fs::File,
    io::{self, PipeReader, PipeWriter, Read, Write},
    os::{fd::AsRawFd, unix::fs::OpenOptionsExt},
    path::Path,
    process::{Child, Stdio},
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{self, Broker, Options},
    kernel::{self, Signal},
    port::free_port,
    wire::Connection,
};

const DEADLINE: Duration = Duration::from_secs(120);

const JSON: (&str, &str) = ("millrace.logging.format", "json");

/// A broker setting that Millrace ignores, which causes a warning before the broker is ready.
const IGNORED: (&str, &str) = ("num.io.threads", "3");

/// Causes a warning about `preallocate`.
fn create_topic_with_ignored_setting(link: &mut Connection) {
    link.create_topic_with("logged", 1, &[("preallocate", "true")]).expect("created");
}

/// The rest of a line that starts with a timestamp.
fn after_timestamp(line: &str) -> &str {
    let (time, rest) = line.split_at_checked(24).unwrap_or((line, ""));
    let shape = time.replace(|it: char| it.is_ascii_digit(), "0");
    assert_eq!(shape, "0000-00-00T00:00:00.000Z", "{line}");
    rest
}

/// The index of the first line that contains `text`.
fn position(log: &str, text: &str) -> usize {
    let found = log.lines().position(|line| line.contains(text));
    found.unwrap_or_else(|| panic!("no '{text}' in:\n{log}"))
}

/// The log of a run, and how its ready line starts. A host with resource limits may add lines to
/// the four that are checked here.
fn log_of_a_run(options: Options) -> (String, String) {
    let mut broker = Broker::start(options.with(IGNORED.0, IGNORED.1).with_shards(1));
    create_topic_with_ignored_setting(&mut Connection::open(broker.address()).expect("it answers"));
    assert!(broker.stop(Signal::Terminate).0.success(), "{}", broker.log());
    let (log, version) = (broker.log(), env!("CARGO_PKG_VERSION"));
    let ready = format!("millrace {version} ready on {} (single), 1 shard, ", broker.address());
    let order =
        [IGNORED.0, &ready, "preallocate is stored", "stopped"].map(|text| position(&log, text));
    assert!(order.is_sorted(), "{log}");
    (log, ready)
}

/// The level of the line with this text, if it is one that every run logs.
fn expected_level(line: &str) -> Option<&'static str> {
    let known = [
        (IGNORED.0, "WARN"),
        (" ready on ", "INFO"),
        ("preallocate is stored", "WARN"),
        ("stopped", "INFO"),
    ];
    known.into_iter().find(|(text, _)| line.contains(text)).map(|(_, level)| level)
}

#[test]
fn text_lines_have_a_timestamp_and_a_level_except_the_ready_line() {
    let (log, ready) = log_of_a_run(Options::default());
    for line in log.lines().filter(|line| !line.starts_with(&ready)) {
        let level = after_timestamp(line).split(' ').nth(1);
        assert!(matches!(level, Some("INFO" | "WARN")), "{line}");
        assert_eq!(level, expected_level(line).or(level), "{line}");
    }
    assert_eq!(log.lines().filter(|line| line.starts_with(&ready)).count(), 1, "{log}");
}

#[test]
fn every_line_is_an_object_in_the_json_format() {
    let (log, _) = log_of_a_run(Options::default().with(JSON.0, JSON.1));
    for line in log.lines() {
        let rest = after_timestamp(line.strip_prefix(r#"{"timestamp":""#).expect(line));
        let rest = rest.strip_prefix(r#"","level":""#).expect(line);
        let (level, message) = rest.split_once(r#"","message":""#).expect(line);
        assert_eq!(level, expected_level(line).unwrap_or(level), "{line}");
        assert!(message.ends_with("\"}"), "{line}");
    }
}

#[test]
fn the_level_of_the_root_logger_filters_lines_at_run_time() {
    let mut broker = Broker::start(Options::default().with_shards(1));
    let mut command = broker::millrace(broker::binary());
    command.args(["configs", "alter", "--bootstrap-server", &broker.bootstrap()]);
    let output = command.args(["--broker-logger", "1", "--add-config", "root=WARN"]).output();
    assert!(output.as_ref().is_ok_and(|it| it.status.success()), "{output:?}");
    create_topic_with_ignored_setting(&mut Connection::open(broker.address()).expect("it answers"));
    assert!(broker.stop(Signal::Terminate).0.success(), "{}", broker.log());
    let log = broker.log();
    assert!(log.contains("preallocate is stored") && !log.contains("stopped"), "{log}");
}

#[test]
fn a_failed_startup_is_one_plain_line_in_both_formats() {
    for format in ["text", "json"] {
        let options = Options::default().with(JSON.0, format);
        let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = taken.local_addr().expect("it is bound").port();
        let folder = broker::fresh_folder("failed");
        let mut process = serve(folder.path(), port, &options, Stdio::piped());
        let status = kernel::wait_within(DEADLINE, &mut process).expect("our own child");
        let mut text = String::new();
        process.stderr.take().expect("piped").read_to_string(&mut text).expect("text");
        assert_eq!(status.and_then(|it| it.code()), Some(1), "{text}");
        assert!(text.starts_with("millrace: ") && text.lines().count() == 1, "{text}");
    }
}

fn serve(folder: &Path, port: u16, options: &Options, stderr: Stdio) -> Child {
    let mut command = broker::millrace(broker::binary());
    command.args(["serve", "--shards", "1", "--listen", &format!("127.0.0.1:{port}")]);
    command.arg("--data-dir").arg(folder.join("data"));
    for (name, value) in &options.settings {
        command.args(["--set", &format!("{name}={value}")]);
    }
    kernel::end_with_parent(&mut command);
    command.stderr(stderr).spawn().expect("the binary starts")
}

/// A pipe that is full of line feeds, so that the next write blocks.
fn full_pipe() -> (PipeReader, PipeWriter) {
    let (reader, writer) = io::pipe().expect("descriptors are left");
    // Opened again, so that `writer` itself stays blocking.
    let path = format!("/proc/self/fd/{}", writer.as_raw_fd());
    let filler = File::options().write(true).custom_flags(libc::O_NONBLOCK).open(path);
    let mut filler = filler.expect("our own pipe");
    while filler.write(&[b'\n'; 4096]).is_ok() {}
    (reader, writer)
}

/// Starts a broker with a stuck standard error, and has it log and acknowledge a record.
fn serve_with_stuck_stderr(folder: &Path) -> (Child, PipeReader) {
    let ((reader, writer), port) = (full_pipe(), free_port());
    let options = Options::default().with(IGNORED.0, IGNORED.1);
    let mut process = serve(folder, port, &options, writer.into());
    let started = Instant::now();
    let mut link = loop {
        if let Ok(mut link) = Connection::open(([127, 0, 0, 1], port).into())
            && link.api_versions().is_ok()
        {
            break link;
        }
        assert_eq!(process.try_wait().expect("our own child"), None, "it ended");
        assert!(started.elapsed() < DEADLINE, "it does not answer");
        std::thread::sleep(Duration::from_millis(10));
    };
    create_topic_with_ignored_setting(&mut link);
    assert_eq!(link.produce("logged", 0, b"value").expect("acknowledged"), 0);
    (process, reader)
}

#[test]
fn a_broker_serves_and_shuts_down_while_standard_error_is_stuck() {
    let folder = broker::fresh_folder("stuck");
    let (mut process, _unread) = serve_with_stuck_stderr(folder.path());
    assert!(kernel::signal(process.id(), Signal::Terminate), "our own child");
    let status = kernel::wait_within(DEADLINE, &mut process).expect("our own child");
    assert!(status.is_some_and(|it| it.success()), "{status:?}");
}

#[test]
fn queued_lines_arrive_when_standard_error_is_read_again() {
    let folder = broker::fresh_folder("resumed");
    let (mut process, mut reader) = serve_with_stuck_stderr(folder.path());
    assert!(kernel::signal(process.id(), Signal::Terminate), "our own child");
    let mut text = String::new();
    reader.read_to_string(&mut text).expect("text");
    assert!(process.wait().expect("our own child").success());
    let log = text.trim_start();
    // The broker answers clients shortly before it says that it is ready.
    for middle in [" ready on ", "preallocate is stored"] {
        assert!(
            [IGNORED.0, middle, "stopped"].map(|text| position(log, text)).is_sorted(),
            "{log}"
        );
    }
}

#[test]
fn a_failed_startup_exits_while_standard_error_is_stuck() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = taken.local_addr().expect("it is bound").port();
    let (folder, (_unread, writer)) = (broker::fresh_folder("stuck"), full_pipe());
    let mut process = serve(folder.path(), port, &Options::default(), writer.into());
    let status = kernel::wait_within(DEADLINE, &mut process).expect("our own child");
    assert_eq!(status.and_then(|it| it.code()), Some(1));
}
