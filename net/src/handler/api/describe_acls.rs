//! DescribeAcls (key 29), as Kafka answers it without an authorizer. MirrorMaker takes
//! SECURITY_DISABLED to mean that there are no ACLs to copy. It logs other failures as errors.

use crate::{
    handler::shared::{Broker, Peer, filled},
    wire::{
        ErrorCode,
        typed::describe_acls::{DescribeAclsRequest, DescribeAclsResponse},
    },
};

pub(in crate::handler) async fn describe_acls(
    _broker: &Broker,
    _peer: &Peer,
    _version: i16,
    _request: DescribeAclsRequest,
) -> DescribeAclsResponse {
    filled!(DescribeAclsResponse {
        error_code: ErrorCode::SecurityDisabled.code(),
        error_message: Some("No Authorizer is configured on the broker".into()),
    })
}
