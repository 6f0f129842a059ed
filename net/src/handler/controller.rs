//! The APIs of the controller listener: what an admin client needs to describe the quorum
//! (KIP-919). They need no shard, and work before the node has joined its cluster.

use std::{
    cell::RefCell,
    net::IpAddr,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use millrace_engine::{
    acl::Resource,
    cluster::{NodeOptions, SharedStatus},
    config::BrokerConfig,
    io::{
        Clock,
        buf::{Chain, Pool},
        runtime::RealEnv,
    },
    limits::CONTROLLER_REQUEST_BYTES_MAX,
    meta::Image,
    types::NodeId,
};

use super::{
    LoginTurns,
    api::{api_versions, describe_cluster, describe_quorum, sasl},
    shared::{Guard, Operation, Peer, filled},
};
use crate::{
    security::{ListenerSecurity, PeerSecurity, scram::stored_or_decoy},
    wire::{
        ApiKey, Cursor, Decode, DecodeError, Encoder, ErrorCode, List, Message, RequestHeader,
        api_versions::{ApiVersion, ApiVersionsResponse, Query},
        typed::{
            describe_cluster::{
                DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
            },
            describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse},
            sasl_authenticate::SaslAuthenticateRequest,
            sasl_handshake::SaslHandshakeRequest,
        },
    },
};

const SERVED: &[ApiVersion] = &[
    ApiVersion::of(ApiKey::SaslHandshake.api()),
    ApiVersion::of(ApiKey::ApiVersions.api()),
    ApiVersion::of(ApiKey::SaslAuthenticate.api()),
    ApiVersion::of(ApiKey::DescribeQuorum.api()),
    ApiVersion::of(ApiKey::DescribeCluster.api()),
];

const DENIED: ErrorCode = ErrorCode::ClusterAuthorizationFailed;

/// What the control thread shares with the thread that serves the clients.
pub(crate) struct ControllerState {
    config: Arc<BrokerConfig>,
    node: NodeId,
    /// That of the log directories, unless they are new.
    cluster_id: Option<String>,
    status: SharedStatus,
    listener: Arc<ListenerSecurity>,
    /// It has the SCRAM users that the settings name.
    peers: Option<Arc<PeerSecurity>>,
    /// Only held to copy or replace the pointer.
    image: Mutex<Option<Arc<Image>>>,
    /// Until then the node replays old changes, whose ACLs and passwords may be revoked.
    has_joined: AtomicBool,
}

impl ControllerState {
    /// `peers` is `None` if the listener is plaintext. Returns `None` if it can take no clients.
    pub(crate) fn new(options: &NodeOptions, peers: Option<Arc<PeerSecurity>>) -> Option<Self> {
        Some(Self {
            config: options.config.clone(),
            node: options.member.node,
            cluster_id: options.cluster_id.clone(),
            status: options.status.clone(),
            listener: peers.as_ref().map_or(Some(Arc::default()), |it| it.kafka_clients())?,
            peers,
            image: Mutex::default(),
            has_joined: AtomicBool::new(false),
        })
    }

    pub(crate) fn config(&self) -> &BrokerConfig {
        &self.config
    }

    pub(crate) fn publish(&self, image: Arc<Image>) {
        let before = self.image.lock().unwrap_or_else(PoisonError::into_inner).replace(image);
        // Freeing an image takes time, so it happens after the lock is released.
        drop(before);
    }

    /// The node has caught up with `image`, so its metadata decides about clients from now on.
    pub(crate) fn begin(&self, image: Arc<Image>) {
        self.image.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(image);
        self.has_joined.store(true, Ordering::Release);
    }

    fn latest(&self) -> Option<Arc<Image>> {
        self.image.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The metadata, once the node has caught up.
    fn current(&self) -> Option<Arc<Image>> {
        self.has_joined.load(Ordering::Acquire).then(|| self.latest())?
    }

    /// Checks an operation on the cluster. The error is the message of the response.
    fn authorize(&self, peer: &Peer, key: ApiKey, operation: Operation) -> Result<(), String> {
        let (user, name) = (format!("User:{}", peer.user()), operation.name());
        if let Some(image) = self.current() {
            let decision = Guard::new(&image, peer, key).require(operation, Resource::CLUSTER);
            return decision.map_err(|_| format!("{user} needs {name} on the cluster."));
        }
        if self.config.security.authorizer.as_ref().is_none_or(|it| it.super_users.contains(&user))
        {
            return Ok(());
        }
        peer.audit().denied(&peer.actor(), key, name, &Resource::CLUSTER);
        Err("Only super.users are allowed until this node has joined the quorum.".into())
    }
}

/// The handlers of the thread that serves the controller listener's clients.
pub(crate) struct Controller {
    state: Arc<ControllerState>,
    env: RealEnv,
    encoder: RefCell<Encoder>,
    logins: LoginTurns,
}

impl Controller {
    pub(crate) fn new(state: Arc<ControllerState>, env: RealEnv, pool: Pool) -> Self {
        let encoder = RefCell::new(Encoder::for_answers(pool));
        Self { state, env, encoder, logins: LoginTurns::default() }
    }

    pub(crate) fn new_peer(&self, address: IpAddr) -> Peer {
        Peer::secured(0, address, self.state.listener.clone())
    }

