//! A proxy that makes a Millrace look like Kafka, and plays the rules of other products.

use std::{
    io::{self, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Mutex, MutexGuard},
    thread,
};

use millrace_engine::io::buf::{Chain, Pool, Slice};
use millrace_net::wire::{
    ApiKey, Cursor, Decode, Encoder, ErrorCode, RequestHeader,
    typed::{
        describe_configs::DescribeConfigsResponse,
        incremental_alter_configs::{
            IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
        },
        list_groups::ListGroupsResponse,
        metadata::MetadataResponse,
    },
};
use millrace_tests::broker::{Broker, Options};

use super::sides::{Sides, options};

#[derive(Clone, Default)]
pub(crate) struct Rules {
    /// The settings of this topic cannot be changed, as with Redpanda's `_schemas`.
    pub protected: Option<&'static str>,
    /// The same, but a validation passes.
    pub surprising: Option<&'static str>,
    /// No topic may change `compression.type`.
    pub has_fixed_codec: bool,
    /// Only groups with members are listed.
    pub hides_empty_groups: bool,
    /// Metadata has no topic IDs, as before Kafka 2.8.
    pub hides_topic_ids: bool,
    /// It lacks some APIs that came after Kafka 2.5.
    pub is_old: bool,
    /// Each partition claims this many more replicas.
    pub followers: i32,
    /// They are not in sync.
    pub is_lagging: bool,
    /// All topics report these settings, or lack those with an empty value.
    pub settings: Vec<(&'static str, &'static str)>,
}

pub(crate) struct Vendor {
    rules: Arc<Mutex<Rules>>,
    _broker: Broker,
}

impl Vendor {
    /// A source with these rules, and a single node as the target.
    pub(crate) fn start(rules: Rules) -> (Sides, Self, Broker) {
        let target = Broker::start(options().with("log.cleaner.backoff.ms", "50"));
        let (sides, vendor) = Self::before(rules, target.bootstrap());
        (sides, vendor, target)
    }

    pub(crate) fn before(rules: Rules, target: String) -> (Sides, Self) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("bound");
        let broker = Broker::start(Options { advertised_port: Some(address.port()), ..options() });
        let (shared, upstream) = (Arc::new(Mutex::new(rules)), broker.address());
        let rules = shared.clone();
        thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let rules = shared.clone();
                thread::spawn(move || relay(client, upstream, &rules));
            }
        });
        (Sides::between(address.to_string(), target), Self { rules, _broker: broker })
    }

    pub(crate) fn rules(&self) -> MutexGuard<'_, Rules> {
        self.rules.lock().expect("no panic")
    }
}

fn relay(mut client: TcpStream, upstream: SocketAddr, rules: &Mutex<Rules>) -> io::Result<()> {
    let (mut broker, mut encoder) =
        (TcpStream::connect(upstream)?, Encoder::new(Pool::new(8 << 20)));
    client.set_nodelay(true)?;
    loop {
        let mut request = read_frame(&mut client)?;
        let rules = rules.lock().expect("no panic").clone();
        let header = rules.rewrite_request(&mut request);
        broker.write_all(&framed(&request))?;
        let response = read_frame(&mut broker)?;
        let rewritten = header.and_then(|it| rules.rewrite_response(it, &response, &mut encoder));
        client.write_all(&rewritten.unwrap_or_else(|| framed(&response)))?;
    }
}

pub(crate) fn read_frame(socket: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    socket.read_exact(&mut length)?;
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    socket.read_exact(&mut frame).map(|()| frame)
}

pub(crate) fn framed(body: &[u8]) -> Vec<u8> {
    [&u32::try_from(body.len()).expect("a small frame").to_be_bytes(), body].concat()
}

/// Turns the first `name` into capitals, so that the broker does not know it.
fn hide(frame: &mut [u8], name: &str) {
    if let Some(at) = frame.windows(name.len()).position(|it| it == name.as_bytes()) {
        frame[at..at + name.len()].make_ascii_uppercase();
    }
}

