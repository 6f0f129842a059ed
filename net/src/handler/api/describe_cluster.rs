//! DescribeCluster (key 60): the cluster id, the controller and the brokers.

use millrace_engine::acl::Resource;

use crate::{
    handler::shared::{Broker, Guard, Peer, filled},
    wire::{
        ApiKey, ErrorCode,
        typed::describe_cluster::{
            DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
        },
    },
};

/// KIP-919's types of endpoints. Controller listeners do not speak the Kafka protocol here.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(in crate::handler) async fn describe_cluster(
    broker: &Broker,
    peer: &Peer,
    _version: i16,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    let image = broker.image();
    match request.endpoint_type {
        BROKERS => {}
        CONTROLLERS => {
            let text = "The request was sent to an endpoint of type BROKER, but we wanted an \
                        endpoint of type CONTROLLER";
            return refused(ErrorCode::MismatchedEndpointType, text.to_owned());
        }
        other => {
            let text = format!("Unsupported endpoint type {other}");
            return refused(ErrorCode::UnsupportedEndpointType, text);
        }
    }
    let mut nodes = broker.registered_nodes(peer);
    nodes.retain(|node| !node.is_fenced || request.include_fenced_brokers);
    let brokers = nodes.into_iter().map(|node| {
        filled!(DescribeClusterBroker {
            broker_id: node.id,
            host: node.host.into(),
            port: node.port,
            rack: node.rack.map(Into::into),
            is_fenced: node.is_fenced,
        })
    });
    filled!(DescribeClusterResponse {
        endpoint_type: BROKERS,
        cluster_id: image.cluster_id().into(),
        controller_id: broker.controller_id(),
        brokers: brokers.collect(),
        cluster_authorized_operations: Guard::new(&image, peer, ApiKey::DescribeCluster)
            .operations(Resource::CLUSTER, request.include_cluster_authorized_operations),
    })
}

fn refused(error: ErrorCode, text: String) -> DescribeClusterResponse {
    filled!(DescribeClusterResponse {
        error_code: error.code(),
        error_message: Some(text.into()),
        endpoint_type: BROKERS,
    })
}
