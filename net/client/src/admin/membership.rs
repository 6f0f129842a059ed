//! Changes the voters of the metadata quorum (KIP-853), and unregisters brokers.

use super::{Admin, checked, doubt::Doubt};
use crate::{
    error::Result,
    wire::{
        ErrorCode,
        typed::{
            Uuid, add_raft_voter::AddRaftVoterRequest, remove_raft_voter::RemoveRaftVoterRequest,
            unregister_broker::UnregisterBrokerRequest,
        },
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
        let mut doubt = Doubt::default();
        let result = self
            .call(|links, deadline| doubt.note(links.call_any(&request, deadline)))
            .and_then(|response| checked(response.error_code, response.error_message.as_deref()));
        let result = doubt.settle(result, ErrorCode::DuplicateVoter);
        doubt.conclude(result)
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
        let mut doubt = Doubt::default();
        let result = self
            .call(|links, deadline| doubt.note(links.call_any(&request, deadline)))
            .and_then(|response| checked(response.error_code, response.error_message.as_deref()));
        let result = doubt.settle(result, ErrorCode::VoterNotFound);
        doubt.conclude(result)
    }

    /// Removes a broker from the metadata.
    ///
    /// # Errors
    /// If it is not registered. Millrace also refuses a broker that runs or has replicas.
    pub fn unregister_broker(&mut self, node_id: i32) -> Result<()> {
        let mut request = UnregisterBrokerRequest::default();
        request.broker_id = node_id;
        self.change(ErrorCode::BrokerIdNotRegistered, |links, deadline| {
            let response = links.call_any(&request, deadline)?;
            checked(response.error_code, response.error_message.as_deref())
        })
    }
}
