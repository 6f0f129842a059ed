//! Parses a command line in which a topic or a group may be a plain argument.
//!
//! The commands define `--topic` and `--group` only as flags. If a command line has a word that no
//! flag takes, it is parsed again with these flags as positional arguments. Both forms therefore
//! have the same checks.

use std::ffi::{OsStr, OsString};

use clap::{
    Arg, ArgAction, ArgMatches, Command,
    error::{ContextKind, ContextValue, ErrorKind},
    parser::ValueSource,
};

/// Adds to the help of each flag that a plain argument can replace.
pub(crate) fn with_help(root: Command) -> Command {
    map_commands(root, &|family, command| {
        let flags = replaceable(family, &command);
        command.mut_args(|arg| {
            let place = match flags.iter().position(|flag| arg.get_id() == *flag) {
                None => return arg,
                Some(0) => "first",
                Some(_) => "second",
            };
            let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
            arg.help(format!("{help} [or the {place} plain argument]"))
        })
    })
}

/// Whether the subcommand that `arguments` name has the argument `id`.
pub(crate) fn takes(root: &Command, arguments: &[OsString], id: &str) -> bool {
    has(subcommand(root, arguments), id)
}

/// Parses `arguments`, the first of which is the program.
pub(crate) fn parse(root: Command, arguments: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let error = match root.clone().try_get_matches_from(arguments) {
        Err(error) if error.kind() == ErrorKind::UnknownArgument => error,
        parsed => return parsed.and_then(|it| check_bench_values(&root, &it).map(|()| it)),
    };
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidArg) else {
        return Err(error);
    };
    let is_given = |flag: &str| {
        let typed = arguments.iter().filter_map(|it| it.to_str()?.strip_prefix("--"));
        typed.filter_map(|it| it.split('=').next()).any(|it| it == flag)
    };
    // The `Write` of `--operation Read Write` must not become the topic of an ACL.
    let is_acl = arguments.get(1).is_some_and(|it| it == "acls");
    if is_acl && arguments.get(3).is_none_or(|first| first != word.as_str()) {
        return Err(error);
    }
    if let Some(switch) = switch_with_value(&root, arguments) {
        let text = format!("--{switch} takes no value; write --topic for a topic of that name\n");
        return Err(clap::Error::raw(ErrorKind::UnknownArgument, text));
    }
    let root = map_commands(root, &|family, command| {
        let mut flags = replaceable(family, &command);
        // With --all-topics, a second word stays a topic, so that the conflict is reported.
        flags.retain(|flag| !(is_given(flag) || *flag == "group" && is_given("all-groups")));
        command.mut_args(|arg| match flags.iter().position(|flag| arg.get_id() == *flag) {
            Some(at) => positional(arg, at, !is_acl && at + 1 == flags.len()),
            None => arg,
        })
    });
    root.try_get_matches_from(arguments)
}

/// The benchmark would take an empty value for a missing one, and send another load to another
/// topic than a script with an unset variable meant.
fn check_bench_values(root: &Command, matches: &ArgMatches) -> Result<(), clap::Error> {
    let Some(("bench", family)) = matches.subcommand() else { return Ok(()) };
    let Some((action, given)) = family.subcommand() else { return Ok(()) };
    let is_empty = |arg: &&Arg| {
        let id = arg.get_id().as_str();
        let mut values = given.try_get_raw(id).ok().flatten().into_iter().flatten();
        values.any(OsStr::is_empty) && given.value_source(id) == Some(ValueSource::CommandLine)
    };
    let command = root.find_subcommand("bench").and_then(|it| it.find_subcommand(action));
    let Some(empty) = command.and_then(|it| it.get_arguments().find(is_empty)) else {
        return Ok(());
    };
    let name = empty.get_long().map_or_else(|| "an argument".to_owned(), |it| format!("--{it}"));
    let text = format!("{name} is empty, as from an unset variable; give it a value or omit it\n");
    Err(clap::Error::raw(ErrorKind::InvalidValue, text))
}

/// A flag without a value that `true` or `false` follows. That word is not meant as a topic.
fn switch_with_value<'a>(root: &'a Command, arguments: &[OsString]) -> Option<&'a str> {
    let switches = subcommand(root, arguments).get_arguments();
    let switches = switches.filter(|arg| !arg.get_action().takes_values());
    switches.filter_map(Arg::get_long).find(|name| {
        let is_misused = |pair: &[OsString]| {
            pair[0] == *format!("--{name}") && (pair[1] == "true" || pair[1] == "false")
        };
        arguments.windows(2).any(is_misused)
    })
}

fn positional(flag: Arg, at: usize, may_repeat: bool) -> Arg {
    let arg = flag.long(None).index(at + 1);
    if may_repeat { arg } else { arg.action(ArgAction::Set) }
}