impl Rules {
    /// Returns the API, the version and the correlation ID.
    fn rewrite_request(&self, frame: &mut [u8]) -> Option<(ApiKey, i16, i32)> {
        let chain = Chain::from(Slice::copy_of(frame));
        let mut body = Cursor::new(&chain);
        let RequestHeader { key, version, correlation_id, .. } =
            RequestHeader::read(&mut body).ok()?;
        if key == ApiKey::ApiVersions {
            hide(frame, "millrace.mirror");
        } else if key == ApiKey::IncrementalAlterConfigs {
            let request = IncrementalAlterConfigsRequest::read(body, version).ok()?;
            let surprising = self.surprising.filter(|_| !request.validate_only);
            for it in &request.resources {
                let name = it.resource_name.as_str();
                let is_refused = it.configs.iter().any(|it| {
                    let change = (it.name.as_str(), it.value.as_deref());
                    change == ("max.message.bytes", Some("0"))
                        || self.has_fixed_codec && change.0 == "compression.type"
                });
                if is_refused || [self.protected, surprising].contains(&Some(name)) {
                    hide(frame, name);
                }
            }
        }
        Some((key, version, correlation_id))
    }

    fn rewrite_response(
        &self,
        (key, version, id): (ApiKey, i16, i32),
        frame: &[u8],
        out: &mut Encoder,
    ) -> Option<Vec<u8>> {
        // The tools use the flexible versions, whose header has five bytes.
        let chain = Chain::from(Slice::copy_of(frame.get(5..)?));
        let mut body = Cursor::new(&chain);
        body.set_flexible(true);
        let encoded = match key {
            ApiKey::ApiVersions if self.is_old => return Some(framed(&without_newer_apis(frame))),
            ApiKey::ListGroups if self.hides_empty_groups => {
                let mut response = ListGroupsResponse::read(body, version).ok()?;
                response.groups.retain(|it| it.group_state.as_str() != "Empty");
                out.response(version, id, &response)
            }
            ApiKey::Metadata if self.hides_topic_ids => {
                let mut response = MetadataResponse::read(body, version).ok()?;
                response.topics.iter_mut().for_each(|it| it.topic_id = Default::default());
                out.response(version, id, &response)
            }
            ApiKey::Metadata if self.followers > 0 => {
                let mut response = MetadataResponse::read(body, version).ok()?;
                for it in response.topics.iter_mut().flat_map(|it| &mut it.partitions) {
                    it.replica_nodes.extend(100..100 + self.followers);
                    it.isr_nodes.extend((100..100 + self.followers).filter(|_| !self.is_lagging));
                }
                out.response(version, id, &response)
            }
            ApiKey::IncrementalAlterConfigs => {
                let mut response = IncrementalAlterConfigsResponse::read(body, version).ok()?;
                for it in &mut response.responses {
                    let name = it.resource_name.as_str().to_lowercase();
                    if name != it.resource_name.as_str() {
                        (it.resource_name, it.error_message) = (name.into(), None);
                        it.error_code = ErrorCode::PolicyViolation.code();
                    }
                }
                out.response(version, id, &response)
            }
            ApiKey::DescribeConfigs if !self.settings.is_empty() => {
                let response = DescribeConfigsResponse::read(body, version).ok()?;
                out.response(version, id, &self.with_settings(response))
            }
            _ => return None,
        };
        Some(encoded.expect("it can be encoded").to_vec())
    }

    fn with_settings(&self, mut response: DescribeConfigsResponse) -> DescribeConfigsResponse {
        for result in &mut response.results {
            for &(name, value) in &self.settings {
                result.configs.retain(|it| it.name.as_str() != name);
                if !value.is_empty() {
                    result.configs.push(Default::default());
                    let entry = result.configs.last_mut().expect("just added");
                    (entry.name, entry.value) = (name.into(), Some(value.into()));
                }
            }
        }
        response
    }
}

/// Gives some APIs an unknown key. Each entry has seven bytes, and follows the count.
fn without_newer_apis(frame: &[u8]) -> Vec<u8> {
    let newer = [
        ApiKey::DescribeClientQuotas,
        ApiKey::DescribeCluster,
        ApiKey::ListTransactions,
        ApiKey::ListConfigResources,
    ];
    let (mut frame, count) = (frame.to_vec(), usize::from(frame[6]).saturating_sub(1));
    for entry in frame[7..].as_chunks_mut::<7>().0.iter_mut().take(count) {
        if newer.iter().any(|it| it.code().to_be_bytes() == entry[..2]) {
            entry[0] = 0x70;
        }
    }
    frame
}
