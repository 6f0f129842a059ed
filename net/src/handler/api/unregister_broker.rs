//! UnregisterBroker (key 64): removes a decommissioned broker from the cluster (KIP-631).

use crate::{
    handler::shared::{Broker, Peer, filled},
    wire::{
        ErrorCode,
        typed::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse},
    },
};

/// The only brokers are the nodes of this host. Kafka forgets the one that is asked as well, which
/// leaves all of its partitions without a leader until it is started again; here it stays.
pub(in crate::handler) async fn unregister_broker(
    broker: &Broker,
    _peer: &Peer,
    _version: i16,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    let id = request.broker_id;
    let (error, text) = if broker.nodes.ids().any(|own| own == id) {
        let text = format!("Broker {id} is running and cannot be unregistered.");
        (ErrorCode::InvalidRequest, text)
    } else {
        (ErrorCode::BrokerIdNotRegistered, format!("Broker ID {id} is not currently registered"))
    };
    filled!(UnregisterBrokerResponse { error_code: error.code(), error_message: Some(text.into()) })
}
