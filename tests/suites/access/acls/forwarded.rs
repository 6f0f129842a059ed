//! A client that acts for a browser needs each permission for its own address and the browser's.

use std::net::SocketAddr;

use millrace_engine::acl::{
    Operation::{All, Write},
    PermissionType::{Allow, Deny},
    ResourceType::{Group, Topic},
};
use millrace_net::wire::{
    Forwarded,
    api_versions::ApiVersionsRequest,
    typed::{consumer_group_heartbeat::ConsumerGroupHeartbeatRequest, metadata::MetadataRequest},
};
use millrace_tests::{
    cluster::eventually,
    filled,
    wire::{ApiKey, Connection},
};

use super::{
    Client, acl,
    audit::offsets::{commit, start},
};

const ACTION: [u8; 16] = [7; 16];

fn claim(client: &mut Client, browser: Option<&str>) {
    let address = browser.map(|it| it.parse().expect("an address"));
    client.exchange(
        4,
        &ApiVersionsRequest {
            client_software_name: "console".into(),
            client_software_version: "1".into(),
            forwarded: address.map(|address| Forwarded { action_id: ACTION, address }),
        },
    );
}

fn acting_for(listener: SocketAddr, browser: &str) -> Client {
    let mut client = Client::anonymous(listener);
    claim(&mut client, Some(browser));
    client.log_in("app")
}

#[test]
fn the_browsers_address_only_narrows_rights_and_reaches_the_events() {
    let mut rig = start();
    rig.root.link.create_topic("u", 1).expect("a topic");
    let mut acls =
        [Topic.named("*"), Group.named("*")].map(|it| acl(Allow, "app", All, it)).to_vec();
    for (operation, topic, host) in
        [(All, "t", "192.0.2.0/24"), (All, "t", "2001:db8::1"), (Write, "u", "127.0.0.1")]
    {
        let mut denial = acl(Deny, "app", operation, Topic.named(topic));
        denial.host = host.into();
        acls.push(denial);
    }
    rig.root.create(acls);
    rig.events();
    for (browser, is_allowed) in
        [("192.0.2.1", false), ("2001:db8::1", false), ("198.51.100.1", true)]
    {
        let mut client = acting_for(rig.users, browser);
        claim(&mut client, None);
        claim(&mut client, Some("198.51.100.2"));
        assert_eq!(client.link.produce("t", 0, b"v").is_ok(), is_allowed, "{browser}");
        assert_eq!(client.link.fetch("t", 0, 0).is_ok(), is_allowed, "{browser}");
        assert!(client.link.produce("u", 0, b"v").is_err(), "its own address is denied");
        let topics = client.ask(12, &filled!(MetadataRequest { topics: None })).topics;
        assert_eq!(topics.iter().any(|it| it.name.as_deref() == Some("t")), is_allowed);
        for offset in [1, 2] {
            let code =
                client.ask(8, &commit(&[(0, offset, "")])).topics[0].partitions[0].error_code;
            assert_eq!(code == 0, is_allowed, "{browser}");
        }
    }
    let events = rig.events();
    assert_eq!(events.len(), 2, "each of the console's commits is a reset");
    for (event, browser) in [(&events[1], "198.51.100.1"), (&rig.denials(1)[0], "192.0.2.1")] {
        assert_eq!(event["unmapped"]["browser_ip"], browser);
        assert_eq!(event["src_endpoint"]["ip"], "127.0.0.1");
        assert_eq!(event["api"]["request"]["uid"], "07070707-0707-0707-0707-070707070707");
    }

    // The coordinator matches a member's pattern later, and by itself.
    let mut client = acting_for(rig.users, "192.0.2.1");
    let mut heartbeat = filled!(ConsumerGroupHeartbeatRequest {
        group_id: "pattern".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_regex: Some("t|u".into()),
        topic_partitions: Some(Vec::new()),
    });
    let assigned = eventually("it has partitions", || {
        let response = client.ask(1, &heartbeat);
        heartbeat.member_epoch = response.member_epoch;
        response.assignment.map(|it| it.topic_partitions).filter(|it| !it.is_empty())
    });
    assert_eq!(Vec::from_iter(assigned.iter().map(|it| it.partitions.len())), [1], "only u");

    let mut link = Connection::open(rig.users).expect("the broker listens");
    let short_field = b"\0\x02a\x021\x01\x80\x9b\x01\x01\x00";
    link.send(ApiKey::ApiVersions, 3, short_field).expect("the broker reads");
    assert!(link.receive_frame().ok().flatten().is_none(), "a malformed claim is not ignored");
}
