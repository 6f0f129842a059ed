//! UnregisterBroker (key 64): removes a decommissioned broker from the cluster (KIP-631).

use millrace_engine::{meta::Command, types::NodeId};

use crate::{
    handler::shared::{Context, errors::code_of_refusal, filled, metadata_commands::submit},
    wire::{
        ErrorCode,
        typed::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse},
    },
};

/// Only a broker that has stopped and has no replicas is removed. Kafka removes any, which leaves
/// its partitions without a leader until it is started again.
pub(in crate::handler) async fn unregister_broker(
    Context { broker, .. }: Context<'_>,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    let id = request.broker_id;
    let (error, text) = if broker.nodes.ids().any(|own| own == id) {
        let text = format!("Broker {id} is running and cannot be unregistered.");
        (ErrorCode::InvalidRequest, text)
    } else if broker.image().broker(NodeId(id)).is_some() {
        match submit(broker, Command::UnregisterBroker(NodeId(id))).await {
            Ok(_) => return filled!(UnregisterBrokerResponse { error_message: None }),
            Err(refusal) => (code_of_refusal(&refusal), refusal.message().to_owned()),
        }
    } else {
        (ErrorCode::BrokerIdNotRegistered, format!("Broker ID {id} is not currently registered"))
    };
    filled!(UnregisterBrokerResponse { error_code: error.code(), error_message: Some(text.into()) })
}
