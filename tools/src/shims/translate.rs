//! From a command line of Kafka's to one of ours, by the rules of `joptsimple`, with which Kafka's
//! tools read theirs: one dash or two, `--flag value` or `--flag=value`, no abbreviations.

use std::iter::Peekable;

use super::tool::{Effect, Flag, Takes, Tool, Words};

/// What is left of a command line.
type Rest<'a> = Peekable<std::slice::Iter<'a, String>>;

/// Arguments of ours, as they come together.
#[derive(Default)]
struct Ours {
    /// What was chosen to be done, and by which flag or word.
    chosen: Option<(&'static str, &'static [&'static str])>,
    flags: Vec<String>,
}

/// The arguments of ours that mean what `arguments` mean to `tool`.
///
/// # Errors
/// What is wrong, and what to do instead, in one line that names the flag.
pub(crate) fn translate(tool: &Tool, arguments: &[String]) -> Result<Vec<String>, String> {
    let mut ours = Ours::default();
    let mut rest = arguments.iter().peekable();
    while let Some(argument) = rest.next() {
        let dashless = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-'));
        match dashless {
            Some(text) if !text.is_empty() => {
                let (name, attached) = match text.split_once('=') {
                    Some((name, value)) => (name, Some(value.to_owned())),
                    None => (text, None),
                };
                let flag = tool.flags().find(|flag| flag.name == name);
                let flag = flag.ok_or_else(|| {
                    format!("unknown option {argument}; see {} --help", tool.name)
                })?;
                for value in values(flag, attached, &mut rest)? {
                    ours.take(flag, argument, value)?;
                }
            }
            _ => ours.take_word(tool, argument)?,
        }
    }
    ours.finish(tool)
}

/// The values of a flag, `None` for one without; more than one where it takes several.
fn values(
    flag: &Flag,
    attached: Option<String>,
    rest: &mut Rest<'_>,
) -> Result<Vec<Option<String>>, String> {
    let is_value = |next: &&String| !next.starts_with('-');
    let mut found: Vec<Option<String>> = Vec::new();
    match (flag.takes, attached) {
        (Takes::Nothing, Some(_)) => return Err(format!("--{} takes no value", flag.name)),
        (Takes::Nothing, None) => found.push(None),
        (_, Some(value)) => found.push(Some(value)),
        // Also what starts with a dash, as in `--shift-by -2`.
        (Takes::Value, None) => found.extend(rest.next().map(|value| Some(value.clone()))),
        (Takes::Perhaps, None) => found.push(rest.next_if(is_value).cloned()),
        (Takes::Several, None) => {
            while let Some(value) = rest.next_if(is_value) {
                found.push(Some(value.clone()));
            }
        }
    }
    if found.is_empty() { Err(format!("--{} needs a value", flag.name)) } else { Ok(found) }
}

impl Ours {
    fn take(&mut self, flag: &Flag, typed: &str, value: Option<String>) -> Result<(), String> {
        match (&flag.effect, value) {
            (Effect::Chooses(command), _) => self.choose(flag.name, command)?,
            (Effect::Is(name), None) => self.flags.push(format!("--{name}")),
            (Effect::Is(name), Some(value)) => self.flags.push(format!("--{name}={value}")),
            (Effect::Sets(name, setting), value) => {
                self.flags.push(format!("--{name}={setting}={}", value.unwrap_or_default()));
            }
            (Effect::Holds, _) => {}
            (Effect::Ignored(reason), _) => {
                millrace_engine::notice!("millrace: ignoring --{}: {reason}", flag.name);
            }
            (Effect::Becomes(make), value) => {
                let made = make(&value.unwrap_or_default());
                self.flags.extend(made.map_err(|instead| format!("{typed}: {instead}"))?);
            }
            (Effect::Refused(instead), _) => {
                return Err(format!("{typed} is not supported: {instead}"));
            }
        }
        Ok(())
    }

    fn take_word(&mut self, tool: &Tool, word: &str) -> Result<(), String> {
        let known = match tool.words {
            Words::None => None,
            Words::Value(name) => {
                self.flags.push(format!("--{name}={word}"));
                return Ok(());
            }
            Words::Actions(words) => words.iter().find(|known| known.name == word),
        };
        let known =
            known.ok_or_else(|| format!("unknown argument `{word}`; see {} --help", tool.name))?;
        self.take(known, word, None)
    }

    fn choose(
        &mut self,
        name: &'static str,
        command: &'static [&'static str],
    ) -> Result<(), String> {
        if let Some((other, _)) = self.chosen.replace((name, command)) {
            return Err(format!("{other} and {name} cannot be combined; choose one action"));
        }
        Ok(())
    }

    fn finish(self, tool: &Tool) -> Result<Vec<String>, String> {
        let chosen = match self.chosen {
            Some((_, command)) => command,
            None => {
                let actions = tool.actions();
                if !actions.is_empty() {
                    return Err(format!("no action given; choose one of {}", actions.join(", ")));
                }
                &[]
            }
        };
        let command = tool.command.iter().chain(chosen).map(|word| (*word).to_owned());
        let mut arguments: Vec<String> = command.collect();
        let flags = (tool.review)(self.flags)?;
        let is_named = |flag: &str, name: &str| {
            flag.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('='))
        };
        for added in tool.adds {
            let name = added.split('=').next().unwrap_or(added);
            if !flags.iter().any(|flag| is_named(flag, name)) {
                arguments.push((*added).to_owned());
            }
        }
        arguments.extend(flags);
        Ok(arguments)
    }
}
