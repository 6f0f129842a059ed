//! What a replay would do, for tools that change nothing. Its decisions are the replay's own.

use std::{collections::BTreeMap, io, path::Path};

use super::{
    Damage, Run, check_version, expected_files, is_foreign, is_sealed, lacks_segment, missed_name,
    prepared_file, runs_of,
};
use crate::{
    io::{Disk, DiskFile, OpenMode},
    limits::JOURNAL_BYTES_MAX,
    log::{
        format::{
            journal::{Header, is_journal_name},
            names::{LOG_SUFFIX, file_name},
        },
        state::volume::Interruption,
    },
    types::Offset,
};

/// The journals of one log directory.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Preview {
    /// The runs of each partition directory and segment, by position.
    pub(crate) runs: BTreeMap<String, BTreeMap<Offset, Vec<Run>>>,
    /// Why acknowledged records may be missing, a line each.
    pub(crate) damage: Vec<String>,
    /// What a power cut or an operator's decision explains, a line each.
    pub(crate) remarks: Vec<String>,
}

/// Where a replay would put the runs of one segment.
pub(crate) enum Target {
    /// Into the file of this name, which may be that of a prepared file.
    File(String),
    /// Nowhere: the segment is sealed, or the log has gone on without it.
    Nowhere,
    /// The log lacks the segment, and ends before these records.
    Missing,
}

impl Preview {
    pub(crate) async fn read<D: Disk>(disk: &D, directory: &Path) -> io::Result<Self> {
        let names = disk.list(directory).await?;
        let expected = expected_files(disk, directory, &names).await;
        let mut expected = expected.map_err(|error| io::Error::other(error.to_string()))?;
        let mut preview = Self::default();
        for name in names.iter().filter(|name| is_journal_name(name)) {
            let path = directory.join(name);
            let manifest = expected.remove(name);
            if names.contains(&missed_name(name)) {
                let what = "a startup has gone on without this journal, so it is not replayed";
                preview.remarks.push(format!("{}: {what}", path.display()));
                continue;
            }
            let file = disk.read_file(&path, JOURNAL_BYTES_MAX).await;
            let file = file.map_err(|it| io::Error::new(it.kind(), format!("{name}: {it}")))?;
            check_version(&path, &file).map_err(|error| io::Error::other(error.to_string()))?;
            if let Some(damage) = Damage::find(&file, manifest, Interruption::PowerCut) {
                let line = format!("{}: the journal {}", path.display(), damage.what);
                preview.note(&line, damage.is_synced);
            }
            preview.add(&file);
        }
        for (name, manifest) in expected {
            let line = format!("{} lacks journal files: {name}", directory.display());
            preview.note(&line, manifest.is_synced);
        }
        Ok(preview)
    }

    fn note(&mut self, line: &str, is_synced: bool) {
        match is_synced {
            true => self.damage.push(format!("{line}; acknowledged records may be missing")),
            false => self.remarks.push(format!(
                "{line}; topics with flush.messages above 1 may lack their last records"
            )),
        }
    }

    fn add(&mut self, file: &[u8]) {
        let Some(header) = Header::decode(file) else { return };
        for ((name, base), runs) in runs_of(header, file) {
            let all = self.runs.entry(name.to_owned()).or_default().entry(base).or_default();
            all.extend(runs);
            all.sort_by_key(|run| run.position);
        }
    }
}

impl Target {
    /// That of the `runs` of the segment at `base`, in the partition directory `dir`.
    pub(crate) async fn find<D: Disk>(
        disk: &D,
        dir: &Path,
        base: Offset,
        runs: &[Run],
    ) -> io::Result<Self> {
        let names = disk.list(dir).await?;
        let own = file_name(base, LOG_SUFFIX);
        if !names.contains(&own) {
            if let Some(prepared) = prepared_file(&names, base) {
                return Ok(Self::File(prepared));
            }
            let last = runs.last().map_or(&[][..], |run| &run.bytes);
            let is_missing = lacks_segment(disk, dir, base, last).await?;
            return Ok(if is_missing { Self::Missing } else { Self::Nowhere });
        }
        let file = disk.open(&dir.join(&own), OpenMode::Read).await?;
        if is_foreign(disk, dir, base, (&file, runs)).await? {
            return Ok(Self::Missing);
        }
        let is_sealed = is_sealed(disk, dir, base, file.length().await?).await?;
        Ok(if is_sealed { Self::Nowhere } else { Self::File(own) })
    }
}
