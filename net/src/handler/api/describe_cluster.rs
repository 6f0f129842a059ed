//! DescribeCluster (key 60): the cluster id, the controller and the brokers.

use millrace_engine::acl::Resource;

use crate::{
    handler::shared::{Context, Guard, filled},
    wire::{
        ApiKey, ErrorCode,
        typed::describe_cluster::{
            DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
        },
    },
};

/// KIP-919's types of endpoints.
const BROKERS: i8 = 1;
pub(in crate::handler) const CONTROLLERS: i8 = 2;

pub(in crate::handler) async fn describe_cluster(
    Context { broker, peer, version, .. }: Context<'_>,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    let image = broker.image();
    if let Some(refusal) = check_endpoint_type(BROKERS, version, &request) {
        return refusal;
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
        controller_id: broker.controller_id(peer),
        brokers: brokers.collect(),
        cluster_authorized_operations: Guard::new(&image, peer, ApiKey::DescribeCluster)
            .operations(Resource::CLUSTER, request.include_cluster_authorized_operations),
    })
}

/// The refusal of a request that is not meant for a listener of the type `own`.
pub(in crate::handler) fn check_endpoint_type(
    own: i8,
    version: i16,
    request: &DescribeClusterRequest,
) -> Option<DescribeClusterResponse> {
    let name = |kind| if kind == BROKERS { "BROKER" } else { "CONTROLLER" };
    let (error, text) = match request.endpoint_type {
        wanted if wanted == own => return None,
        wanted @ (BROKERS | CONTROLLERS) => (
            ErrorCode::MismatchedEndpointType,
            format!(
                "The request was sent to an endpoint of type {}, but we wanted an endpoint of \
                 type {}",
                name(own),
                name(wanted)
            ),
        ),
        other => (ErrorCode::UnsupportedEndpointType, format!("Unsupported endpoint type {other}")),
    };
    // Clients of version 0 know neither error.
    Some(refused(if version == 0 { ErrorCode::InvalidRequest } else { error }, text))
}

pub(in crate::handler) fn refused(error: ErrorCode, text: String) -> DescribeClusterResponse {
    filled!(DescribeClusterResponse {
        error_code: error.code(),
        error_message: Some(text.into()),
        endpoint_type: BROKERS,
    })
}
