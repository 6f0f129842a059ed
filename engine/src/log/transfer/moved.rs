//! Which of two directories is the partition's, where it moves from one to the other: the record
//! `moved-to`, and the names of copies.
//!
//! A copy lies in `<topic>-<partition>.<id>-future`, which no start takes for a partition. Once the
//! directory that it was made of has the record with that id, the copy counts and the directory
//! does not, under whatever names they are. The record is the whole step, and on one file system.

use std::{io, path::Path};

use crate::{
    error::{Error, Kind, Result},
    fields::Fields,
    io::Disk,
    limits::SMALL_FILE_CAP_BYTES,
    log::{
        format::names::name_aside,
        format::{files::ignore_missing, frame::Format},
    },
};

const FORMAT: Format = Format { magic: *b"MRMT", version: 1 };

/// The record's name.
pub(crate) const FILE_NAME: &str = "moved-to";

/// Ends the name of a copy's directory, behind a dot and 16 digits.
const COPY_SUFFIX: &str = "-future";

/// One copy of a partition's directory; no two are ever the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CopyId(pub u64);

impl CopyId {
    /// Where this copy of the partition's directory `name` lies.
    pub(crate) fn directory_of(self, name: &str) -> String {
        name_aside(name, &format!(".{:016x}{COPY_SUFFIX}", self.0))
    }

    /// The copy that a directory of this name is; `None` for any other.
    pub(crate) fn of_directory(name: &str) -> Option<Self> {
        let (_, id) = name.strip_suffix(COPY_SUFFIX)?.rsplit_once('.')?;
        let plain = id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        u64::from_str_radix(id, 16).ok().filter(|_| plain).map(Self)
    }

    /// Records that the partition in `dir` is this copy from now on; durable when it completes.
    ///
    /// # Errors
    /// The disk's; the record may be there all the same.
    pub(crate) async fn record<D: Disk>(self, disk: &D, dir: &Path) -> io::Result<()> {
        disk.write_file(&dir.join(FILE_NAME), &FORMAT.encode(&self.0.to_be_bytes())).await
    }

    /// Takes that back, where nothing was appended to the copy; durable when it completes.
    ///
    /// # Errors
    /// The disk's; the record may be there still.
    pub(crate) async fn forget<D: Disk>(disk: &D, dir: &Path) -> io::Result<()> {
        ignore_missing(disk.remove_file(&dir.join(FILE_NAME)).await)?;
        disk.sync_dir(dir).await
    }

    /// The copy that the record in `dir`, which is there, names.
    ///
    /// # Errors
    /// `Corrupt` for a corrupt one, which no crash leaves, else the disk's.
    pub(crate) async fn recorded<D: Disk>(disk: &D, dir: &Path) -> Result<Self> {
        let path = dir.join(FILE_NAME);
        let bytes = disk.read_file(&path, SMALL_FILE_CAP_BYTES).await;
        let bytes = bytes.map_err(|error| Error::from_io(&path.display().to_string(), &error))?;
        let id = FORMAT.decode(&bytes).and_then(|content| Fields::new(content).u64());
        id.map(Self).ok_or_else(|| {
            let text = format!(
                "{} is corrupt, so the broker cannot tell which directory the partition was moved \
                 to; no file was changed; if no other log directory has a copy of this partition, \
                 delete this file and restart the broker",
                path.display()
            );
            Error::new(Kind::Corrupt, text)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_known_by_its_name_and_nothing_else_is() {
        let id = CopyId(0x12ab);
        let longest = format!("{}-12", "t".repeat(249));
        for name in ["orders-0", "a.b-3", &longest] {
            let copy = id.directory_of(name);
            assert_eq!(CopyId::of_directory(&copy), Some(id), "{copy}");
            assert!(copy.len() <= 255, "{copy}");
        }
        let others = ["orders-0", "orders-future", "orders-0.12ab-future", "orders-0.-future"];
        let signed = "orders-0.+00000000000012a-future";
        for name in others.into_iter().chain([signed, "orders-0.00000000000012ab-delete"]) {
            assert_eq!(CopyId::of_directory(name), None, "{name}");
        }
    }
}
