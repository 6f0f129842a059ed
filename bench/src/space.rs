//! Whether the disks of started brokers can hold a load.

use std::path::Path;

use millrace_base::text::{self, FileKind};
use millrace_client::error::{ClientError, Result};
use nix::sys::statvfs::statvfs;

use crate::{lineup::nodes_of, result::Lineup, scenario::Scenario, units, volume::Volume};

impl Lineup {
    /// The most nodes of a target that is started for the run.
    fn nodes(&self) -> usize {
        self.targets.iter().filter_map(|it| nodes_of(it)).max().unwrap_or(0)
    }

    /// The least that each started node stores during the largest load of `scenario`. A load counts
    /// as nothing if compression, retention or the brokers' speed decide its size.
    pub(crate) fn bytes_per_node(&self, scenario: &Scenario) -> Result<f64> {
        let (nodes, mut most) = (self.nodes() as f64, 0.0_f64);
        let keeps_all = |it: &String| nodes_of(it).is_some() && !target_may_shrink(it);
        let is_kept = self.targets.iter().any(keeps_all);
        for (_, load) in scenario.points()?.into_iter().filter(|_| is_kept) {
            if load.topic_config.iter().any(|it| may_shrink(it))
                || !load.compression_type.eq_ignore_ascii_case("none")
                || load.has_samples()
            {
                continue;
            }
            let (mut volume, factor) = (Volume::default(), f64::from(load.replication_factor));
            volume.add(&load.settled(), 1)?;
            most = most.max(volume.paced_bytes() * if factor > 0.0 { factor / nodes } else { 1.0 });
        }
        Ok(most)
    }

    /// Fails if the nodes that are started in `folder` on this host cannot hold a load.
    pub(crate) fn check_space(&self, scenario: &Scenario, folder: &Path) -> Result<()> {
        let needed = self.bytes_per_node(scenario)? * self.nodes() as f64;
        let space = folder.ancestors().find_map(|it| statvfs(it).ok());
        let free = space.map(|it| it.blocks_available() as f64 * it.fragment_size() as f64);
        free.and_then(|free| lack_of_space(free, needed)).map_or(Ok(()), |lack| {
            Err(ClientError::invalid(format!("--out has {lack}; choose another disk")))
        })
    }
}

/// Whether `name=value` can make a broker store less than a load writes.
fn may_shrink(setting: &str) -> bool {
    let names = ["retention.bytes", "retention.m", "cleanup.policy", "compression.type"];
    names.iter().any(|it| setting.contains(it))
        && !setting.trim_start().starts_with('#')
        && !setting.trim_end().ends_with("-1")
}

/// The same for the settings of a word of `--targets`, including those of its file.
fn target_may_shrink(word: &str) -> bool {
    word.split('+').any(|part| match part.strip_prefix("config=") {
        Some(path) => text::read(Path::new(path), FileKind::Properties)
            .is_ok_and(|text| text.lines().any(may_shrink)),
        None => may_shrink(part),
    })
}

/// Compares the bytes that are `free` with those that are `needed`, if they are too few.
pub(crate) fn lack_of_space(free: f64, needed: f64) -> Option<String> {
    let text = format!("only {} free for a load of {}", units::bytes(free), units::bytes(needed));
    (free < needed).then(|| text.replace('\u{a0}', " "))
}