/// The flags of `command` that plain arguments replace, in their order.
fn replaceable(family: &str, command: &Command) -> Vec<&'static str> {
    let flags: &[&str] = match family {
        _ if command.get_positionals().next().is_some() => &[],
        "bench" => &[],
        "groups" => &["group", "topic"],
        _ => &["topic"],
    };
    flags.iter().copied().filter(|flag| has(command, flag)).collect()
}

fn has(command: &Command, id: &str) -> bool {
    command.get_arguments().any(|arg| arg.get_id() == id)
}

fn subcommand<'a>(root: &'a Command, arguments: &[OsString]) -> &'a Command {
    let words = arguments.iter().skip(1).take(3);
    words.fold(root, |command, word| command.find_subcommand(word).unwrap_or(command))
}

/// Changes every subcommand. `change` also gets the name of its top-level command.
fn map_commands(root: Command, change: &dyn Fn(&str, Command) -> Command) -> Command {
    root.mut_subcommands(|top| {
        let family = top.get_name().to_owned();
        change(&family, top.mut_subcommands(|action| change(&family, action)))
    })
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches;

    use super::*;
    use crate::Millrace;

    fn parsed(line: &str) -> Result<String, String> {
        let words: Vec<_> = ["millrace"].into_iter().chain(line.split(' ')).collect();
        let words: Vec<OsString> = words.into_iter().map(Into::into).collect();
        let matches = parse(Millrace::definition(), &words).map_err(|it| it.to_string())?;
        Ok(format!("{:?}", Millrace::from_arg_matches(&matches).expect("its own matches")))
    }

    #[test]
    fn plain_arguments_mean_what_the_flags_mean() {
        for line in [
            "produce @t -b h:1",
            "consume -e --group g @t",
            "topics create --partitions 3 @t",
            "topics --list @t",
            "topics describe @a,b",
            "topics alter @t --partitions 4",
            "topics delete @a --if-exists @b",
            "topics delete-records @t:0 --before-offset -1",
            "topics elect-leaders @t --partition 0",
            "offsets get --time -2 @t",
            "configs describe @t",
            "configs alter @t --add-config a=1",
            "transactions abort @t --partition 0 --start-offset 1",
            "transactions describe-producers @t --partition 0",
            "transactions find-hanging @t",
            "cluster balance @a @b",
            "cluster log-dirs @t",
            "acls list @t",
            "acls add @t --allow-principal User:a --producer",
            "groups describe %a %b --members",
            "groups delete %g",
            "groups remove-members %g --all",
            "groups delete-offsets %g @a @b:1",
            "groups reset-offsets %g @t --to-earliest",
            "groups reset-offsets %g --topic t --to-earliest",
            "groups reset-offsets %g --all-topics --to-earliest",
            "groups reset-offsets --group g @t --to-earliest",
            "groups reset-offsets --all-groups @t --to-earliest",
        ] {
            let flags = parsed(&line.replace('@', "--topic ").replace('%', "--group "));
            assert!(flags.is_ok(), "{line}: {flags:?}");
            assert_eq!(parsed(&line.replace(['@', '%'], "")), flags, "{line}");
        }
    }

    #[test]
    fn a_word_that_could_mean_something_else_is_refused() {
        for (line, reason) in [
            ("topics create a b", "unexpected argument 'b'"),
            ("topics delete --topic a b", "unexpected argument 'b'"),
            ("topics create a --topic=b", "unexpected argument 'a'"),
            ("topics create a --partitons 3", "unexpected argument '--partitons'"),
            ("consume a --include b", "cannot be used with"),
            ("acls add --group g --operation Read Write", "unexpected argument 'Write'"),
            ("acls add t --operation Read Write", "unexpected argument 'Write'"),
            ("groups describe g --all-groups", "unexpected argument 'g'"),
            ("groups reset-offsets g --to-earliest", "required"),
            ("groups reset-offsets g t --all-topics --to-earliest", "cannot be used with"),
            ("topics delete t --if-exists false", "--if-exists takes no value"),
            ("cluster status t", "unexpected argument 't'"),
        ] {
            let error = parsed(line).expect_err(line);
            assert!(error.contains(reason), "{line}: {error}");
        }
    }

    #[test]
    fn every_bootstrap_flag_is_also_b() {
        let root = Millrace::definition();
        let tops = root.get_subcommands();
        for command in tops.flat_map(|top| top.get_subcommands().chain([top])) {
            for arg in command.get_arguments().filter(|it| it.get_id() == "bootstrap_server") {
                assert_eq!(arg.get_short(), Some('b'), "{command}");
            }
        }
    }
}
