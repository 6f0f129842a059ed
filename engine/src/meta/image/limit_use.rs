//! How much of the limits on metadata an image uses.

use super::Image;
use crate::{
    limits::{
        ACL_TOTAL_BYTES_MAX, ACLS_MAX, GROUPS_WITH_SETTINGS_MAX, PARTITIONS_MAX,
        QUOTA_ENTITIES_MAX, SCRAM_CREDENTIALS_MAX,
    },
    types::{Limit, LimitUse},
};

impl Image {
    pub(crate) fn limit_use(&self) -> [LimitUse; 6] {
        let credentials = self.credentials.values().map(|users| users.len()).sum();
        [
            (Limit::PARTITIONS, self.partitions, PARTITIONS_MAX),
            (Limit::ACLS, self.acls.count(), ACLS_MAX),
            (Limit::ACL_BYTES, self.acls.text_bytes(), ACL_TOTAL_BYTES_MAX),
            (Limit::SCRAM_CREDENTIALS, credentials, SCRAM_CREDENTIALS_MAX),
            (Limit::GROUP_SETTINGS, self.group_count(), GROUPS_WITH_SETTINGS_MAX),
            (Limit::QUOTAS, self.quotas.len(), QUOTA_ENTITIES_MAX),
        ]
        .map(|(limit, used, max)| limit.at("the cluster", (used, max)))
    }
}
