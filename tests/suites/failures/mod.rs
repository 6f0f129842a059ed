//! Kills, full and hung disks, corrupt and missing files, and an operator's mistakes.

mod btrfs_checksums;
mod changed_directories;
mod changed_files;
mod cluster_damage;
mod cluster_mistakes;
mod cluster_outages;
mod cluster_recovery;
mod free_space;
mod full_disk;
mod full_disk_errors;
mod full_file_systems;
mod kill_under_load;
mod missing_files;
mod missing_start;
mod set_aside;
mod sick_nodes;
mod slow_disks;
mod unmounted_volumes;
mod wrong_nodes;
