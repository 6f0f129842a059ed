//! How much of the limits on metadata an image uses.

use super::Image;
use crate::types::{Limit, LimitUse};

impl Image {
    pub(crate) fn limit_use(&self) -> [LimitUse; 6] {
        let max = self.config.metadata_limits();
        [
            (Limit::PARTITIONS, self.partitions, max.partitions),
            (Limit::ACLS, self.acls.count(), max.acls),
            (Limit::ACL_BYTES, self.acls.text_bytes(), max.acl_bytes),
            (Limit::SCRAM_CREDENTIALS, self.scram_count(), max.scram_credentials),
            (Limit::GROUP_SETTINGS, self.group_count(), max.group_settings),
            (Limit::QUOTAS, self.quotas.len(), max.quotas),
        ]
        .map(|(limit, used, max)| limit.at("the cluster", (used, max)))
    }
}
