//! Keeps passwords and other secrets out of results, which people share.

use std::{
    fs::File,
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use millrace_engine::text::{HIDDEN, hide_login, is_secret, shown_value};

use crate::{result::RunResult, scenario::Scenario};

/// The names without a dot that a target may set: the flags of `millrace serve` that take a value.
const SERVE_FLAGS: [&str; 9] = [
    "advertise",
    "config",
    "cpu-list",
    "data-dir",
    "listen",
    "listeners",
    "override",
    "set",
    "shards",
];

/// Writes a file of settings. If it is new, only this user can read it.
pub(crate) fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let mut file =
        File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())
}

/// `text` without the value of a secret `name=value` in it. A secret may hold any character, so
/// everything after its name is hidden.
pub fn hidden(text: &str) -> String {
    let is_in_name = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    let mut signs = text.match_indices('=').map(|(at, _)| at);
    let secret = signs.find(|at| {
        let name = text[..*at].trim_end().rsplit(|it| !is_in_name(it)).next().unwrap_or_default();
        // A flag such as --secret-file names a file.
        !name.starts_with("--") && is_secret(name)
    });
    secret.map_or_else(|| hide_login(text), |at| format!("{}={HIDDEN}", &text[..at]))
}

/// A target of `--targets` with each of its settings [`hidden`].
pub fn hidden_in_target(target: &str) -> String {
    target_parts(target).iter().map(|part| hidden(part)).collect::<Vec<_>>().join("+")
}

/// Splits a target at each `+`. After a secret, text that is no setting is the rest of that secret.
pub fn target_parts(target: &str) -> Vec<String> {
    let mut parts: Vec<String> = Vec::new();
    for piece in target.split('+') {
        match parts.last_mut() {
            Some(last) if starts_a_secret(last) && !is_setting(piece) => {
                last.push('+');
                last.push_str(piece);
            }
            _ => parts.push(piece.to_owned()),
        }
    }
    parts
}

fn starts_a_secret(part: &str) -> bool {
    part.split_once('=').is_some_and(|(name, value)| is_secret(name) || value.contains("://"))
}

fn is_setting(piece: &str) -> bool {
    let is_plain = |letter: char| matches!(letter, 'a'..='z' | '0'..='9' | '.' | '_' | '-');
    piece.split_once('=').is_some_and(|(name, _)| {
        SERVE_FLAGS.contains(&name)
            || matches!(name, "heap" | "version")
            || name.contains('.') && name.chars().all(is_plain)
    })
}

impl Scenario {
    fn setting_lists(&mut self) -> [&mut Vec<String>; 4] {
        [
            &mut self.topic_config,
            &mut self.producer_property,
            &mut self.consumer_property,
            &mut self.header,
        ]
    }

    /// Removes the settings whose values a result has hidden. Returns the names of those that no
    /// other entry gives a value.
    pub fn remove_hidden_settings(&mut self) -> Vec<String> {
        let suffix = format!("={HIDDEN}");
        let mut missing = Vec::new();
        for list in self.setting_lists() {
            let removed: Vec<String> = list.extract_if(.., |it| it.ends_with(&suffix)).collect();
            let is_given = |name: &&str| list.iter().any(|it| it.split('=').next() == Some(name));
            let names = removed.iter().filter_map(|it| it.split('=').next());
            missing.extend(names.filter(|name| !is_given(name)).map(str::to_owned));
        }
        missing
    }
}

impl RunResult {
    /// Replaces every secret with `[hidden]`: in the command line, the scenario, the targets, and
    /// the settings and error messages of clients and brokers.
    pub fn hide_secrets(&mut self) {
        let manifest = &mut self.manifest;
        if Scenario::parse("", &manifest.scenario_toml).is_ok_and(|it| it.has_own_records()) {
            hide_records_in(&mut manifest.command);
        }
        let values = hide_in_scenario(&mut manifest.scenario_toml);
        hide_tool_options(&mut manifest.command);
        for word in manifest.command.iter_mut().chain(&mut manifest.lineup.prometheus) {
            *word = hidden(word);
        }
        let names = manifest.lineup.targets.iter_mut();
        for name in names.chain(self.knees.iter_mut().map(|knee| &mut knee.name)) {
            *name = hidden_in_target(name);
        }
        for target in &mut self.targets {
            let point = target.point.as_mut().map(|point| &mut point.target);
            // A name that was hidden before the run may have a point's settings after it.
            let names = point.into_iter().chain([&mut target.name]);
            names.filter(|it| !it.contains(HIDDEN)).for_each(|it| *it = hidden_in_target(it));
            let settings =
                target.client.iter_mut().chain(&mut target.broker).chain(&mut target.topic);
            settings.for_each(|(name, value)| *value = shown_value(name, value));
        }
        // Another client library may quote a value that it refuses.
        let reasons = self.targets.iter_mut().flat_map(|it| &mut it.invalid_reason);
        let limits = self.knees.iter_mut().map(|knee| &mut knee.limit);
        for reason in reasons.chain(&mut self.invalid_reason).chain(limits).chain(&mut self.notices)
        {
            *reason = values.iter().fold(reason.clone(), |text, it| text.replace(it, HIDDEN));
        }
    }
}

