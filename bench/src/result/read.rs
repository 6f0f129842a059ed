//! `result.json` as text, and read back.

use std::path::Path;

use millrace_base::text::{self, FileKind, escape_controls};
use serde::Deserialize;

use super::{RunResult, VERSION, old_places};

/// What every version of the structure has.
#[derive(Deserialize)]
struct Versioned {
    version: u32,
}

impl RunResult {
    /// The text of `result.json`, for people too; a figure that is no number is `null` there.
    ///
    /// # Panics
    /// Never: nothing of a result can fail to be written.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("names and numbers can always be written") + "\n"
    }

    /// Reads the result in this file, or the `result.json` in this directory.
    ///
    /// # Errors
    /// One line for people, with the file and the cause.
    pub fn read(path: &Path) -> Result<Self, String> {
        let path = if path.is_dir() { path.join("result.json") } else { path.to_owned() };
        let text = text::read(&path, FileKind::Json).map_err(|error| error.to_string())?;
        Self::from_json(&text)
            .map_err(|cause| escape_controls(&format!("{}: {cause}", path.display())).into_owned())
    }

    /// Reads the text of a `result.json`.
    ///
    /// # Errors
    /// One line for people, where it is none or was written by a newer program.
    pub fn from_json(text: &str) -> Result<Self, String> {
        let described = |error| format!("not a result file of millrace bench: {error}");
        let Versioned { version } = serde_json::from_str(text).map_err(described)?;
        if version > VERSION {
            return Err(format!(
                "the result has format version {version}, but this millrace reads only up to \
                 {VERSION}; upgrade millrace"
            ));
        }
        let mut figures: Self = serde_json::from_str(text).map_err(described)?;
        figures.targets.iter_mut().for_each(old_places::decode);
        Ok(figures)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_comes_back_and_a_newer_one_is_refused_by_its_version() {
        let mut result = RunResult { version: VERSION, ..RunResult::default() };
        let text = result.to_json();
        assert_eq!(RunResult::from_json(&text).as_ref(), Ok(&result));
        result.version += 1;
        let newer = serde_json::json!({ "version": result.version, "figures": "elsewhere" });
        let refusal = RunResult::from_json(&newer.to_string()).expect_err("it is newer");
        assert!(refusal.starts_with("the result has format version"), "{refusal}");
        assert!(RunResult::from_json("{}").is_err());
    }
}
