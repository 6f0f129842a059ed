//! Saves each finished load, so that a run which was stopped can continue.
//!
//! A resumed run starts from the beginning, and takes each load from its file if it has one. A
//! search chooses its loads by their results alone, so it arrives where it was stopped. The files
//! hold this version's own structures without secrets, and are removed once the result is complete.

pub(super) mod conditions;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use millrace_base::text::{escape_controls, shown_value};
use millrace_client::{
    error::{ClientError, Result},
    murmur2::murmur2,
};
use serde::{
    Serialize,
    de::{DeserializeOwned, IgnoredAny},
};

use self::conditions::Conditions;
use super::measurement::Measurement;
use crate::{
    hosts::VERSION,
    redaction::hide_in_scenario,
    result::Lineup,
    scenario::Scenario,
    secrets::{hidden, hidden_in_target, write_private},
};

const FOLDER: &str = "saved-loads";
const SETUP: &str = "setup";
const CONDITIONS: &str = "setup-conditions";
const EXTENSION: &str = "saved";

/// The saved loads in the directory of a result.
#[derive(Debug)]
pub struct Campaign {
    folder: PathBuf,
    /// What a continuation must have in common with the run, by its name in a message.
    setup: BTreeMap<String, String>,
    /// Whether the folder belongs to this run. An earlier run's files stay until the first save.
    is_claimed: bool,
    /// The conditions of the loads before the run was resumed, and those of all loads.
    earlier_conditions: Conditions,
    conditions: Conditions,
    /// How often each kind of load has come up, by its checksum.
    counts: BTreeMap<u32, u32>,
    targets: usize,
    finished: Vec<Scenario>,
    restored: usize,
    saved: usize,
    failure: Option<String>,
}

/// The place of one load among the files.
pub(super) struct Slot {
    name: String,
    key: String,
}

impl Campaign {
    /// A new campaign in `out`. `hosts` describes where its brokers and clients run.
    #[must_use]
    pub fn new(out: &Path, scenario: &Scenario, lineup: &Lineup, hosts: &str) -> Self {
        let targets = lineup.targets.iter().map(|it| hidden_in_target(it));
        let targets: Vec<_> =
            targets.chain(lineup.bootstrap_server.as_deref().map(hidden)).collect();
        let setup = [
            ("another version of millrace", VERSION.to_owned()),
            ("another scenario", without_secrets(scenario)),
            ("other targets", targets.join(",")),
            ("other hosts or brokers", format!("{hosts}\n{} --workers", lineup.workers.len())),
        ];
        Self {
            folder: out.join(FOLDER),
            setup: setup.map(|(name, value)| (name.to_owned(), value)).into(),
            is_claimed: false,
            earlier_conditions: Conditions::new(),
            conditions: Conditions::new(),
            counts: BTreeMap::new(),
            targets: targets.len(),
            finished: Vec::new(),
            restored: 0,
            saved: 0,
            failure: None,
        }
    }

    /// Whether the directory has the loads of an unfinished run.
    #[must_use]
    pub fn has_saved_loads(&self) -> bool {
        self.path(SETUP).exists()
    }

    /// Takes over the loads of the unfinished run.
    ///
    /// # Errors
    /// If there are none, or they measured something else.
    pub fn resume(&mut self) -> Result<()> {
        let refused =
            |cause| ClientError::invalid(format!("--resume: {} {cause}", self.folder.display()));
        let Some(earlier) = self.read::<BTreeMap<String, String>>(SETUP) else {
            return Err(refused("has no unfinished run; check --out, or omit --resume".to_owned()));
        };
        if let Some((name, now)) = self.setup.iter().find(|it| earlier.get(it.0) != Some(it.1)) {
            // The shape of a payload topic can change although the command is the same.
            let lines = earlier.get(name).into_iter().flat_map(|it| it.lines());
            let changed: Vec<_> = lines.filter(|it| now.lines().all(|now| now != *it)).collect();
            return Err(refused(format!(
                "has loads with {name} ({}); pass the same again, or omit --resume to discard them",
                escape_controls(&changed.join(", "))
            )));
        }
        self.is_claimed = true;
        self.earlier_conditions = self.read(CONDITIONS).unwrap_or_default();
        self.conditions = self.earlier_conditions.clone();
        let mut by_target: BTreeMap<String, Vec<Scenario>> = BTreeMap::new();
        for (target, load) in self.files().filter_map(|it| self.read_key(&it)) {
            by_target.entry(target).or_default().push(load);
        }
        if by_target.len() >= self.targets {
            self.finished = by_target.into_values().min_by_key(Vec::len).unwrap_or_default();
        }
        Ok(())
    }

    /// The loads that [`Campaign::resume`] found for the target that has the most left to do.
    #[must_use]
    pub fn finished_loads(&self) -> &[Scenario] {
        &self.finished
    }

