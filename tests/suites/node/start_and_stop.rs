//! A broker that cannot start says why in one line and exits with 1; one that is asked to stop
//! does so at once and keeps everything.

use std::{
    fs::{self, File},
    io,
    net::{Ipv6Addr, TcpListener},
    os::unix::{
        fs::{OpenOptionsExt, PermissionsExt, chown},
        process::ExitStatusExt,
    },
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    time::Duration,
};

use millrace_tests::{
    broker::{self, Broker, FailedStart, Options, SHARE_CPUS, cores, serve_until_exit},
    kernel::{self, Confinement, Signal},
    mount::{Mount, may_mount},
    port::free_port,
    speed,
    wire::{ApiKey, Connection},
};
use tempfile::TempDir;

/// A user without rights, on every Linux.
const NOBODY: u32 = 65_534;

/// From the start of the process to the answer to the first request.
const START_BOUND: Duration = Duration::from_millis(100);

/// How long a shutdown may take if speed is checked.
const STOP_BOUND: Duration = Duration::from_secs(5);

/// Arguments of a start that would succeed, on a directory of its own.
fn arguments(folder: &Path) -> Vec<String> {
    let data = folder.join("data").to_string_lossy().into_owned();
    ["--data-dir", &data, "--listen", &format!("127.0.0.1:{}", free_port())]
        .map(str::to_owned)
        .to_vec()
}

/// The start fails with `extra` arguments.
fn refused(folder: &Path, extra: &[&str]) -> FailedStart {
    let mut arguments = arguments(folder);
    arguments.extend(extra.iter().map(|argument| (*argument).to_owned()));
    serve_until_exit(broker::binary(), &arguments, &Confinement::default())
}

/// The rule for every failed start: code 1, one line, no panic, and all of these words.
fn assert_one_line(failed: &FailedStart, words: &[&str]) {
    let text = failed.stderr.trim_end();
    assert_eq!(failed.code, Some(1), "exit code; standard error:\n{text}");
    assert_eq!(text.lines().count(), 1, "one line, not:\n{text}");
    assert!(!text.contains("panicked"), "{text}");
    for word in words {
        assert!(text.to_lowercase().contains(&word.to_lowercase()), "no '{word}' in: {text}");
    }
    println!("{text}");
}

#[test]
fn a_second_process_on_the_same_directory_is_refused() {
    let broker = Broker::start(Options::default());
    let data = broker.data_dir().to_string_lossy().into_owned();
    let listen = format!("127.0.0.1:{}", free_port());
    let arguments = ["--data-dir", &data, "--listen", &listen];
    let failed = serve_until_exit(broker::binary(), &arguments, &Confinement::default());
    assert_one_line(&failed, &[&data]);
}

#[test]
fn a_second_process_on_the_same_port_is_refused() {
    let broker = Broker::start(Options::default());
    let folder = broker::fresh_folder("port");
    let data = folder.path().join("data").to_string_lossy().into_owned();
    let arguments = ["--data-dir", &data, "--listen", &broker.bootstrap()];
    let failed = serve_until_exit(broker::binary(), &arguments, &Confinement::default());
    assert_one_line(&failed, &[&broker.address().port().to_string()]);
}

#[test]
fn an_unknown_setting_names_the_nearest_one() {
    let folder = broker::fresh_folder("setting");
    let failed = refused(folder.path(), &["--strict-config", "--set", "log.retention.hour=3"]);
    assert_one_line(&failed, &["log.retention.hour", "log.retention.hours"]);
}

#[test]
fn an_unknown_setting_in_the_file_names_the_file() {
    let folder = broker::fresh_folder("file");
    let file = folder.path().join("server.properties");
    fs::write(&file, "num.partition=3\n").expect("a fresh folder");
    let file = file.to_string_lossy().into_owned();
    let failed = refused(folder.path(), &["--strict-config", "--config", &file]);
    assert_one_line(&failed, &["num.partition", "num.partitions", "server.properties"]);
}

#[test]
fn an_ill_typed_setting_says_what_it_takes() {
    let folder = broker::fresh_folder("typed");
    let failed = refused(folder.path(), &["--set", "num.partitions=many"]);
    assert_one_line(&failed, &["num.partitions", "many"]);
}

