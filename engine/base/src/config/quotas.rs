//! How the rates of clients with quotas are measured.

use super::reader::Reader;

/// Kafka's windows for client quotas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaConfig {
    /// `quota.window.num`.
    pub window_num: u32,
    /// `quota.window.size.seconds`.
    pub window_size_seconds: u32,
    /// `controller.quota.window.num`.
    pub controller_window_num: u32,
    /// `controller.quota.window.size.seconds`.
    pub controller_window_size_seconds: u32,
}

/// Takes them from all settings.
pub(super) fn read(reader: &Reader<'_>) -> QuotaConfig {
    QuotaConfig {
        window_num: reader.number("quota.window.num"),
        window_size_seconds: reader.number("quota.window.size.seconds"),
        controller_window_num: reader.number("controller.quota.window.num"),
        controller_window_size_seconds: reader.number("controller.quota.window.size.seconds"),
    }
}
