//! What a result must not hold, because people share it, and what its replay must not trust.

use millrace_base::text::{HIDDEN, shown_value, split_setting};
use millrace_client::config::{ConsumerConfig, ProducerConfig};

use crate::{
    result::RunResult,
    scenario::Scenario,
    secrets::{hidden, hidden_in_target},
};

impl Scenario {
    fn setting_lists(&mut self) -> [&mut Vec<String>; 5] {
        [
            &mut self.topic_config,
            &mut self.producer_property,
            &mut self.consumer_property,
            &mut self.reply_property,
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

    /// Removes addresses and the settings that only other clients know, which could redirect
    /// credentials, turn verification off or load code. Returns their names.
    pub fn remove_foreign_settings(&mut self) -> Vec<String> {
        let is_foreign = |setting: &mut String| {
            let (name, value) = split_setting(setting).unwrap_or_default();
            let is_known = ProducerConfig::new("").set_if_known(name, value).unwrap_or(false)
                || ConsumerConfig::new("").set_if_known(name, value).unwrap_or(false);
            !is_known || name == "bootstrap.servers"
        };
        let varied = self.remove_foreign_variations();
        let lists = [&mut self.producer_property, &mut self.consumer_property];
        let removed = lists.into_iter().flat_map(|list| list.extract_if(.., is_foreign));
        removed.filter_map(|it| Some(split_setting(&it)?.0.to_owned())).chain(varied).collect()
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
    fn a_stored_scenario_cannot_redirect_credentials() {
        let foreign = ["metadata.broker.list", "enable.ssl.certificate.verification"];
        let mut scenario = Scenario::parse("test", "name = 'a'").expect("valid");
        scenario.producer_property = vec![format!("{}=a:1", foreign[0]), "linger.ms=1".into()];
        scenario.consumer_property = vec![format!("{}=false", foreign[1])];
        assert_eq!(scenario.remove_foreign_settings(), foreign);
        assert_eq!(
            [scenario.producer_property, scenario.consumer_property].concat(),
            ["linger.ms=1"]
        );
    }

    #[test]
    fn the_options_of_ssh_and_kubectl_are_hidden() {
        let words = ["--kubectl", "kubectl --token=a", "--ssh=sshpass -p a ssh", "--faults", "a b"];
        let mut command = words.map(str::to_owned);
        hide_tool_options(&mut command);
        let expected =
            ["--kubectl", "kubectl [hidden]", "--ssh=sshpass [hidden]", "--faults", "a b"];
        assert_eq!(command, expected);
    }
}
