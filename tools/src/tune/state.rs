//! The state file: the values that `apply` found, for `undo` to restore.
//!
//! `undo` runs as root, so it trusts nothing in the file. Every path must be a [`Tunable`] and
//! every value one that it can have, or the whole file is refused. The directory is not the
//! broker's own, whose user could replace the file.

use std::{
    fs::{self, DirBuilder, File, TryLockError},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use millrace_engine::text::{self, FileKind, escape_controls};
use nix::unistd::geteuid;
use serde_json::{Value, json};

use super::{host::Host, tunable::Tunable};
use crate::failure::{Failure, Outcome};

const DIRECTORY: &str = "/var/lib/millrace-tune";
const FILE: &str = "state.json";
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
const VERSION: u64 = 1;

/// Settings with their original values, in the order in which they were first changed.
pub(crate) type Originals = Vec<(Tunable, String)>;

/// What the state file holds.
#[derive(Debug)]
pub(crate) enum Saved {
    /// There is no file.
    Nothing,
    /// Values from before a reboot, which has reset the settings and may have renumbered devices.
    Stale,
    /// Values from this boot.
    Current(Originals),
}

/// The state file of a host.
#[derive(Debug)]
pub(crate) struct StateFile {
    directory: PathBuf,
    boot_id: Option<String>,
}

/// Keeps other runs of `apply` and `undo` out until it is dropped.
#[derive(Debug)]
pub(crate) struct Lock {
    directory: File,
}

impl StateFile {
    /// The state file of `host`, which need not exist.
    pub(crate) fn of(host: &Host) -> Outcome<Self> {
        let directory = host.join(Path::new(DIRECTORY));
        host.resolve_nearest(Path::new(DIRECTORY)).map_err(|error| failure(&directory, &error))?;
        Ok(Self { directory, boot_id: host.read(BOOT_ID).ok() })
    }

    /// Its path.
    pub(crate) fn path(&self) -> PathBuf {
        self.directory.join(FILE)
    }

    /// Creates its directory if necessary, and locks it.
    pub(crate) fn lock(&self) -> Outcome<Lock> {
        let open = || {
            create_durably(&self.directory)?;
            check_owner(&self.directory)?;
            let directory = File::open(&self.directory)?;
            match directory.try_lock() {
                Ok(()) => Ok(Lock { directory }),
                Err(TryLockError::WouldBlock) => {
                    Err(io::Error::other("another `millrace tune` is running; try again"))
                }
                Err(TryLockError::Error(error)) => Err(error),
            }
        };
        open().map_err(|error| failure(&self.directory, &error))
    }

    /// Reads and checks the file.
    pub(crate) fn load(&self) -> Outcome<Saved> {
        let path = self.path();
        for path in [&self.directory, &path] {
            match check_owner(path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Saved::Nothing),
                checked => checked.map_err(|error| failure(path, &error))?,
            }
        }
        let parsed = match text::read(&path, FileKind::Json) {
            Ok(text) => self.parse(&text).map_err(|cause| format!("{}: {cause}", path.display())),
            Err(error) => Err(error.to_string()),
        };
        parsed.map_err(|cause| {
            Failure::line(format!(
                "{}; nothing was changed; repair the file, or delete it and reboot to get the \
                 original values back",
                escape_controls(&cause)
            ))
        })
    }

    fn parse(&self, text: &str) -> Result<Saved, String> {
        let json: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
        if json["version"].as_u64() != Some(VERSION) {
            return Err(format!("\"version\" must be {VERSION}"));
        }
        let boot_id = match json.get("boot_id") {
            Some(Value::String(id)) => Some(id),
            Some(Value::Null) => None,
            _ => return Err("\"boot_id\" must be a string or null".to_owned()),
        };
        if boot_id.zip(self.boot_id.as_ref()).is_some_and(|(saved, current)| saved != current) {
            return Ok(Saved::Stale);
        }
        let mut originals = Originals::new();
        for entry in json["originals"].as_array().ok_or("\"originals\" must be a list")? {
            let fields = entry["path"].as_str().zip(entry["value"].as_str());
            let (path, value) =
                fields.ok_or("each entry needs the strings \"path\" and \"value\"")?;
            let tunable = Tunable::from_path(path)
                .ok_or_else(|| format!("{path} is not a setting that apply changes"))?;
            if !tunable.accepts(value) {
                return Err(format!("'{value}' is not a value of {path}"));
            }
            if originals.iter().any(|(earlier, _)| *earlier == tunable) {
                return Err(format!("{path} is listed twice"));
            }
            originals.push((tunable, value.to_owned()));
        }
        Ok(Saved::Current(originals))
    }

    /// Replaces the file atomically and durably, or removes it if there are no `originals`.
    pub(crate) fn save(&self, lock: &Lock, originals: &[(Tunable, String)]) -> Outcome {
        let replaced =
            if originals.is_empty() { remove(&self.path()) } else { self.replace(originals) };
        let synced = replaced.and_then(|()| lock.directory.sync_all());
        synced.map_err(|error| failure(&self.path(), &error))
    }

    fn replace(&self, originals: &[(Tunable, String)]) -> io::Result<()> {
        let entries: Vec<Value> = originals
            .iter()
            .map(|(it, value)| json!({"path": it.path(), "value": value}))
            .collect();
        let json = json!({"version": VERSION, "boot_id": self.boot_id, "originals": entries});
        let temporary = self.path().with_extension("tmp");
        remove(&temporary)?;
        let mut file = File::options().write(true).create_new(true).mode(0o644).open(&temporary)?;
        file.write_all(format!("{json:#}\n").as_bytes())?;
        file.sync_all()?;
        fs::rename(temporary, self.path())
    }
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

fn create_durably(directory: &Path) -> io::Result<()> {
    let Some(parent) = directory.parent().filter(|_| !directory.exists()) else { return Ok(()) };
    create_durably(parent)?;
    DirBuilder::new().recursive(true).mode(0o755).create(directory)?;
    File::open(parent)?.sync_all()
}

/// Fails if anyone but root and this user could have written `path`.
fn check_owner(path: &Path) -> io::Result<()> {
    let found = fs::symlink_metadata(path)?;
    if !found.is_file() && !found.is_dir() {
        return Err(io::Error::other("it is a link or a special file; remove it"));
    }
    if ![0, geteuid().as_raw()].contains(&found.uid()) || found.mode() & 0o022 != 0 {
        return Err(io::Error::other(
            "other users can write to it; inspect it, then `chown root` and `chmod go-w` it",
        ));
    }
    Ok(())
}

fn failure(path: &Path, error: &io::Error) -> Failure {
    let advice = if error.kind() == io::ErrorKind::PermissionDenied { "; run as root" } else { "" };
    let message = format!("cannot use {} for the original values: {error}{advice}", path.display());
    Failure::line(escape_controls(&message))
}
