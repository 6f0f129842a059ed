//! Connection profiles. Each test has its own home directory.
//!
//! What goes to `localhost:9092` in spite of a profile is checked in a network namespace, by
//! `documented_commands/tools.sh`.

use std::{
    fs::{self, Permissions},
    io::ErrorKind,
    net::TcpListener,
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
    process::Command,
    thread,
};

use millrace_tests::{
    broker::{Broker, Options, binary, fresh_folder, millrace},
    command::{done, finish},
    logins::Listeners,
};
use tempfile::TempDir;

struct Home(TempDir);

impl Home {
    fn new() -> Self {
        Self(fresh_folder("home"))
    }

    fn file(&self) -> PathBuf {
        self.0.path().join(".config/millrace/profiles.toml")
    }

    fn enter(&self, mut command: Command) -> Command {
        command.env("HOME", self.0.path()).env_remove("XDG_CONFIG_HOME").current_dir(self.0.path());
        command
    }

    /// As in a shell, a line may start with the variable.
    fn command(&self, line: &str) -> Command {
        let (mut command, mut words) = (self.enter(millrace(binary())), line.split(' ').peekable());
        let variable = words.next_if(|word| word.starts_with("MILLRACE_"));
        command.envs(variable.and_then(|it| it.split_once('='))).args(words);
        command
    }

    fn done(&self, line: &str) -> String {
        expect(self.command(line), 0)
    }

    fn refuses(&self, line: &str, reason: &str) {
        let said = expect(self.command(line), 1);
        assert!(said.contains(reason) && said.lines().count() == 1, "{line}: {said}");
    }
}

/// All that a command prints, which must not hold the password. Its input is one line.
fn expect(command: Command, code: i32) -> String {
    let (line, output) = (format!("{command:?}"), finish(command, "record\n"));
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
    assert_eq!(output.status.code(), Some(code), "{line}: {text}");
    assert!(!text.contains("hunter2"), "{line}: {text}");
    text
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).expect("it exists").permissions().mode() & 0o777
}

