//! The settings that stand for an API need that API's permission.

use millrace_engine::{
    acl::{
        Operation::{Alter, AlterConfigs, DescribeConfigs},
        PermissionType::Allow,
        Resource,
    },
    config::{DECOMMISSIONED_BROKERS, DRAINED_BROKERS, REMOVED_VOTERS},
};
use millrace_net::wire::typed::{
    alter_configs as replacing, incremental_alter_configs as changing,
};
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::STEADY,
    command::run,
    filled,
};

use super::{Client, acl, name_of, secure};

const BROKER: i8 = 4;
const SET: i8 = 0;
const DENIED: &str = "CLUSTER_AUTHORIZATION_FAILED";
const RETENTION: &str = "log.retention.ms";

fn change(client: &mut Client, operation: i8, settings: &[(&str, &str)]) -> &'static str {
    let configs = settings.iter().map(|&(name, value)| {
        filled!(changing::AlterableConfig {
            name: name.into(),
            config_operation: operation,
            value: Some(value.into())
        })
    });
    let resource = filled!(changing::AlterConfigsResource {
        resource_type: BROKER,
        configs: configs.collect()
    });
    let request = filled!(changing::IncrementalAlterConfigsRequest { resources: vec![resource] });
    name_of(client.ask(1, &request).responses[0].error_code)
}

fn replace(client: &mut Client, settings: &[(&str, &str)]) -> &'static str {
    let configs = settings.iter().map(|&(name, value)| {
        filled!(replacing::AlterableConfig { name: name.into(), value: Some(value.into()) })
    });
    let resource = filled!(replacing::AlterConfigsResource {
        resource_type: BROKER,
        configs: configs.collect()
    });
    let request = filled!(replacing::AlterConfigsRequest { resources: vec![resource] });
    name_of(client.ask(2, &request).responses[0].error_code)
}

#[test]
fn the_lists_of_nodes_need_alter_on_the_cluster() {
    let mut nodes = Cluster::configure(&["127.0.0.1"; 2], 1, &STEADY);
    let users = ["tuner", "operator"];
    let sasl: Vec<_> = nodes.nodes().iter_mut().map(|node| secure(node, users)).collect();
    nodes.node(1).set("millrace.cluster.enable", "true");
    nodes.start_all();
    let address = nodes.node(1).address();
    let mut root = Client::anonymous(address);
    let grants = [("tuner", AlterConfigs), ("operator", Alter), ("operator", DescribeConfigs)];
    root.create(grants.map(|(user, it)| acl(Allow, user, it, Resource::CLUSTER)).into());
    let [mut tuner, mut operator] = users.map(|user| Client::login(sasl[0], user));
    let stored = || {
        let line = format!("configs describe --broker-defaults --bootstrap-server {address}");
        String::from_utf8(run(&Vec::from_iter(line.split(' ')), "").stdout).expect("text")
    };
    for list in [REMOVED_VOTERS, DRAINED_BROKERS, DECOMMISSIONED_BROKERS] {
        assert_eq!(replace(&mut tuner, &[(list, "2")]), DENIED);
        assert_eq!(change(&mut operator, SET, &[(list, "2"), (RETENTION, "1")]), DENIED);
        assert_eq!(change(&mut operator, SET, &[(list, "2")]), "NONE");
        // SET, DELETE, APPEND and SUBTRACT
        (0..4).for_each(|it| assert_eq!(change(&mut tuner, it, &[(list, "2")]), DENIED));
        assert_eq!(replace(&mut tuner, &[(list, "")]), DENIED);
        assert_eq!(replace(&mut tuner, &[(list, "2"), (RETENTION, "-1")]), "NONE");
        assert!(stored().contains(RETENTION));
        assert_eq!(replace(&mut tuner, &[(list, "2")]), "NONE");
        assert!(stored().contains(list) && !stored().contains(RETENTION));
        let has_node = || stored().contains(&format!("{list}=2"));
        for client in [&mut root, &mut tuner] {
            assert_eq!(replace(client, &[]), "NONE");
            assert!(has_node(), "a list that is left out stays");
        }
        assert_eq!(replace(&mut root, &[(list, "")]), "NONE");
        assert!(!has_node());
    }

    let file = nodes.node(1).data_dir().with_file_name("client.properties").display().to_string();
    let tool = |user: &str, line: &str| {
        let login = format!("sasl.mechanism=PLAIN\nsasl.username={user}\nsasl.password=secret");
        std::fs::write(&file, format!("security.protocol=SASL_PLAINTEXT\n{login}")).expect("ours");
        let line = format!("cluster {line} --bootstrap-server {} --command-config {file}", sasl[0]);
        run(&Vec::from_iter(line.split(' ')), "")
    };
    nodes.wait_for_brokers();
    eventually("both nodes have the ACLs", || {
        (change(&mut Client::login(sasl[1], "operator"), 1, &[(DRAINED_BROKERS, "")]) == "NONE")
            .then_some(())
    });
    for line in ["drain", "drain --undo", "decommission", "decommission --undo"] {
        let line = format!("{line} --broker 2");
        assert!(!tool("tuner", &line).status.success(), "{line}");
        let output = tool("operator", &line);
        assert!(output.status.success(), "{line}: {output:?}");
    }
}
