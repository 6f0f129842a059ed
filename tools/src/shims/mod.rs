//! Kafka's tools under their own names: `millrace kafka-topics --list`, and scripts named as those
//! of Kafka that call it so.
//!
//! Owns what the flags of those tools mean to our commands, and nothing that commands do.
//! Invariant: no flag is passed over in silence; one that we cannot obey is an error that says what
//! to do instead.

mod acls;
mod administration;
mod clients;
mod install;
mod server;
mod tool;
mod transactions;
mod translate;

use std::ffi::OsString;

pub(crate) use install::Shims;
use tool::{Effect, Flag, Takes, Tool, Words};

use crate::{
    failure::{Failure, Outcome},
    output::Output,
};

/// The release whose flags and output these are; scripts ask for it.
const KAFKA_VERSION: &str = "4.2.0";

/// All tools.
fn tools() -> impl Iterator<Item = &'static Tool> {
    [acls::TOOLS, administration::TOOLS, clients::TOOLS, server::TOOLS, transactions::TOOLS]
        .into_iter()
        .flatten()
}

/// The tool that a command line names.
fn tool_of(arguments: &[OsString]) -> Option<&'static Tool> {
    let name = arguments.get(1)?.to_str()?;
    let name = name.strip_suffix(".sh").unwrap_or(name);
    tools().find(|tool| tool.name == name)
}

/// Whether a command line runs one of Kafka's tools.
pub(crate) fn is_script(arguments: &[OsString]) -> bool {
    tool_of(arguments).is_some()
}

/// Whether a command line runs one of Kafka's tools that retries its first connection.
pub(crate) fn waits_for_startup(arguments: &[OsString]) -> bool {
    tool_of(arguments).is_some_and(|tool| tool.waits)
}

/// The command line for our own commands to read: `arguments` as they are or, where the first of
/// them is the name of a tool of Kafka's, what they mean. `None` where they asked about the tool,
/// which is answered then.
pub(crate) fn translated(arguments: Vec<OsString>) -> Outcome<Option<Vec<OsString>>> {
    let Some(tool) = tool_of(&arguments) else { return Ok(Some(arguments)) };
    let failure = |text: String| Failure::line(format!("{}: {text}", tool.name));
    let mut typed = Vec::new();
    for argument in arguments.into_iter().skip(2) {
        let text = argument.into_string();
        typed.push(
            text.map_err(|it| failure(format!("argument {} is not valid UTF-8", it.display())))?,
        );
    }
    let asks = |flag: &str| {
        typed.iter().any(|it| it.starts_with('-') && it.trim_start_matches('-') == flag)
    };
    if asks("help") || asks("version") {
        let answer = if asks("help") { help(tool) } else { version() };
        let mut output = Output::new();
        output.line(&answer)?;
        output.flush()?;
        return Ok(None);
    }
    let ours = translate::translate(tool, &typed).map_err(failure)?;
    let program = OsString::from("millrace");
    Ok(Some([program].into_iter().chain(ours.into_iter().map(OsString::from)).collect()))
}

/// The command line of ours for one that runs `kafka-server-start`, or `None` for any other.
pub(crate) fn server_start(arguments: &[String]) -> Option<Vec<String>> {
    let [program, name, typed @ ..] = arguments else { return None };
    if name.strip_suffix(".sh").unwrap_or(name) != server::SERVER_START.name {
        return None;
    }
    let ours = translate::translate(&server::SERVER_START, typed).ok()?;
    Some([program.clone()].into_iter().chain(ours).collect())
}

fn version() -> String {
    format!("{KAFKA_VERSION} (Millrace {})", env!("CARGO_PKG_VERSION"))
}

fn help(tool: &Tool) -> String {
    let command = tool.command.join(" ");
    let mut lines = vec![format!(
        "{} runs `millrace {command}`; see its --help for details. Accepted arguments:",
        tool.name
    )];
    match tool.words {
        Words::Actions(words) => lines.extend(words.iter().map(|word| shown("", word))),
        Words::Value(name) => lines.push(format!("  {}", name.to_uppercase())),
        Words::None => {}
    }
    lines.extend(tool.flags().map(|flag| shown("--", flag)));
    lines.join("\n")
}

fn shown(dashes: &str, flag: &Flag) -> String {
    let value = match flag.takes {
        Takes::Nothing => "",
        Takes::Value => " VALUE",
        Takes::Perhaps => " [VALUE]",
        Takes::Several => " VALUE...",
    };
    let instead = match flag.effect {
        Effect::Refused(instead) => format!(" (not supported: {instead})"),
        Effect::Ignored(reason) => format!(" (ignored: {reason})"),
        _ => String::new(),
    };
    format!("  {dashes}{}{value}{instead}", flag.name)
}

#[cfg(test)]
mod tests;