#[test]
fn flags_win_over_the_variable_and_that_over_the_current_profile() {
    let home = Home::new();
    let [_a, b] = ["a", "b"].map(|name| {
        let broker = Broker::start(Options::default().with_shards(1));
        home.done(&format!("profiles create {name} -b {}", broker.bootstrap()));
        home.done(&format!("topics create of-{name} --profile {name}"));
        broker
    });
    let b = b.bootstrap();
    home.refuses("profiles show", "no profile is current");
    home.done("profiles use a");
    fs::write(home.0.path().join("b"), format!("bootstrap.servers={b}")).expect("our own folder");
    for (line, topic) in [
        ("topics list".to_owned(), "of-a\n"),
        ("MILLRACE_PROFILE= topics list".to_owned(), "of-a\n"),
        ("MILLRACE_PROFILE=b topics list".to_owned(), "of-b\n"),
        ("MILLRACE_PROFILE=b topics list --profile a".to_owned(), "of-a\n"),
        (format!("MILLRACE_PROFILE=gone topics list -b {b}"), "of-b\n"),
        (format!("topics list --profile a -b {b}"), "of-b\n"),
        ("topics list --command-config b".to_owned(), "of-b\n"),
    ] {
        assert_eq!(home.done(&line), topic, "{line}");
    }
    home.done("produce of-a");
    assert_eq!(home.done("consume of-a --from-beginning -e"), "record\n");
    home.done(&format!("produce of-b --producer-property bootstrap.servers={b}"));
    assert_eq!(home.done("offsets get of-b --profile b"), "of-b:0:1\n");

    home.refuses("MILLRACE_PROFILE=c topics list", "MILLRACE_PROFILE: profile 'c' does not exist");
    home.refuses("profiles use c", "the profiles are a, b");
    home.refuses("profiles create a -b h:1", "pass --replace");
    home.done(&format!("profiles create a -b {b} --replace"));
    assert_eq!(home.done("topics list"), "of-b\n");
    assert!(home.done("profiles delete a").contains("No profile is current"));
    let left = r#""name":"b","current":false,"security_protocol":"PLAINTEXT""#;
    let left = format!(r#"[{{{left},"bootstrap_servers":"{b}"}}]"#);
    assert_eq!(home.done("profiles list --json").trim(), left);
    assert!(!home.done("MILLRACE_PROFILE=b config explain").contains("MILLRACE_PROFILE"));
}

#[test]
fn credentials_are_not_printed_and_go_to_no_other_address() {
    let (home, listeners) = (Home::new(), Listeners::default());
    let broker = listeners.start(&[]);
    let login = listeners.login("SASL_SSL", "PLAIN");
    let file = listeners.properties(&login);
    fs::copy(&login.ca, home.0.path().join("ca.pem")).expect("our own folder");
    let relative = "--set ssl.truststore.location=ca.pem";
    home.done(&format!("profiles create prod --command-config {file} {relative}"));
    fs::remove_file(file).expect("our own file");
    home.done("profiles use prod");
    let mut elsewhere = home.command("topics list");
    elsewhere.current_dir("/");
    assert_eq!(expect(elsewhere, 0), "logins\n");
    home.done(&format!("produce logins --profile prod -b SASL_SSL://{}", login.address));
    assert_eq!(done(&broker, &["offsets", "get", "logins"], ""), "logins:0:1\n");
    assert!(home.done("cluster health").contains("is healthy"));
    assert!(home.done("profiles show").contains("sasl.jaas.config=[hidden]\n"));
    assert!(home.done("profiles show prod --json").contains("[hidden]"));
    assert!(home.done("profiles list").contains("SASL_SSL"));

    // A plaintext listener would fail a client that had kept the profile's TLS settings.
    assert_eq!(home.done(&format!("topics list -b {}", broker.bootstrap())), "logins\n");
    let stranger = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let other = stranger.local_addr().expect("it is bound");
    fs::write(home.0.path().join("other"), format!("bootstrap.servers={other}")).expect("ours");
    for line in [
        format!("topics list -b {other}"),
        format!("cluster health -b {},{other}", login.address),
        format!("cluster quorum --bootstrap-controller {other}"),
        format!("consume logins --consumer-property bootstrap.servers={other}"),
        "produce logins --command-config other".to_owned(),
    ] {
        home.refuses(&format!("{line} --profile prod"), &format!("not for {other}"));
    }
    stranger.set_nonblocking(true).expect("a socket");
    assert_eq!(stranger.accept().expect_err("no connection").kind(), ErrorKind::WouldBlock);

    // A login on the command line gets nothing of the profile's.
    let as_alice = "--producer-property sasl.username=alice --producer-property sasl.password=no";
    home.refuses(&format!("produce logins --profile prod {as_alice}"), "uthentication");
}

#[test]
fn the_file_is_private_and_loses_nothing_to_parallel_or_failed_changes() {
    let home = Home::new();
    thread::scope(|scope| {
        for number in 0..8 {
            let home = &home;
            scope.spawn(move || home.done(&format!("profiles create p{number} -b h:1")));
        }
    });
    assert_eq!(home.done("profiles list").lines().count(), 1 + 8);
    let (file, before) = (home.file(), fs::read(home.file()).expect("written"));
    let folder = file.parent().expect("a folder");
    assert_eq!((mode(&file), mode(folder)), (0o600, 0o700));

    for (arguments, reason) in [
        ("../x -b h:1", "not a profile name"),
        ("x", "needs an address"),
        ("x -b h", "expected HOST:PORT, such as h:9092"),
        ("x -b localhost:abc", "such as localhost:9092"),
        ("x -b [::1]", "such as [::1]:9092"),
        ("x -b h:1 --set group.id=g", "not a connection setting"),
        ("x -b h:1 --set sasl.password=hunter2", "no effect without security.protocol"),
        ("x -b h:1 --set sasl.password:hunter2", "expected name=value"),
        ("x -b h:1 --set security.protocol=SSL --set ssl.ca.location=gone.pem", "gone.pem"),
    ] {
        home.refuses(&format!("profiles create {arguments}"), reason);
    }
    // A limit on the size of files stands in for a full disk.
    let mut full = home.enter(millrace(Path::new("sh")));
    full.args(["-c", "trap '' XFSZ; ulimit -f 0; exec \"$0\" profiles delete p0"]).arg(binary());
    assert!(expect(full, 1).contains("cannot use the profile file"));
    assert_eq!(fs::read(&file).expect("still there"), before);
    assert_eq!(fs::read_dir(folder).expect("a folder").count(), 1);

    let moved = home.0.path().join("dotfile");
    fs::rename(&file, &moved).and_then(|()| symlink(&moved, &file)).expect("our own folder");
    home.done("profiles use p1");
    assert!(file.is_symlink() && fs::read_to_string(&moved).expect("text").contains("current"));
    fs::set_permissions(&file, Permissions::from_mode(0o640)).expect("our own file");
    home.refuses("topics list --profile p1", "chmod 600");
}

#[test]
fn an_edited_file_is_read_or_refused_but_never_overwritten() {
    let home = Home::new();
    home.done("profiles create a -b h:1");
    let text = "# Für alle\r\ncurrent = 'b'\r\n[profiles.b]\r\nbootstrap.servers = 'h:2'\r\n";
    let utf16 = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.as_bytes().to_vec(), utf16] {
        fs::write(home.file(), bytes).expect("our own file");
        assert_eq!(home.done("profiles show"), "# Profile b\nbootstrap.servers=h:2\n");
    }
    let broken = format!("{text}sasl.password = hunter2\n");
    fs::write(home.file(), &broken).expect("our own file");
    for line in ["profiles list", "profiles create c -b h:3", "topics list --profile b"] {
        home.refuses(line, "profiles.toml: line 5: ");
    }
    assert_eq!(fs::read_to_string(home.file()).expect("still there"), broken);
}

#[test]
fn kafkas_scripts_look_for_no_profile() {
    let home = Home::new();
    // The unknown setting ends each command before it connects.
    let line = |tool| format!("MILLRACE_PROFILE=gone {tool} --topic t --producer-property no=1");
    home.refuses(&line("produce"), "profile 'gone' does not exist");
    home.refuses(&line("kafka-console-producer.sh"), "no is not a setting");
}