#[test]
fn a_wildcard_address_needs_an_advertised_one() {
    let folder = broker::fresh_folder("wildcard");
    let data = folder.path().join("data").to_string_lossy().into_owned();
    let listen = format!("0.0.0.0:{}", free_port());
    let arguments = ["--data-dir", &data, "--listen", &listen];
    let failed = serve_until_exit(broker::binary(), &arguments, &Confinement::default());
    assert_one_line(&failed, &["all interfaces", "--advertise"]);
}

/// Kafka's usual `PLAINTEXT://:9092`, which took connections by IPv4 only.
#[test]
fn an_empty_host_binds_every_address() {
    let folder = broker::fresh_folder("everywhere");
    let port = free_port();
    let mut command = broker::millrace(broker::binary());
    command.args(["serve", "--listen", &format!(":{port}"), "--advertise"]);
    command.arg(format!("127.0.0.1:{port}")).arg("--data-dir").arg(folder.path().join("data"));
    let mut process = command.stderr(Stdio::null()).spawn().expect("the binary starts");
    assert_eq!(answer_or_end(&mut process, port), None, "it ended");
    let has_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
    let by_ipv6 = Connection::open((Ipv6Addr::LOCALHOST, port).into());
    let answer = by_ipv6.and_then(|mut link| link.api_versions());
    process.kill().expect("our own child");
    process.wait().expect("our own child");
    assert_eq!(answer.is_ok(), has_ipv6, "{answer:?}");
}

#[test]
fn more_shards_than_cores_is_refused() {
    let folder = broker::fresh_folder("shards");
    let shards = (cores() + 1).to_string();
    let failed = refused(folder.path(), &["--shards", &shards]);
    assert_one_line(&failed, &["shards", &shards]);
}

#[test]
fn a_forbidden_io_uring_is_explained_if_a_setting_needs_it() {
    let folder = broker::fresh_folder("seccomp");
    let confinement = Confinement { forbid_io_uring: true, ..Confinement::default() };
    let refused = |settings: &[&str]| {
        let mut arguments = arguments(folder.path());
        arguments.extend(settings.iter().map(|setting| format!("--set={setting}")));
        serve_until_exit(broker::binary(), &arguments, &confinement)
    };
    let forced = refused(&["millrace.io.backend=io_uring"]);
    assert_one_line(&forced, &["io_uring is forbidden", "seccomp"]);
    let glommio = "millrace.executor=glommio";
    assert_one_line(&refused(&[glommio]), &["glommio needs io_uring", "seccomp"]);
    let both = refused(&[glommio, "millrace.io.backend=epoll"]);
    assert_one_line(&both, &["glommio needs io_uring", "millrace.io.backend is epoll"]);
}

#[test]
fn a_small_descriptor_limit_is_explained() {
    let folder = broker::fresh_folder("nofile");
    let confinement = Confinement { descriptors: Some(24), ..Confinement::default() };
    let failed = serve_until_exit(broker::binary(), &arguments(folder.path()), &confinement);
    assert_one_line(&failed, &["nofile"]);
}

/// A folder that any user may enter, with a copy of the binary in it.
fn public_folder() -> (TempDir, PathBuf) {
    let folder = tempfile::Builder::new().prefix("millrace-proof-").tempdir_in("/var/tmp");
    let folder = folder.expect("/var/tmp is writable");
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).expect("our own folder");
    let program = folder.path().join("millrace");
    broker::copy_binary(&program);
    (folder, program)
}

