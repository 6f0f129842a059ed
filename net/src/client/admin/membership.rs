//! Changes the voters of the metadata quorum (KIP-853), and unregisters brokers.

use super::{Admin, checked};
use crate::{
    client::error::Result,
    wire::typed::{
        Uuid, add_raft_voter::AddRaftVoterRequest, remove_raft_voter::RemoveRaftVoterRequest,
        unregister_broker::UnregisterBrokerRequest,
    },
};

impl Admin {
    /// Makes a Millrace node that was removed from the voters a voter again.
    ///
    /// # Errors
    /// If the node already votes, was never removed, or does not catch up in time.
    pub fn add_voter(&mut self, node_id: i32) -> Result<()> {
        let mut request = AddRaftVoterRequest::default();
        (request.cluster_id, request.voter_id) = (None, node_id);
        request.timeout_ms = self.broker_timeout_ms() / 2;
        let response = self.call(|links, deadline| links.call_any(&request, deadline))?;
        checked(response.error_code, response.error_message.as_deref())
    }

    /// Removes a voter, which stays an observer while it runs. [`Admin::describe_quorum`] has its
    /// directory ID. Millrace also takes zeros for it.
    ///
    /// # Errors
    /// If there is no such voter, or the others would have no majority.
    pub fn remove_voter(&mut self, node_id: i32, directory_id: [u8; 16]) -> Result<()> {
        let mut request = RemoveRaftVoterRequest::default();
        (request.cluster_id, request.voter_id) = (None, node_id);
        request.voter_directory_id = Uuid::from_bytes(directory_id);
        let response = self.call(|links, deadline| links.call_any(&request, deadline))?;
        checked(response.error_code, response.error_message.as_deref())
    }

    /// Removes a broker from the metadata.
    ///
    /// # Errors
    /// If it is not registered. Millrace also refuses a broker that runs or has replicas.
    pub fn unregister_broker(&mut self, node_id: i32) -> Result<()> {
        let mut request = UnregisterBrokerRequest::default();
        request.broker_id = node_id;
        self.call(|links, deadline| {
            let response = links.call_any(&request, deadline)?;
            checked(response.error_code, response.error_message.as_deref())
        })
    }
}
