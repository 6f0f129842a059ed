//! The files that a load's records are made from. A worker gets their texts, and reads none itself.

use std::{collections::BTreeMap, fmt, path::Path};

use millrace_base::text::{self, FileKind};
use millrace_client::error::{ClientError, Result};
use serde::{Deserialize, Serialize};

/// The text of each file that has been read, by its name in the flags.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Files {
    texts: BTreeMap<String, String>,
    /// Whether it reads this host's files, which one that was received never does.
    #[serde(skip)]
    is_local: bool,
}

impl Files {
    pub(super) fn local() -> Self {
        Self { texts: BTreeMap::new(), is_local: true }
    }

    pub(super) fn has(&self, file: &str) -> bool {
        self.texts.contains_key(file) || self.is_local && Path::new(file).is_file()
    }

    /// The text of the `file` that `flag` names.
    pub(super) fn read(&mut self, flag: &str, file: &str, kind: FileKind) -> Result<String> {
        if self.is_local && !self.texts.contains_key(file) {
            let text = text::read(Path::new(file), kind);
            let text = text.map_err(|it| ClientError::invalid(format!("{flag} {it}")))?;
            self.texts.insert(file.to_owned(), text);
        }
        let missing = || ClientError::invalid(format!("{flag}: the runner has not sent the file"));
        self.texts.get(file).cloned().ok_or_else(missing)
    }
}

impl fmt::Debug for Files {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_list().entries(self.texts.keys()).finish()
    }
}