    /// The response to a request. `None` closes the connection, and so does an error.
    pub(crate) async fn respond(
        &self,
        peer: &Peer,
        frame: &Chain,
    ) -> Result<Option<Chain>, DecodeError> {
        let mut body = Cursor::new(frame);
        let header = RequestHeader::read(&mut body)?;
        let (key, version, cap_bytes) = (header.key, header.version, CONTROLLER_REQUEST_BYTES_MAX);
        let is_deleted = self.state.current().is_some_and(|it| peer.expire_if_deleted(&it));
        if is_deleted || !peer.admits(key, &self.env) {
            return Ok(None);
        }
        // A request decodes to many times its size. Only one with a token needs to be long.
        if frame.len() > cap_bytes && key != ApiKey::SaslAuthenticate {
            let claimed = i32::try_from(frame.len()).unwrap_or(i32::MAX);
            return Err(DecodeError::FrameLength { claimed, cap_bytes });
        }
        Ok(match key {
            ApiKey::ApiVersions => self.api_versions(peer, &header, &Query::read(body, version)?),
            ApiKey::SaslHandshake => {
                let request = SaslHandshakeRequest::read(body, version)?;
                self.encode(&header, &sasl::handshake(peer, version, &request))
            }
            ApiKey::SaslAuthenticate => {
                let message = SaslAuthenticateRequest::read(body, version)?.auth_bytes.to_vec();
                let step = self.sasl_step(peer, message).await;
                self.encode(&header, &sasl::response_to(step))
            }
            ApiKey::DescribeCluster => {
                let request = DescribeClusterRequest::read(body, version)?;
                self.encode(&header, &self.describe_cluster(peer, version, &request))
            }
            ApiKey::DescribeQuorum => {
                let request = DescribeQuorumRequest::read(body, version)?;
                self.encode(&header, &self.describe_quorum(peer, version, request))
            }
            _ => return Err(DecodeError::UnknownApi(key.code())),
        })
    }

    /// Takes one SASL message. The SCRAM users of the settings come before those of the metadata.
    pub(crate) async fn sasl_step(&self, peer: &Peer, message: Vec<u8>) -> sasl::Step {
        let (peers, image) = (self.state.peers.clone(), self.state.current());
        let stored = image.clone();
        let users = move |user: &str, hash| {
            let of_node = peers.as_ref().and_then(|peers| peers.client_credential(user, hash));
            of_node.or_else(|| stored_or_decoy(stored.as_ref()?, user, hash))
        };
        let step = sasl::step_with(&self.env, &self.logins, peer, message, users).await;
        step.inspect(|_| image.iter().for_each(|it| peer.login.note_credential(it)))
    }

    fn encode(&self, header: &RequestHeader<'_>, response: &impl Message) -> Option<Chain> {
        self.encoder.borrow_mut().response(header.version, header.correlation_id, response).ok()
    }

    fn api_versions(
        &self,
        peer: &Peer,
        header: &RequestHeader<'_>,
        query: &Query<'_>,
    ) -> Option<Chain> {
        let image = self.state.current();
        let finalized = image.as_deref().map(api_versions::finalized).unwrap_or_default();
        let mut served = ApiVersionsResponse::served();
        served.api_keys = List::Values(SERVED);
        if let Some(image) = &image {
            api_versions::add_features(&mut served, image, &finalized);
        }
        let (version, response) = api_versions::response_to(peer, query, header.version, served);
        self.encoder.borrow_mut().response(version, header.correlation_id, &response).ok()
    }

    fn describe_cluster(
        &self,
        peer: &Peer,
        version: i16,
        request: &DescribeClusterRequest,
    ) -> DescribeClusterResponse {
        let (state, key, own) =
            (&self.state, ApiKey::DescribeCluster, describe_cluster::CONTROLLERS);
        // Kafka asks for this much on a controller, and for nothing on a broker.
        if let Err(message) = state.authorize(peer, key, Operation::Alter) {
            return describe_cluster::refused(DENIED, message);
        }
        if let Some(refusal) = describe_cluster::check_endpoint_type(own, version, request) {
            return refusal;
        }
        let quorum = state.status.quorum();
        let voters = quorum.members.iter().filter(|member| member.is_voter).filter_map(|voter| {
            let (host, port) = describe_quorum::host_and_port(&voter.address)?;
            let (id, host, port) = (voter.node.0, host.into(), port.into());
            Some(filled!(DescribeClusterBroker { broker_id: id, host: host, port: port }))
        });
        let cluster_id = state.latest().map(|image| image.cluster_id().to_owned());
        let mut response = filled!(DescribeClusterResponse {
            endpoint_type: own,
            cluster_id: cluster_id.or_else(|| state.cluster_id.clone()).unwrap_or_default().into(),
            controller_id: quorum.leader.map_or(-1, |leader| leader.0),
            brokers: voters.collect(),
        });
        if let Some(image) = state.current() {
            response.cluster_authorized_operations = Guard::new(&image, peer, key)
                .operations(Resource::CLUSTER, request.include_cluster_authorized_operations);
        }
        response
    }

    fn describe_quorum(
        &self,
        peer: &Peer,
        version: i16,
        request: DescribeQuorumRequest,
    ) -> DescribeQuorumResponse {
        let ControllerState { config, node, status, .. } = &*self.state;
        if let Err(message) =
            self.state.authorize(peer, ApiKey::DescribeQuorum, Operation::Describe)
        {
            let message = Some(message.into());
            return filled!(DescribeQuorumResponse {
                error_code: DENIED.code(),
                error_message: message
            });
        }
        let (quorum, now_ms) = (status.quorum(), self.env.wall_ms());
        describe_quorum::of_cluster(config, *node, &quorum, now_ms, version, request)
    }
}
