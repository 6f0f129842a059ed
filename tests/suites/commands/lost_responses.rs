//! Commands whose response is lost or late, while other clients go on.

use std::{
    fs,
    io::{self, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Mutex, mpsc},
    thread,
};

use millrace_net::wire::{ApiKey, ErrorCode};
use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    cluster::{Cluster, eventually},
    cluster_admin::STEADY,
    command::done,
    kernel::Signal,
    wire::Connection,
};

use super::partial_results::{Ended, ended};

/// Runs after the broker has responded to the next request of an API. Returns whether the client
/// gets that response.
type Trap = (ApiKey, Box<dyn FnOnce() -> bool + Send>);

/// A broker that clients reach through a proxy.
struct Site {
    broker: Broker,
    server: String,
    trap: Arc<Mutex<Option<Trap>>>,
}

impl Site {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("bound above");
        let options = Options { advertised_port: Some(address.port()), ..Options::default() };
        let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        let options = options.with_shards(1).with("offsets.topic.num.partitions", "1");
        let options = options.with("authorizer.class.name", authorizer);
        let broker = Broker::start(options.with("super.users", "User:ANONYMOUS"));
        let trap = start_proxy(listener, broker.address());
        Self { broker, server: address.to_string(), trap }
    }

    fn done(&self, line: &str) -> String {
        let it = ended(&self.server, line);
        assert_eq!(it.code, Some(0), "{line}: {it:?}");
        it.printed
    }

    fn run(&self, line: &str, api: ApiKey, trap: impl FnOnce() -> bool + Send + 'static) -> Ended {
        *self.trap.lock().expect("no panic") = Some((api, Box::new(trap)));
        let it = ended(&self.server, line);
        assert!(self.trap.lock().expect("no panic").is_none(), "{line} sent no {api:?}: {it:?}");
        it
    }
}

fn start_proxy(listener: TcpListener, upstream: SocketAddr) -> Arc<Mutex<Option<Trap>>> {
    let trap = Arc::new(Mutex::new(None));
    let shared = trap.clone();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let trap = shared.clone();
            thread::spawn(move || relay(client, upstream, &trap));
        }
    });
    trap
}

/// It gives a topic named `stale` the error of a broker whose metadata is stale.
fn relay(mut client: TcpStream, to: SocketAddr, trap: &Mutex<Option<Trap>>) -> io::Result<()> {
    let mut broker = TcpStream::connect(to)?;
    loop {
        let request = read_frame(&mut client)?;
        broker.write_all(&request)?;
        let mut response = read_frame(&mut broker)?;
        let api = ApiKey::from_i16(i16::from_be_bytes([request[4], request[5]]));
        if api == Some(ApiKey::Metadata)
            && let Some(at) = response.windows(8).position(|it| it == b"\0\0\x06stale")
        {
            response[at..at + 2]
                .copy_from_slice(&ErrorCode::LeaderNotAvailable.code().to_be_bytes());
        }
        let sprung = trap.lock().expect("no panic").take_if(|it| Some(it.0) == api);
        if sprung.is_some_and(|(_, delivers)| !delivers()) {
            return Ok(());
        }
        client.write_all(&response)?;
    }
}

fn read_frame(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut frame = length.to_vec();
    frame.resize(4 + u32::from_be_bytes(length) as usize, 0);
    stream.read_exact(&mut frame[4..])?;
    Ok(frame)
}

#[test]
fn a_retry_does_not_fail_because_of_its_own_first_attempt() {
    let site = Site::start();
    site.done("topics create old");
    site.done("groups reset-offsets g old --to-latest --execute");
    site.done("users set --user u --password secret");
    site.done("acls add --allow-principal User:u --operation Read --topic old");
    let cases = [
        ("topics create t --partitions 2", ApiKey::CreateTopics, 0),
        ("topics alter t --partitions 3", ApiKey::CreatePartitions, 0),
        ("topics delete t", ApiKey::DeleteTopics, 0),
        ("groups delete g", ApiKey::DeleteGroups, 0),
        ("users delete --user u", ApiKey::AlterUserScramCredentials, 0),
        ("acls remove --topic old --force", ApiKey::DeleteAcls, 0),
        // These fail with or without a lost response.
        ("topics create old", ApiKey::CreateTopics, 1),
        ("topics alter old --partitions 1", ApiKey::CreatePartitions, 1),
        ("topics delete absent", ApiKey::DeleteTopics, 1),
    ];
    let wrong = cases.into_iter().filter_map(|(line, api, code)| {
        let it = site.run(line, api, || false);
        (it.code != Some(code) || it.said.contains("no ACL")).then(|| format!("{line}: {it:?}"))
    });
    assert_eq!(Vec::from_iter(wrong), [""; 0]);
    assert_eq!(site.done("topics list --exclude-internal"), "old\n");
}