/// Waits until the broker on `port` answers, or has ended: then how.
fn answer_or_end(process: &mut Child, port: u16) -> Option<ExitStatus> {
    let address = ([127, 0, 0, 1], port).into();
    loop {
        if let Some(status) = process.try_wait().expect("our own child") {
            return Some(status);
        }
        if Connection::open(address).and_then(|mut link| link.api_versions()).is_ok() {
            return None;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Starts `shards` for a user without rights who may lock so much memory; how that failed, if it
/// did.
fn start_with_locked_memory(bytes: u64, shards: usize, backend: &str) -> Option<FailedStart> {
    let (folder, program) = public_folder();
    let data = folder.path().join("home");
    fs::create_dir(&data).expect("our own folder");
    chown(&data, Some(NOBODY), Some(NOBODY)).expect("root may");
    let port = free_port();
    let mut command = broker::millrace(&program);
    command.arg("serve").arg("--data-dir").arg(data.join("data"));
    command.args(["--listen", &format!("127.0.0.1:{port}"), "--shards", &shards.to_string()]);
    command.args(["--set", &format!("{}={}", SHARE_CPUS.0, SHARE_CPUS.1)]);
    command.args(["--set", &format!("millrace.io.backend={backend}")]);
    let confinement =
        Confinement { memlock_bytes: Some(bytes), user: Some(NOBODY), ..Default::default() };
    confinement.apply(&mut command);
    let log = folder.path().join("log");
    let file = fs::File::create(&log).expect("our own folder");
    let mut process = command.stderr(file).spawn().expect("the copy is executable by all");
    let status = answer_or_end(&mut process, port);
    if status.is_none() {
        process.kill().expect("our own child");
        process.wait().expect("our own child");
    }
    status.map(|status| FailedStart {
        code: status.code(),
        stderr: fs::read_to_string(log).expect("made above"),
    })
}

#[test]
fn a_small_memlock_limit_is_explained_or_enough() {
    if may_mount()
        && broker::may_use_io_uring()
        && let Some(failed) = start_with_locked_memory(16 << 10, 1, "io_uring")
    {
        assert_one_line(&failed, &["memlock", "--shards"]);
    }
}

/// The limit is enough for the rings of some shards only.
#[test]
fn shards_beyond_the_memlock_limit_fall_back_to_epoll() {
    if may_mount() && std::env::var_os("MILLRACE_TEST_EXECUTOR").is_none() {
        let failed = start_with_locked_memory(256 << 10, 6, "auto");
        assert!(failed.is_none(), "{failed:?}");
    }
}

/// The limit that services and containers have by default was too little for more than 20 shards,
/// and as many as there are CPUs is the default.
#[test]
fn many_shards_start_within_the_usual_memlock_limit() {
    if may_mount() && broker::may_use_io_uring() {
        // With glommio, the manual asks for 512 KiB of locked memory per shard.
        let is_glommio = std::env::var("MILLRACE_TEST_EXECUTOR").is_ok_and(|it| it == "glommio");
        let shards = if is_glommio { 16 } else { 32 };
        let failed = start_with_locked_memory(8 << 20, shards, "io_uring");
        assert!(failed.is_none(), "{failed:?}");
    }
}

/// A pipe whose reader is gone, as when a log collector restarts, and a full disk.
fn unread_outputs() -> [Stdio; 2] {
    let (reader, writer) = io::pipe().expect("descriptors are left");
    drop(reader);
    let full = File::options().write(true).open("/dev/full").expect("on every Linux");
    [writer.into(), full.into()]
}

/// The first line that could not be written ended the process by an abort.
#[test]
fn nobody_needs_to_read_what_a_start_and_a_stop_say() {
    for output in unread_outputs() {
        let folder = broker::fresh_folder("unread");
        let port = free_port();
        let mut command = broker::millrace(broker::binary());
        command.args(["serve", "--listen", &format!("127.0.0.1:{port}"), "--data-dir"]);
        command.arg(folder.path().join("data")).stdout(Stdio::null()).stderr(output);
        let mut process = command.spawn().expect("the binary starts");
        assert_eq!(answer_or_end(&mut process, port), None, "it ended");
        assert!(kernel::signal(process.id(), Signal::Terminate), "our own child");
        let status = process.wait().expect("our own child");
        assert!(status.success(), "{status}");
    }
    for output in unread_outputs() {
        let mut command = broker::millrace(broker::binary());
        let status = command.args(["serve", "--nope"]).stderr(output).status();
        assert_eq!(status.expect("the binary starts").code(), Some(1));
    }
}

#[test]
fn a_directory_of_another_owner_is_explained() {
    if !may_mount() {
        return;
    }
    let (folder, program) = public_folder();
    let data = folder.path().join("data");
    fs::create_dir(&data).expect("our own folder");
    let confinement = Confinement { user: Some(NOBODY), ..Confinement::default() };
    let failed = serve_until_exit(&program, &arguments(folder.path()), &confinement);
    assert_one_line(&failed, &[&data.to_string_lossy()]);
}

#[test]
fn a_read_only_directory_is_explained() {
    if !may_mount() {
        return;
    }
    let mount = Mount::tmpfs("ro,size=1m");
    let failed = refused(mount.path(), &[]);
    assert_one_line(&failed, &[&mount.path().to_string_lossy(), "read-only"]);
}

#[test]
fn a_full_directory_is_explained() {
    if !may_mount() {
        return;
    }
    let mount = Mount::tmpfs("size=64k");
    fs::write(mount.path().join("filler"), vec![1; 60 << 10]).expect("it fits");
    let failed = refused(mount.path(), &[]);
    assert_one_line(&failed, &[&mount.path().to_string_lossy(), "free"]);
}

/// What the README promises of an empty data directory. What others take of the CPUs does not
/// count: the broker is not slow while it waits for one. A busy disk slows down some starts, a slow
/// start is slow each time.
#[test]
#[ignore = "long: checks only the speed of a startup"]
fn one_start_of_ten_answers_within_a_tenth_of_a_second() {
    let mut took = Vec::new();
    while took
        .iter()
        .all(|(took, waited): &(Duration, _)| took.saturating_sub(*waited) >= START_BOUND)
    {
        assert!(took.len() < 10, "first answers, and the wait for a CPU: {took:?}");
        let broker = Broker::start(Options::default());
        let waited_us = kernel::cpu_wait_us(broker.pid()).expect("it runs");
        took.push((broker.first_answer(), Duration::from_micros(waited_us)));
    }
    println!("first answers, and the wait for a CPU: {took:?}");
}

#[test]
fn the_start_says_what_runs() {
    let broker = Broker::start(Options::default().with_shards(1));
    let log = log_of_start(&broker);
    let first = log.lines().next().unwrap_or_default();
    for word in [&broker.bootstrap(), broker.data_dir().to_string_lossy().as_ref(), "shard"] {
        assert!(first.contains(word), "no '{word}' in the line of the start: {log}");
    }
}

/// What the broker said when it was ready, which may be after its first answer: it is for people.
fn log_of_start(broker: &Broker) -> String {
    let log = (0..500).map(|_| broker.log()).find(|log| {
        std::thread::sleep(Duration::from_millis(10));
        log.ends_with('\n')
    });
    // With `MILLRACE_TEST_DENY_IO_URING`, that warning comes first.
    let log = log.unwrap_or_default();
    log.split_inclusive('\n').filter(|line| !line.contains("falling back to epoll")).collect()
}

/// Who runs a broker sees at its start what an acknowledgement is worth, and how its disk is
/// written.
#[test]
fn the_start_says_what_an_acknowledgement_means_and_how_the_disk_is_written() {
    let relaxed = ("log.flush.interval.messages", "10");
    let cases = [
        (Options::default(), "acknowledged means flushed"),
        (
            Options::default().with(relaxed.0, relaxed.1),
            "relaxed: flushed every 10 messages (log.flush.interval.messages)",
        ),
    ];
    for (options, durability) in cases {
        let broker = Broker::start(options.with_shards(1));
        let log = log_of_start(&broker);
        let first = log.lines().next().unwrap_or_default();
        assert!(first.ends_with(durability), "no '{durability}' in: {log}");
        let data = broker.data_dir().display();
        let written = ["direct pre-written", "direct", "buffered"];
        let known = written.map(|nature| format!("data in {data} ({nature})"));
        assert!(known.iter().any(|told| first.contains(told)), "none of {known:?} in: {log}");
    }
}

/// btrfs keeps a checksum of what it is given, and an overlay may lie on one: a block that was
/// still being filled when it was written directly could not be read after a kill.
#[test]
fn what_keeps_checksums_is_written_by_way_of_the_page_cache() {
    if !may_mount() {
        return;
    }
    let disk = Mount::ext4(160, 400);
    for mount in [Some(Mount::overlay(disk.path())), Mount::btrfs(200)].into_iter().flatten() {
        let data_dir = Some(mount.path().join("data"));
        let mut broker = Broker::start(Options { data_dir, ..Options::default() });
        let log = log_of_start(&broker);
        assert!(log.contains(" (buffered)"), "{log}");
        let mut link = Connection::open(broker.address()).expect("it answers");
        link.create_topic("kept", 1).expect("made");
        link.produce("kept", 0, b"value").expect("acknowledged");
        broker.kill();
        broker.restart();
        let mut link = Connection::open(broker.address()).expect("it answers");
        assert_eq!(link.end_offset("kept", 0).expect("an offset"), 1);
    }
}

#[test]
fn sigterm_and_sigint_stop_at_once_and_keep_every_record() {
    let mut broker = Broker::start(Options::default());
    let mut link = Connection::open(broker.address()).expect("it answers");
    link.create_topic("kept", 3).expect("made");
    for (round, signal) in [Signal::Terminate, Signal::Interrupt].into_iter().enumerate() {
        let mut link = Connection::open(broker.address()).expect("it answers");
        for partition in 0..3 {
            link.produce("kept", partition, b"value").expect("acknowledged");
        }
        // An open connection and a fetch that waits must not hold up the end.
        let mut waiting = Connection::open(broker.address()).expect("it answers");
        waiting.send(ApiKey::Fetch, 4, &waiting_fetch("kept")).expect("sent");
        let (status, took) = broker.stop(signal);
        println!("{signal:?}: {status} after {took:?}");
        assert!(status.success(), "{signal:?}: {status}\n{}", broker.log());
        assert!(took < speed::limit(STOP_BOUND), "{signal:?} took {took:?}");
        broker.restart();
        println!("first answer after it: {:?}", broker.first_answer());
        let mut link = Connection::open(broker.address()).expect("it answers");
        let kept = i64::try_from(round + 1).expect("two rounds");
        for partition in 0..3 {
            assert_eq!(link.end_offset("kept", partition).expect("an offset"), kept);
        }
    }
}

/// Holds the start of a broker on `data_dir` where it reads the directory's identity, for as long
/// as what is returned lives.
fn hold_start(data_dir: &Path, process: &mut Child) -> File {
    let pipe = data_dir.join("millrace.meta");
    loop {
        // Opens once there is a reader.
        match File::options().write(true).custom_flags(libc::O_NONBLOCK).open(&pipe) {
            Ok(writer) => return writer,
            Err(error) => assert_eq!(error.raw_os_error(), Some(libc::ENXIO), "{error}"),
        }
        assert_eq!(process.try_wait().expect("our own child"), None, "it ended");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Both signals waited for the end of the start, which reads through large logs for minutes.
#[test]
fn a_start_ends_with_the_signal() {
    for (signal, number) in [(Signal::Terminate, libc::SIGTERM), (Signal::Interrupt, libc::SIGINT)]
    {
        let folder = broker::fresh_folder("starting");
        let data_dir = folder.path().join("data");
        fs::create_dir(&data_dir).expect("our own folder");
        let made = Command::new("mkfifo").arg(data_dir.join("millrace.meta")).status();
        assert!(made.expect("it is installed").success());
        let mut command = broker::millrace(broker::binary());
        command.arg("serve").args(arguments(folder.path()));
        let mut process = command.stderr(Stdio::null()).spawn().expect("the binary starts");
        let _held = hold_start(&data_dir, &mut process);
        assert!(kernel::signal(process.id(), signal), "our own child");
        let ended = kernel::wait_within(speed::limit(STOP_BOUND), &mut process);
        let status = ended.expect("our own child").expect("the signal ends the startup");
        assert_eq!(status.signal(), Some(number), "{signal:?}: {status}");
    }
}

/// A Fetch (version 4) that waits an hour for a record beyond the end of partition 0.
fn waiting_fetch(topic: &str) -> Vec<u8> {
    let mut body = millrace_tests::wire::Writer::default();
    body.i32(-1).i32(3_600_000).i32(1).i32(1 << 20).u8(0);
    body.i32(1).string(topic).i32(1).i32(0).i64(1).i32(1 << 20);
    body.bytes
}

#[test]
fn settings_are_explained_with_their_origin() {
    let mut command = broker::millrace(broker::binary());
    command.args(["config", "explain", "--set", "num.partitions=7"]);
    let output = command.env("MILLRACE_LOG_RETENTION_MS", "1234").output().expect("it runs");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let line = |name: &str| {
        let line = text.lines().find(|line| line.starts_with(name));
        line.unwrap_or_else(|| panic!("no {name} in:\n{text}")).to_owned()
    };
    assert!(line("num.partitions").contains('7'));
    assert!(line("log.retention.ms").contains("1234"));
    assert!(line("log.retention.ms").contains("MILLRACE_LOG_RETENTION_MS"));
}
