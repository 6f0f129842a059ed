//! Slows down and counts the fsyncs of nodes with a preloaded library, which needs no root.

use std::{fs, path::PathBuf, process::Command};

use tempfile::TempDir;

use crate::{broker::fresh_folder, cluster::Cluster};

/// The library, and the file that controls it in each node.
pub struct SlowSync(TempDir);

impl SlowSync {
    /// Prepares nodes that have not started. They use epoll, because io_uring bypasses the library.
    pub fn attach(cluster: &mut Cluster) -> Self {
        let slow = Self(fresh_folder("slow-sync"));
        let [source, library] = ["slow_sync.c", "slow_sync.so"].map(|it| slow.0.path().join(it));
        fs::write(&source, include_str!("slow_sync.c")).expect("our own folder");
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-o"]).args([&library, &source]).arg("-ldl");
        assert!(compiler.status().expect("Rust needs a C compiler too").success());
        for (id, node) in (1..).zip(cluster.nodes()) {
            node.set("millrace.io.backend", "epoll");
            node.launch_with(&[
                "env",
                "--unset=MILLRACE_EXECUTOR",
                &format!("LD_PRELOAD={}", library.display()),
                &format!("SLOW_SYNC_FILE={}", slow.file(id).display()),
                &format!("SLOW_SYNC_SEED={id}"),
            ]);
        }
        slow
    }

    fn file(&self, node: i32) -> PathBuf {
        self.0.path().join(node.to_string())
    }

    /// Runs `work` while no fsync of a directory or of a small file returns on these nodes.
    pub fn holding_directories(&self, nodes: &[i32], work: impl FnOnce()) {
        let files = || nodes.iter().map(|node| self.file(*node).with_extension("hold"));
        files().for_each(|file| fs::write(file, "").expect("our own folder"));
        work();
        files().for_each(|file| fs::remove_file(file).expect("our own folder"));
    }

    /// The fsyncs of these nodes during `work`, apart from the commits to journals.
    pub fn count(&self, nodes: &[i32], work: impl FnOnce()) -> u64 {
        let files = || nodes.iter().map(|node| self.file(*node).with_extension("count"));
        files().for_each(|file| fs::write(file, "").expect("our own folder"));
        work();
        files().map(|file| file.metadata().expect("our own folder").len()).sum()
    }

    /// Makes each further fsync of these nodes take a random time in this range.
    pub fn set(&self, nodes: &[i32], (least_ms, most_ms): (u32, u32)) {
        for node in nodes {
            fs::write(self.file(*node), format!("{least_ms} {most_ms}")).expect("our own folder");
        }
    }
}
