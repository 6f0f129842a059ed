//! Subscriptions to client metrics (KIP-714), which are settings of their own resource type.

use super::{Admin, AlterOp, ConfigEntry, checked};
use crate::{error::Result, wire::typed::list_config_resources::ListConfigResourcesRequest};

const RESOURCE_TYPE: i8 = 16;

impl Admin {
    /// Lists the names of the subscriptions, sorted.
    ///
    /// # Errors
    /// The broker's error.
    pub fn list_client_metrics(&mut self) -> Result<Vec<String>> {
        let request = |version: i16| {
            let mut request = ListConfigResourcesRequest::default();
            // Version 0 lists only this type.
            request.resource_types.extend((version > 0).then_some(RESOURCE_TYPE));
            request
        };
        let listed = self.call(|links, deadline| {
            let response = links.call_any_as(i16::MAX, request, deadline)?;
            checked(response.error_code, None).map(|()| response.config_resources)
        })?;
        let mut names = Vec::from_iter(listed.into_iter().map(|it| it.resource_name.into_string()));
        names.sort_unstable();
        Ok(names)
    }

    /// Describes `metrics`, `interval.ms` and `match` of a subscription.
    ///
    /// # Errors
    /// The broker's error.
    pub fn describe_client_metrics(&mut self, name: &str) -> Result<Vec<ConfigEntry>> {
        self.describe_resource((RESOURCE_TYPE, name), None, None)
    }

    /// Changes a subscription, which exists while it has a setting.
    ///
    /// # Errors
    /// The broker's error, for example for a value out of range.
    pub fn alter_client_metrics(&mut self, name: &str, changes: &[AlterOp]) -> Result<()> {
        self.alter_resource((RESOURCE_TYPE, name), None, changes)
    }
}
