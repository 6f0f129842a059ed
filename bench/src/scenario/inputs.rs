//! From the names and files on a command line to the scenario that they describe.

use std::{io::ErrorKind, path::Path};

use millrace_base::text::{self, FileKind, escape_controls, has_extension};
use millrace_client::{
    error::{ClientError, Result},
    security::SecuritySettings,
};

use super::{
    driver_file, fields::Scenario, library, openmessaging, overrides::Overrides, present,
    tuning::Effort, yaml::Document,
};
use crate::arrivals::{Pattern, read_trace};

/// The number of keys for a scenario that has faults and no keys.
const KEYS_FOR_FAULTS: u64 = 10_000;

/// A scenario with what else its files say.
#[derive(Clone, Debug, PartialEq)]
pub struct Inputs {
    /// The load.
    pub scenario: Scenario,
    /// The `bootstrap.servers` of the driver file.
    pub bootstrap_servers: Option<String>,
    /// One line for each part of the files that is ignored or adapted.
    pub notices: Vec<String>,
    /// One line for each conflict between two settings, which says which one wins.
    pub conflicts: Vec<String>,
}

/// What turns a scenario into an exploration of producer settings.
#[derive(Clone, Copy, Debug)]
pub struct Tuning<'t> {
    /// The latency limit.
    pub max_latency_ms: f64,
    /// How much is measured.
    pub effort: Effort,
    /// The properties file with the producer settings from which the exploration starts.
    pub present: Option<&'t Path>,
}

impl Inputs {
    /// Reads at most one scenario and one OpenMessaging Benchmark driver file, in any order. The
    /// driver file overrides the scenario, and `flags` override both. Without a scenario, the load
    /// is the default one.
    ///
    /// A scenario is a built-in name, a TOML file or an OpenMessaging Benchmark workload.
    /// If `security` asks for TLS or SASL, it replaces the security settings of the files.
    /// `tuning` changes the load of the files before the flags do.
    ///
    /// # Errors
    /// With the file, the line and the cause.
    pub fn read(
        words: &[&str],
        flags: Option<&Overrides>,
        security: &SecuritySettings,
        tuning: Option<Tuning<'_>>,
    ) -> Result<Self> {
        let (mut scenarios, mut drivers, mut notices) = (Vec::new(), Vec::new(), Vec::new());
        for word in words {
            if !has_extension(word, "yaml") && !has_extension(word, "yml") {
                scenarios.push(built_in_or_toml(word)?);
                continue;
            }
            let file = Document::parse(word, &read(word, FileKind::Yaml)?)?;
            if driver_file::is_one(&file) {
                drivers.push(file);
            } else {
                scenarios.push(openmessaging::scenario(&file, &mut notices)?);
            }
        }
        if scenarios.len() > 1 || drivers.len() > 1 {
            let words = escape_controls(&words.join(", ")).into_owned();
            return Err(ClientError::invalid(format!(
                "{words}: give at most one scenario or workload and one driver file"
            )));
        }
        let with_flags = |mut scenario: Scenario| {
            let applied = flags.map_or(Ok(Vec::new()), |flags| flags.apply_to(&mut scenario));
            applied
                .map(|it| (scenario, it))
                .map_err(|error| ClientError::invalid(error.to_string()))
        };
        let mut scenario = scenarios.pop().unwrap_or_default();
        let Scenario { driver, reply_topic, .. } = with_flags(scenario.clone())?.0;
        // The producer's own wait would count as the application's.
        if reply_topic != scenario.reply_topic
            && scenario.linger_ms == Scenario::default().linger_ms
        {
            scenario.linger_ms = 0;
        }
        let bootstrap_servers = match drivers.first() {
            Some(file) => driver_file::apply(file, driver, &mut scenario, &mut notices)?,
            None => None,
        };
        if security.is_secured() {
            scenario = scenario.with_security(security);
        }
        let (mut ignored, mut narrowed) = (None, None);
        if let Some(Tuning { max_latency_ms, effort, present: file }) = tuning {
            let flagged = with_flags(scenario.clone())?.0;
            let settings = file.map(|it| present::read(it, flagged.client(), &mut notices));
            ignored = scenario.keys_not_tuned();
            scenario.prepare_tuning(max_latency_ms, effort, flagged.client());
            scenario.start_from(settings.transpose()?.unwrap_or_default(), flagged);
            narrowed = scenario.narrow_acks(&with_flags(scenario.clone())?.0);
        }
        let (mut scenario, mut conflicts) = with_flags(scenario)?;
        conflicts.extend(ignored.into_iter().chain(narrowed));
        notices.extend(add_keys_for_faults(&mut scenario));
        notices.extend(check_trace(&scenario)?);
        Ok(Self { scenario, bootstrap_servers, notices, conflicts })
    }
}

/// Gives keys to a scenario that has faults and no keys, and returns the notice.
fn add_keys_for_faults(scenario: &mut Scenario) -> Option<String> {
    if scenario.faults.is_empty() || scenario.keys > 0 {
        return None;
    }
    scenario.keys = KEYS_FOR_FAULTS;
    Some(format!(
        "records get {KEYS_FOR_FAULTS} keys, so that every partition is written during the faults; \
         set --keys to change that"
    ))
}

fn built_in_or_toml(word: &str) -> Result<Scenario> {
    if let Some(text) = library::text(word) {
        return Scenario::parse(word, text);
    }
    let text = read(word, FileKind::Toml)?;
    let scenario = Scenario::parse(word, &text)?;
    if text.parse::<toml::Table>().is_ok_and(|table| table.is_empty()) {
        let file = escape_controls(word);
        return Err(ClientError::invalid(format!("{file}: the file has no settings")));
    }
    Ok(scenario)
}

fn read(word: &str, kind: FileKind) -> Result<String> {
    text::read(Path::new(word), kind).map_err(|error| {
        if error.io_kind() != Some(ErrorKind::NotFound) {
            return ClientError::invalid(error.to_string());
        }
        let names = library::names().collect::<Vec<_>>().join(", ");
        ClientError::invalid(format!(
            "{} is neither a built-in scenario ({names}) nor a readable file: {}",
            escape_controls(word),
            error.cause()
        ))
    })
}

/// Reads the trace before a broker is started. Returns a notice if the run ends before the trace.
fn check_trace(scenario: &Scenario) -> Result<Option<String>> {
    // A pipe can be read only once.
    if scenario.arrivals != Pattern::Trace || !Path::new(&scenario.trace).is_file() {
        return Ok(None);
    }
    let instants = read_trace(&scenario.trace)?;
    let unsent = instants.iter().filter(|at| **at >= scenario.end()).count();
    Ok((unsent > 0).then(|| {
        format!(
            "{}: the run ends after {} s, before {unsent} of the {} send times; raise --duration \
             to send them",
            escape_controls(&scenario.trace),
            scenario.end().as_secs(),
            instants.len()
        )
    }))
}

impl Scenario {
    /// The scenario of this name, or in this file: TOML, or a workload of the OpenMessaging
    /// Benchmark if its name ends in `.yaml`. [`Inputs`] also has the notices about the file.
    ///
    /// # Errors
    /// When there is none, or with the line that says nothing known.
    pub fn find(word: &str) -> Result<Self> {
        Ok(Inputs::read(&[word], None, &Default::default(), None)?.scenario)
    }
}
