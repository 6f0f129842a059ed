//! What the settings of each node forbid the whole cluster, as its members have published it.

use super::Image;
use crate::{
    config::{RESTRICTIONS, Restriction},
    types::NodeId,
};

impl Image {
    /// Whether the settings of `node` have this restriction.
    pub(crate) fn is_restricted(&self, node: NodeId, restriction: Restriction) -> bool {
        if node == self.node_id {
            return self.config.has_restriction(restriction);
        }
        let published = self.dynamic_setting(node, RESTRICTIONS).unwrap_or_default();
        published.split(',').any(|it| it == restriction.name())
    }

    /// Whether `node` is neither decommissioned nor cordoned.
    pub(crate) fn takes_new_replicas(&self, node: NodeId) -> bool {
        let is_decommissioned =
            self.is_replicated() && self.config.cluster.nodes.is_decommissioned(node);
        !is_decommissioned && !self.is_restricted(node, Restriction::Cordoned)
    }

    /// A node that has `delete.topic.enable=false`. One that has left the cluster does not count.
    pub(crate) fn forbidder_of_deletion(&self) -> Option<NodeId> {
        let controllers = self.controller_runs().map(|it| it.node);
        let voters = controllers.filter(|it| !self.config.cluster.nodes.is_removed_voter(*it));
        let brokers = self.brokers().map(|it| it.node);
        let mut nodes = [self.node_id].into_iter().chain(brokers).chain(voters);
        nodes.find(|it| self.is_restricted(*it, Restriction::NoTopicDeletion))
    }

    /// Whether the other members know the current restrictions of this one.
    #[must_use]
    pub fn has_published_restrictions(&self) -> bool {
        self.dynamic_setting(self.node_id, RESTRICTIONS) == self.config.restrictions().as_deref()
    }
}