    /// The target and the scenario of a saved load.
    fn read_key(&self, file: &Path) -> Option<(String, Scenario)> {
        let (key, _): (String, IgnoredAny) = self.read(file.file_stem()?.to_str()?)?;
        let mut parts = key.splitn(3, '\n');
        Some((parts.next()?.to_owned(), Scenario::parse("a saved load", parts.nth(1)?).ok()?))
    }

    /// The place of the next load, which puts `scenario` on `target`.
    pub(super) fn next(&mut self, target: &str, scenario: &Scenario, samples: &[Vec<u8>]) -> Slot {
        // The samples of a topic differ from run to run.
        let of_file = samples.iter().filter(|_| !scenario.payload_file.is_empty());
        let values = of_file.fold(0_u32, |sum, it| sum.rotate_left(1) ^ murmur2(it));
        let key = format!("{target}\n{values}\n{}", without_secrets(scenario));
        let checksum = murmur2(key.as_bytes());
        let count = self.counts.entry(checksum).or_default();
        *count += 1;
        Slot { name: format!("{checksum:08x}-{count}"), key }
    }

    /// The saved load of `slot`. A load whose file is corrupt is measured again.
    pub(super) fn restore(&mut self, slot: &Slot) -> Option<Measurement> {
        let saved = self.is_claimed.then(|| self.read::<(String, Measurement)>(&slot.name))?;
        let (_, load) = saved.filter(|it| it.0 == slot.key)?;
        self.restored += 1;
        Some(load)
    }

    /// Notes the conditions of a new load. Fails if the saved loads had others.
    pub(super) fn check(&mut self, now: Conditions) -> Result<()> {
        if let Some(change) = conditions::change(&self.earlier_conditions, &now) {
            return Err(ClientError::invalid(format!(
                "--resume: the saved loads ran under other conditions ({}); restore them, or omit \
                 --resume to discard the loads",
                escape_controls(&change)
            )));
        }
        self.conditions.extend(now);
        Ok(())
    }

    /// Saves `load`. A failure does not stop the run.
    pub(super) fn save(&mut self, slot: &Slot, load: &mut Measurement) {
        let settings = [&mut load.handed.settings, &mut load.broker, &mut load.topic.facts];
        settings.into_iter().flatten().for_each(|(name, it)| *it = shown_value(name, it));
        let claimed = self.claim().and_then(|()| self.write(CONDITIONS, &self.conditions));
        match claimed.and_then(|()| self.write(&slot.name, &(&slot.key, &*load))) {
            Ok(()) => self.saved += 1,
            Err(error) => self.failure = Some(format!("cannot save a load for --resume: {error}")),
        }
    }

    /// The notices for the result.
    pub(super) fn notices(&self) -> impl Iterator<Item = String> {
        let resumed = format!("the run was resumed: {} of its loads are older", self.restored);
        (self.restored > 0).then_some(resumed).into_iter().chain(self.failure.clone())
    }

    /// Removes the files if the result `is_complete`. Otherwise returns advice on resuming.
    #[must_use]
    pub fn finish(self, is_complete: bool) -> Option<String> {
        if is_complete && self.is_claimed {
            self.clear();
        }
        let count = self.saved + self.restored;
        (!is_complete && count > 0).then(|| {
            format!("finished loads: {count}; to continue, repeat the command with --resume")
        })
    }

    fn claim(&mut self) -> io::Result<()> {
        if !self.is_claimed {
            self.clear();
            fs::create_dir_all(&self.folder)?;
            self.write(SETUP, &self.setup)?;
            self.is_claimed = true;
        }
        Ok(())
    }

    /// Only the files of its own kind.
    fn files(&self) -> impl Iterator<Item = PathBuf> {
        let paths = fs::read_dir(&self.folder).into_iter().flatten().flatten().map(|it| it.path());
        paths.filter(|it| it.extension().is_some_and(|it| it == EXTENSION))
    }

    fn clear(&self) {
        for path in self.files() {
            let _stays = fs::remove_file(path);
        }
        let _has_other_files = fs::remove_dir(&self.folder);
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name).with_extension(EXTENSION)
    }

    /// The checksum detects a torn write. The fsync keeps the write-back out of the next load.
    fn write(&self, name: &str, value: &impl Serialize) -> io::Result<()> {
        let json = serde_json::to_string(value)?;
        write_private(&self.path(name), &format!("{}\n{json}", murmur2(json.as_bytes())))?;
        File::open(self.path(name))?.sync_all()
    }

    fn read<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let text = fs::read_to_string(self.path(name)).ok()?;
        let (checksum, json) = text.split_once('\n')?;
        (checksum.parse() == Ok(murmur2(json.as_bytes())))
            .then(|| serde_json::from_str(json).ok())?
    }
}

fn without_secrets(scenario: &Scenario) -> String {
    let mut toml = scenario.to_toml();
    hide_in_scenario(&mut toml);
    toml
}
