//! Our own tools, as an operator runs them: to their end, with what they print and say.

use std::{
    io::Write,
    process::{Command, Output, Stdio},
};

use crate::broker::{Broker, binary, millrace};

/// What ends a consumer whose records do not come.
pub const CONSUME_TIMEOUT: [&str; 2] = ["--timeout-ms", "120000"];

/// Runs `millrace` with these arguments and this standard input, to its end.
#[must_use]
pub fn run(arguments: &[&str], input: &str) -> Output {
    let mut command = millrace(binary());
    command.args(arguments);
    finish(command, input)
}

/// Runs any command with this standard input, to its end.
#[must_use]
pub fn finish(mut command: Command, input: &str) -> Output {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.spawn().expect("the program starts");
    let mut stdin = process.stdin.take().expect("piped above");
    // Who fails at once reads nothing.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    process.wait_with_output().expect("our own child")
}

/// What a command printed that did as it was told without a word about it.
pub fn done(broker: &Broker, arguments: &[&str], input: &str) -> String {
    let (printed, complaints) = done_saying(broker, arguments, input);
    assert!(complaints.is_empty(), "{arguments:?}: {complaints}");
    printed
}

/// What a command printed that did as it was told, and what it said about it.
pub fn done_saying(broker: &Broker, arguments: &[&str], input: &str) -> (String, String) {
    let bootstrap = broker.bootstrap();
    let arguments = [arguments, &["--bootstrap-server", &bootstrap]].concat();
    let output = run(&arguments, input);
    let said = without_volume(str::from_utf8(&output.stderr).expect("text"));
    assert!(output.status.success(), "{arguments:?}: {said}");
    (String::from_utf8(output.stdout).expect("text"), said)
}

/// The one line that a command failed with, which printed nothing.
pub fn failed(arguments: &[&str], input: &str) -> String {
    let output = run(arguments, input);
    let complaint = without_volume(&String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(1), "{arguments:?}: {complaint}");
    assert!(output.stdout.is_empty(), "{arguments:?} printed something");
    assert_eq!(complaint.lines().count(), 1, "one line: {complaint}");
    assert!(complaint.starts_with("millrace: "), "{complaint}");
    complaint
}

/// Standard error without the line in which every benchmark states its volume.
#[must_use]
pub fn without_volume(said: &str) -> String {
    said.split_inclusive('\n').filter(|it| !it.starts_with("millrace: will write to ")).collect()
}
