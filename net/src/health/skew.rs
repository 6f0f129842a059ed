//! Finds a disk that fills while the other disks of its broker have room.

use crate::{
    client::admin::LogDir,
    layout::disk_planner::{self, DiskMeasure},
};

/// A disk is named from this use on, in percent, if another one has used so much less.
const FILLING_PERCENT: i128 = 60;
const ROOM_PERCENT: i128 = 25;

fn used_percent(dir: &LogDir) -> Option<i128> {
    let (free, total) = (i128::from(dir.usable_bytes?), i128::from(dir.total_bytes?));
    ((total - free) * 100).checked_div(total)
}

/// A note for each such disk that a move would relieve.
pub(super) fn notes(broker: i32, dirs: &[LogDir]) -> Vec<String> {
    let used = || dirs.iter().filter_map(|it| Some((used_percent(it)?, &it.path)));
    let Some((least, emptiest)) = used().min() else { return Vec::new() };
    let filling: Vec<_> =
        used().filter(|it| it.0 >= FILLING_PERCENT.max(least + ROOM_PERCENT)).collect();
    let moves = disk_planner::plan(dirs, DiskMeasure::Bytes, |_| !filling.is_empty());
    let relieved = filling.into_iter().filter(|(_, path)| moves.iter().any(|it| it.from == **path));
    let note = |(percent, path)| {
        format!(
            "Log directory {path} of broker {broker} is {percent} % full, and {emptiest} only \
             {least} %. Run `millrace cluster balance --by bytes`."
        )
    };
    relieved.map(note).collect()
}
