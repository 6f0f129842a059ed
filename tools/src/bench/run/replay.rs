//! `millrace bench replay`: repeats the loads of an earlier result.

use std::path::PathBuf;

use clap::Args;
use millrace_bench::{
    result::{Lineup, Manifest, RunResult},
    scenario::Scenario,
};
use millrace_engine::{
    notice,
    text::{HIDDEN, escape_controls},
};

use super::{DEFAULT_NAME, Purpose, Setup};
use crate::{
    bench::report::read,
    failure::{Failure, Outcome},
};

/// An earlier result.
#[derive(Debug, Args)]
pub(crate) struct Replay {
    /// result.json of a run, sweep or knee search, or its directory
    #[arg(value_name = "FILE")]
    result: PathBuf,
    #[command(flatten)]
    setup: Setup,
}

impl Replay {
    /// Measures as the manifest says, where flags say nothing else.
    pub(crate) fn run(mut self) -> Outcome {
        let RunResult { manifest, advice, targets: points, .. } = self.read()?;
        let Manifest { scenario_toml, lineup, goal, .. } = manifest;
        let (earlier, out) = (self.result.canonicalize().ok(), self.setup.out.canonicalize().ok());
        if out.is_some_and(|out| [Some(out.join("result.json")), Some(out)].contains(&earlier)) {
            return Err(Failure::line(
                "the replay would overwrite the stored result; choose a different --out directory",
            ));
        }
        let security = self.setup.read_command_config()?;
        let names_a_target = self.setup.names_a_target();
        let first = points.first().and_then(|it| it.point.as_ref());
        self.setup.has_default_name =
            !names_a_target && first.is_some_and(|it| it.target == DEFAULT_NAME);
        self.setup.lineup = self.setup.lineup.or(lineup);
        let Lineup { targets, prometheus, .. } = &self.setup.lineup;
        if let Some(word) = targets.iter().chain(prometheus).find(|it| it.contains(HIDDEN)) {
            return Err(Failure::line(format!(
                "{}: results do not store secrets; pass --targets or --prometheus again",
                escape_controls(word)
            )));
        }
        let mut scenario = Scenario::parse("the scenario in the manifest", &scenario_toml)?;
        // A result may come from anyone, so it decides neither which credentials are read nor
        // where they are sent.
        let is_secured = scenario.is_secured() || security.is_secured();
        let has_reply_login = self.setup.command_config.reply_path().is_some()
            || self.setup.overrides.is_given("reply_property");
        if is_secured || has_reply_login {
            scenario = scenario.with_security(&Default::default());
            for name in scenario.remove_foreign_settings() {
                notice!("millrace: a secured replay ignores {name:?}; pass it as a flag");
            }
            scenario = scenario.with_security(&security);
        }
        let notices = self.apply_flags(&mut scenario)?;
        if (is_secured || scenario.is_secured()) && !(security.is_secured() && names_a_target) {
            return Err(Failure::line(
                "a replay with TLS or SASL takes no credentials and no address from the result; \
                 pass --command-config and --bootstrap-server",
            ));
        }
        let missing = scenario.remove_hidden_settings().join(", ");
        if !missing.is_empty() {
            notice!(
                "millrace: results do not store secrets, so this run lacks {}; pass them as flags \
                 if it needs them",
                escape_controls(&missing)
            );
        }
        self.check_samples(&scenario)?;
        self.setup.is_replay = true;
        let purpose = advice.map(|it| Purpose::Explore(it.question)).or(goal.map(Purpose::Search));
        self.setup.measure(&scenario, purpose.unwrap_or(Purpose::Measure), notices)
    }

    /// Returns the notices. The cluster of the replies and its credentials come only from flags.
    fn apply_flags(&self, scenario: &mut Scenario) -> Outcome<Vec<String>> {
        let had_reply_cluster = !std::mem::take(&mut scenario.reply_bootstrap_server).is_empty();
        scenario.reply_property.clear();
        let applied = self.setup.overrides.apply_to(scenario);
        let notices = applied.map_err(|error| Failure::line(error.to_string()))?;
        self.setup.read_reply_config(scenario)?;
        if had_reply_cluster && !scenario.has_reply_cluster() {
            return Err(Failure::line(
                "a replay takes no address for the replies from the result; pass \
                 --reply-bootstrap-server or --reply-command-config again",
            ));
        }
        Ok(notices)
    }

    /// A result may come from anyone, so it does not decide on which hosts programs are run.
    fn read(&self) -> Outcome<RunResult> {
        let result = read(&self.result)?;
        if result.targets.iter().any(|it| !it.hosts.is_empty()) {
            notice!("millrace: a replay uses only the hosts and workers that its own flags name");
        }
        Ok(result)
    }

    /// A result may come from anyone, so it does not decide which of the user's data is sent.
    fn check_samples(&self, scenario: &Scenario) -> Outcome {
        let is_given = |key| self.setup.overrides.is_given(key);
        let texts = [
            ("key_template", &scenario.key_template),
            ("value_template", &scenario.value_template),
            ("csv_file", &scenario.csv_file),
            ("schema_file", &scenario.schema_file),
            ("key_schema_file", &scenario.key_schema_file),
            ("reply_schema_file", &scenario.reply_schema_file),
        ];
        if let Some((key, _)) = texts.iter().find(|it| !it.1.is_empty() && !is_given(it.0)) {
            return Err(Failure::line(format!(
                "a result holds no template, CSV file or schema; pass --{} again",
                key.replace('_', "-")
            )));
        }
        let mut points = scenario.points()?.into_iter().map(|it| it.1);
        let is_foreign = |it: Scenario| {
            !it.payload_file.is_empty() && !is_given("payload_file")
                || !it.payload_topic.is_empty() && !is_given("payload_topic")
        };
        if points.any(is_foreign) {
            return Err(Failure::line(
                "a replay reads no file and no topic that the result names; pass --payload-file or \
                 --payload-topic again, or choose a --payload",
            ));
        }
        Ok(())
    }
}
