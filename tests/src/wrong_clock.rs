//! Gives one node a wrong system clock with a preloaded library. The host's clock does not change.

use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
    process::Command,
};

use tempfile::TempDir;

use crate::{broker::fresh_folder, cluster::Node};

/// The clock of one node.
pub struct WrongClock {
    file: File,
    _folder: TempDir,
}

impl WrongClock {
    /// Puts the node's clock so many days ahead from its next start on.
    pub fn attach(node: &mut Node, days: i64) -> Self {
        let folder = fresh_folder("wrong-clock");
        let [source, library, path] =
            ["clock.c", "clock.so", "ahead"].map(|it| folder.path().join(it));
        fs::write(&source, include_str!("wrong_clock.c")).expect("our own folder");
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-o"]).args([&library, &source]);
        assert!(compiler.status().expect("Rust needs a C compiler too").success());
        node.launch_with(&[
            "env",
            &format!("LD_PRELOAD={}", library.display()),
            &format!("WRONG_CLOCK_FILE={}", path.display()),
        ]);
        let clock = Self { file: File::create(path).expect("our own folder"), _folder: folder };
        clock.set_ahead(days);
        clock
    }

    /// Steps the clock, as NTP does.
    pub fn set_ahead(&self, days: i64) {
        self.file.write_all_at(&(days * 86_400).to_ne_bytes(), 0).expect("our own file");
    }
}