/// Keeps only the program's name of `--ssh` and `--kubectl`. Any word after it may be a credential,
/// as in `sshpass -p WORD ssh`.
fn hide_tool_options(command: &mut [String]) {
    const FLAGS: [&str; 2] = ["--ssh", "--kubectl"];
    let mut follows_flag = false;
    for word in command {
        let is_joined = word.split_once('=').is_some_and(|it| FLAGS.contains(&it.0));
        let has_value = std::mem::replace(&mut follows_flag, FLAGS.contains(&&**word)) || is_joined;
        let program = word.trim_start().split_once(char::is_whitespace).filter(|_| has_value);
        if let Some(shown) = program.map(|(program, _)| format!("{program} {HIDDEN}")) {
            *word = shown;
        }
    }
}

/// A header of the user's own records, without its value.
fn hidden_header(header: &str) -> String {
    format!("{}={HIDDEN}", header.split('=').next().unwrap_or_default())
}

/// Hides the templates and the values of the headers in a command line.
fn hide_records_in(command: &mut [String]) {
    let hide = |flag: &str, value: &str| match flag {
        "--key-template" | "--value-template" => Some(HIDDEN.to_owned()),
        "--header" => Some(hidden_header(value)),
        _ => None,
    };
    let mut previous = String::new();
    for word in command {
        let joined =
            word.split_once('=').and_then(|it| Some(format!("{}={}", it.0, hide(it.0, it.1)?)));
        if let Some(shown) = hide(&previous, word).or(joined) {
            *word = shown;
        }
        previous.clone_from(word);
    }
}

/// Hides the secrets of a scenario's TOML, and returns their values.
pub(crate) fn hide_in_scenario(toml: &mut String) -> Vec<String> {
    let Ok(mut scenario) = Scenario::parse("", toml) else {
        *toml = toml.split('\n').map(hidden).collect::<Vec<_>>().join("\n");
        return Vec::new();
    };
    let mut values = Vec::new();
    for setting in scenario.setting_lists().into_iter().flatten() {
        let given = std::mem::replace(setting, hidden(setting));
        if given != *setting {
            values.extend(given.split_once('=').map(|(_, value)| value.to_owned()));
        }
    }
    if scenario.has_own_records() {
        scenario.header.iter_mut().for_each(|it| *it = hidden_header(it));
        for template in [&mut scenario.key_template, &mut scenario.value_template] {
            if !template.is_empty() {
                HIDDEN.clone_into(template);
            }
        }
    }
    if !values.is_empty() || scenario.has_own_records() {
        *toml = scenario.to_toml();
    }
    values.retain(|value| !value.is_empty());
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_of_ssh_and_kubectl_are_hidden() {
        let words = ["--kubectl", "kubectl --token=a", "--ssh=sshpass -p a ssh", "--faults", "a b"];
        let mut command = words.map(str::to_owned);
        hide_tool_options(&mut command);
        let expected =
            ["--kubectl", "kubectl [hidden]", "--ssh=sshpass [hidden]", "--faults", "a b"];
        assert_eq!(command, expected);
    }

    #[test]
    fn only_the_values_of_secrets_are_hidden() {
        for (text, shown) in [
            ("ssl.key.password=a=b c", "ssl.key.password=[hidden]"),
            ("--topic-config=a.secret = x", "--topic-config=a.secret =[hidden]"),
            ("sasl.jaas.config=Login user=\"a\";", "sasl.jaas.config=[hidden]"),
            ("--prometheus=http://me:p@ss@host/", "--prometheus=http://[hidden]@host/"),
            ("--secret-file=path", "--secret-file=path"),
            ("--vary=linger.ms=0,5", "--vary=linger.ms=0,5"),
        ] {
            assert_eq!(hidden(text), shown);
        }
        assert_eq!(hidden_in_target("kafka+a.password=x+b.c=1"), "kafka+a.password=[hidden]+b.c=1");
    }
}
