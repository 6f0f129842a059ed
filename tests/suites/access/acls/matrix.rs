//! Calls every API of the handler table as users with and without its permission, and compares the
//! results with those recorded from Apache Kafka.
//!
//! A user is named after its permissions: `ReadGroup-ReadTopic` has just these two, and
//! `not-ReadTopic` is denied this one and allowed all else. The recording lists the user `none`,
//! and the users whose result differs from that.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    net::SocketAddr,
    thread,
    time::Duration,
};

use millrace_engine::acl::{
    CLUSTER_NAME,
    Operation::{self, All, Delete, Describe, Read, Write},
    PermissionType::{Allow, Deny},
    ResourceType::{self, Cluster, Group, Topic, TransactionalId},
};
use millrace_net::{
    handler::{Permission, ROWS, Row},
    wire::{
        ApiKey, SERVED_APIS,
        typed::{create_acls::AclCreation, find_coordinator::FindCoordinatorRequest},
    },
};
use millrace_tests::{
    cluster,
    exchange::{Exchange, Stage},
    filled,
    kafka::{Kafka, Options},
};

use super::{
    Client, acl, admin, listed, name_of, new_address,
    probes::{PROBES, Scene},
    secure, settings,
};

const RECORDING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/suites/access/acls/kafka.tsv");

/// What permissions are granted on: the resources of the stage, but none named `hidden`.
const RESOURCES: [(ResourceType, &[&str]); 4] = [
    (Topic, &["records", "altered", "growing", "marked", "made", "deleted", "new*"]),
    (Group, &["members", "consumers", "left", "empty", "transactional", "shown*", "0*"]),
    (Cluster, &[CLUSTER_NAME]),
    (TransactionalId, &["shown", "0*"]),
];

pub(super) type Grant = (Operation, ResourceType);

/// Users with their ACLs, by name.
type Users = BTreeMap<String, Vec<AclCreation>>;

/// The permission of a row, and those for the further resources that its request names.
fn needs(row: &Row) -> Vec<Grant> {
    let Permission::To(operation, kind) = row.permission else { return Vec::new() };
    let further: &[Grant] = match row.api_key {
        ApiKey::OffsetCommit | ApiKey::OffsetDelete | ApiKey::ShareFetch => &[(Read, Topic)],
        ApiKey::OffsetFetch | ApiKey::ConsumerGroupHeartbeat | ApiKey::ConsumerGroupDescribe => {
            &[(Describe, Topic)]
        }
        ApiKey::ShareGroupHeartbeat
        | ApiKey::ShareGroupDescribe
        | ApiKey::DescribeShareGroupOffsets => &[(Describe, Topic)],
        ApiKey::AlterShareGroupOffsets | ApiKey::DeleteShareGroupOffsets => &[(Read, Topic)],
        ApiKey::AddPartitionsToTxn => &[(Write, Topic)],
        ApiKey::StreamsGroupHeartbeat | ApiKey::StreamsGroupDescribe => &[(Describe, Topic)],
        ApiKey::AddOffsetsToTxn => &[(Read, Group)],
        ApiKey::TxnOffsetCommit => &[(Read, Group), (Read, Topic)],
        _ => &[],
    };
    [&[(operation, kind)], further].concat()
}

fn name(grants: &[Grant]) -> String {
    let parts: Vec<_> =
        grants.iter().map(|(operation, kind)| format!("{operation:?}{kind:?}")).collect();
    if parts.is_empty() { "none".to_owned() } else { parts.join("-") }
}

fn granted(grants: &[Grant]) -> (String, Vec<AclCreation>) {
    let (user, mut acls) = (name(grants), Vec::new());
    for (operation, kind) in grants {
        let names = RESOURCES.iter().filter(|it| it.0 == *kind).flat_map(|it| it.1);
        acls.extend(names.map(|name| acl(Allow, &user, *operation, kind.named(name))));
    }
    (user, acls)
}

fn denied(&(operation, kind): &Grant) -> (String, Vec<AclCreation>) {
    let user = format!("not-{}", name(&[(operation, kind)]));
    let every = |kind: ResourceType| kind.named(if kind == Cluster { CLUSTER_NAME } else { "*" });
    let mut acls = RESOURCES.map(|(kind, _)| acl(Allow, &user, All, every(kind))).to_vec();
    acls.push(acl(Deny, &user, operation, every(kind)));
    (user, acls)
}

/// The users with nothing and with exactly `needs`. With `is_thorough` also those that are denied
/// one of the needs, and one for each single permission that there is.
fn users(needs: &[Grant], is_thorough: bool) -> Users {
    let mut users = Users::from([granted(&[]), granted(needs)]);
    if is_thorough {
        users.extend(needs.iter().map(denied).chain([granted(&[(Delete, Cluster)])]));
        for (kind, _) in RESOURCES {
            users.extend(kind.operations().iter().map(|operation| granted(&[(*operation, kind)])));
        }
    }
    users
}

fn all_users() -> Users {
    let needs = ROWS.iter().map(needs).chain(PROBES.iter().map(|probe| probe.needs.to_vec()));
    needs.flat_map(|needs| users(&needs, true)).collect()
}

/// The logged-in users, and their results so far.
struct Run {
    clients: BTreeMap<String, Client>,
    lines: Vec<String>,
}