#[test]
fn a_repeated_deletion_spares_a_new_topic_of_that_name() {
    let site = Site::start();
    site.done("topics create t");
    let address = site.broker.address();
    let deleted = site.run("topics delete t", ApiKey::DeleteTopics, move || {
        Connection::open(address).and_then(|mut it| it.create_topic("t", 2)).expect("it is gone");
        false
    });
    assert_eq!(deleted.code, Some(0), "{deleted:?}");
    assert_eq!(site.done("offsets get t"), "t:0:0\nt:1:0\n");
}

#[test]
fn a_shift_is_not_applied_to_offsets_that_have_changed() {
    let site = Site::start();
    done(&site.broker, &["produce", "t"], "a\nb\nc\n");
    site.done("groups reset-offsets g t --to-offset 1 --execute");
    let server = site.server.clone();
    let shift = "groups reset-offsets g t --shift-by 1 --execute";
    let shifted = site.run(shift, ApiKey::ListOffsets, move || {
        ended(&server, "groups reset-offsets g t --to-latest --execute").code == Some(0)
    });
    assert!(shifted.code == Some(1) && shifted.said.contains("have changed"), "{shifted:?}");
    assert_eq!(site.done("groups reset-offsets g t --to-current --export"), "t,0,3\n");
}

#[test]
fn a_consumer_does_not_take_a_silent_leader_for_the_end() {
    let site = Site::start();
    done(&site.broker, &["produce", "t"], "a\nb\n");
    let consume = "consume t --from-beginning --timeout-ms 1";
    let (release, held) = mpsc::sync_channel::<()>(1);
    let line = format!("{consume} --consumer-property default.api.timeout.ms=4000");
    let silent = site.run(&line, ApiKey::Fetch, move || held.recv().is_ok());
    drop(release);
    assert!(silent.code == Some(1) && silent.said.ends_with("missing: t-0\n"), "{silent:?}");
    // A leader that is only slower than the limit is waited for.
    assert_eq!(site.done(consume), "a\nb\n");
}

#[test]
fn no_plan_is_made_from_stale_metadata() {
    let site = Site::start();
    site.done("topics create stale");
    for command in ["balance", "drain --broker 1", "decommission --broker 1"] {
        eventually("the broker responds in time", || {
            let it = ended(&site.server, &format!("cluster {command} --dry-run --timeout-ms 1s"));
            assert_eq!(it.code, Some(1), "{command}: {it:?}");
            it.said.contains("topic stale").then_some(())
        });
    }
    assert!(ended(&site.server, "cluster status").printed.contains(&site.server));
}

#[test]
fn a_repeated_cancellation_succeeds() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let server = listener.local_addr().expect("bound above").to_string();
    let mut cluster = Cluster::configure(&["127.0.0.1"; 2], 1, &STEADY);
    cluster.node(1).set("advertised.listeners", &format!("PLAINTEXT://{server}"));
    let trap = start_proxy(listener, cluster.node(1).address());
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("t", &[&[1]], &[]);
    assert!(cluster.node(2).stop(Signal::Terminate).success());
    cluster.wait_for_brokers();
    assert_eq!(cluster.reassign("t", 0, Some(&[2])), ErrorCode::None);
    let folder = fresh_folder("cancel");
    let file = folder.path().join("plan.json");
    let plan = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[2]}]}"#;
    fs::write(&file, plan).expect("our own folder");
    *trap.lock().expect("no panic") =
        Some((ApiKey::AlterPartitionReassignments, Box::new(|| false)));
    let line = format!("cluster reassign --cancel --reassignment-json-file {}", file.display());
    let it = ended(&server, &line);
    assert!(it.code == Some(0) && it.printed.contains("Successfully cancelled"), "{it:?}");
    assert!(trap.lock().expect("no panic").is_none(), "a response was lost");
}
