//! Builds of the earlier releases, from the git history.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use millrace_tests::install;

/// A released commit, and the variable that may name a build of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Release {
    commit: &'static str,
    variable: &'static str,
}

impl Release {
    /// The first release that had clusters.
    pub(crate) const FIRST_CLUSTERS: Self =
        Self { commit: "b0f9e66", variable: "MILLRACE_TEST_OLD_BIN" };
    /// The only release whose highest protocol level is 4.
    pub(crate) const V0_2: Self =
        Self { commit: "2aa82950", variable: "MILLRACE_TEST_LEVEL_4_BIN" };
    /// Its highest protocol level is 7.
    pub(crate) const V0_3: Self =
        Self { commit: "666ffee5", variable: "MILLRACE_TEST_PREVIOUS_BIN" };
    /// The first release with protocol level 8.
    pub(crate) const V0_4: Self =
        Self { commit: "c9204b9d", variable: "MILLRACE_TEST_LEVEL_8_BIN" };
    /// The last release whose highest protocol level is 8.
    pub(crate) const V0_5: Self = Self { commit: "a7686c74", variable: "MILLRACE_TEST_0_5_BIN" };
    /// Its highest protocol level is 9.
    pub(crate) const V0_6: Self = Self { commit: "bd9f12e3", variable: "MILLRACE_TEST_0_6_BIN" };
    /// The latest release. Its highest protocol level is 10.
    pub(crate) const V0_7: Self = Self { commit: "54d4bce2", variable: "MILLRACE_TEST_LATEST_BIN" };
    /// A fixture stands for 0.1.0.
    pub(crate) const ALL: [Self; 7] = [
        Self::FIRST_CLUSTERS,
        Self::V0_2,
        Self::V0_3,
        Self::V0_4,
        Self::V0_5,
        Self::V0_6,
        Self::V0_7,
    ];

    /// The binary that the variable names, or else one that is built once into the cache.
    pub(crate) fn binary(self) -> PathBuf {
        env::var_os(self.variable).map(PathBuf::from).unwrap_or_else(|| {
            let home = install::cache(&format!("release-{}", self.commit)).expect("a cache");
            install::once(&home, self.commit, |home| build_release(home, self.commit))
                .expect("it is built");
            home.join("millrace")
        })
    }
}

fn build_release(home: &Path, commit: &str) -> install::Outcome<()> {
    let (archive, source) = (home.join("source.tar"), home.join("source"));
    let mut git = Command::new("git");
    git.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    install::run(git.args(["archive", "--prefix=source/", "-o"]).arg(&archive).arg(commit))?;
    install::run(Command::new("tar").arg("-xf").arg(&archive).current_dir(home))?;
    let build = ["build", "--locked", "--package=millrace", "--target-dir=target"];
    install::run(install::cargo().args(build).current_dir(&source))?;
    fs::rename(source.join("target/debug/millrace"), home.join("millrace"))?;
    Ok(fs::remove_file(archive).and_then(|()| fs::remove_dir_all(source))?)
}

/// `.ci/long` runs this first, so that no other test competes with the builds.
#[test]
#[ignore = "long: builds five earlier releases"]
fn the_earlier_releases_build_and_run() {
    for release in Release::ALL.map(Release::binary) {
        let version = install::output(Command::new(release).arg("--version")).expect("it runs");
        assert!(version.starts_with("millrace "), "{version}");
    }
}