impl Run {
    /// Runs a case in each version, the last one thoroughly. Versions with one result share a line.
    fn case(
        &mut self,
        case: &str,
        versions: &[i16],
        needs: &[Grant],
        mut call: impl FnMut(&mut Client, i16) -> String,
    ) {
        let mut seen = BTreeMap::<(String, String), Vec<i16>>::new();
        for version in versions {
            let users = users(needs, Some(version) == versions.last()).into_keys();
            let mut call_as =
                |user: &str| call(self.clients.get_mut(user).expect("a user"), *version);
            let results: BTreeMap<_, _> =
                users.map(|user| (user.clone(), call_as(&user))).collect();
            for (user, result) in &results {
                if user == "none" || *result != results["none"] {
                    seen.entry((result.clone(), user.clone())).or_default().push(*version);
                }
            }
        }
        let mut lines = BTreeMap::<_, Vec<_>>::new();
        for ((result, user), versions) in seen {
            lines.entry((versions, result)).or_default().push(user);
        }
        for ((versions, result), users) in lines {
            self.lines.push(format!("{case}\t{versions:?}\t{}\t{result}", users.join(" ")));
        }
    }

    fn row(&mut self, stage: &mut Stage, row: &Row) {
        let key = row.api_key;
        let exchange = Exchange::of(key).unwrap_or_else(|| panic!("{key:?} has no exchange"));
        let versions: Vec<_> = (0..=key.api().max).filter(|it| key.serves(*it)).collect();
        self.case(&format!("{key:?}"), &versions, &needs(row), |client, version| {
            let request = (exchange.request)(stage, version);
            let response = match key {
                // On a user's connection, these would begin a new login.
                ApiKey::SaslHandshake | ApiKey::SaslAuthenticate => {
                    stage.send(&request).expect("a response")
                }
                _ => client.send(&request),
            };
            listed((exchange.codes)(&response, version).expect("valid").into_iter().map(name_of))
        });
    }
}

/// The results of a broker that needs `pause` to apply a change.
fn results(plain: SocketAddr, sasl: SocketAddr, pause: Duration) -> Vec<String> {
    let mut root = Client::anonymous(plain);
    root.create(all_users().into_values().flatten().collect());
    for key_type in [0, 1] {
        root.ask(3, &filled!(FindCoordinatorRequest { key: "any".into(), key_type: key_type }));
    }
    let mut stage = Stage::set_slowly(plain, pause);
    let clients = all_users().into_keys().map(|user| (user.clone(), Client::login(sasl, &user)));
    let mut run = Run { clients: clients.collect(), lines: Vec::new() };
    let mut scene = Scene::set(plain, pause);
    for probe in PROBES {
        run.case(probe.name, probe.versions, probe.needs, |client, version| {
            (probe.call)(&mut scene, client, version)
        });
    }
    ROWS.iter().for_each(|row| run.row(&mut stage, row));
    for (name, step) in admin::STEPS {
        thread::sleep(pause * 10);
        run.lines.push(format!("{name}\t\tANONYMOUS\t{}", step(&mut root)));
    }
    run.lines
}

fn assert_recorded(lines: &[String]) {
    let recording = fs::read_to_string(RECORDING).expect("the recording");
    let kafka: BTreeSet<_> = recording.lines().collect();
    let found: BTreeSet<_> = lines.iter().map(String::as_str).collect();
    let side = |line: &&str| {
        format!("{} {line}\n", if kafka.contains(line) { "Kafka:" } else { "found:" })
    };
    let differences: String = kafka.symmetric_difference(&found).map(side).collect();
    assert!(
        differences.is_empty(),
        "tests/README.md says how to record a new case:\n{differences}"
    );
}

#[test]
fn every_api_allows_and_denies_what_kafka_does() {
    assert_eq!(ROWS.len(), SERVED_APIS.len(), "every API has a row");
    // Like the recorded Kafka's, the voters of a single node cannot change.
    let single = [("millrace.cluster.enable", "false")];
    let mut nodes = cluster::Cluster::configure(&["127.0.0.1"], 1, &single);
    let sasl = secure(nodes.node(1), all_users().keys().map(String::as_str));
    nodes.start_all();
    assert_recorded(&results(nodes.node(1).address(), sasl, Duration::ZERO));
}

#[test]
#[ignore = "needs Java and Maven"]
fn the_recording_is_what_kafka_does() {
    let [plain, sasl, controller] = [(); 3].map(|()| new_address());
    let listeners = format!("PLAINTEXT://{plain},USERS://{sasl}");
    let mut settings = settings(all_users().keys().map(String::as_str));
    let more = [
        ("listeners", format!("{listeners},CONTROLLER://{controller}")),
        ("advertised.listeners", listeners),
        ("controller.quorum.voters", format!("1@{controller}")),
    ];
    settings.extend(more.map(|(name, value)| (name.to_owned(), value)));
    let format = ["--release-version", "4.2"].map(str::to_owned).into();
    let options = Options { port: Some(plain.port()), settings, format, ..Options::default() };
    let _kafka = Kafka::start(options).expect("Kafka starts");
    let lines = results(plain, sasl, Duration::from_millis(80));
    if std::env::var_os("MILLRACE_TEST_RECORD").is_some() {
        fs::write(RECORDING, lines.join("\n") + "\n").expect("written");
    }
    assert_recorded(&lines);
}
