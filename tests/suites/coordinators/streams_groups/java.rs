//! Kafka's own tools against a streams group.

use millrace_net::wire::typed::streams_group_heartbeat::request::Endpoint;
use millrace_tests::{kafka::Installation, kernel::Signal};

use super::{
    offsets::{commit, committed},
    *,
};

fn assert_has(output: &str, parts: &[&str]) {
    let output = output.split_whitespace().collect::<Vec<_>>().join(" ");
    parts.iter().for_each(|part| assert!(output.contains(part), "no {part:?} in: {output}"));
}

#[test]
#[ignore = "needs Java and Maven"]
fn kafkas_tools_manage_a_group_and_decode_its_records() {
    let kafka = Installation::fetch().expect("Kafka's jars");
    let (mut broker, at) = start(Options::default(), 2);
    let tool = |arguments: &str| {
        let line = format!("--bootstrap-server {at} {arguments}");
        let class = "org.apache.kafka.tools.streams.StreamsGroupCommand";
        kafka.tool(class, &line.split(' ').collect::<Vec<_>>()).expect("the tool succeeds")
    };
    configure(at, &[("streams.num.standby.replicas", "1")]);
    let mut members = ["a", "b"].map(Member::new);
    members[0].join.user_endpoint = Some(filled!(Endpoint { host: "h".into(), port: 65_000 }));
    settle(at, &mut members);
    let mut producer = Connection::open(at).expect("a connection");
    (0..10).for_each(|_| _ = producer.produce(SOURCE, 0, b"line").expect("an offset"));
    assert_eq!(commit(at, "a", members[0].epoch, 0), ErrorCode::None);
    // The tool resets a topic only if each of its partitions has an offset.
    assert_eq!(commit(at, "b", members[1].epoch, 1), ErrorCode::None);
    assert_has(&tool("--list --state"), &["app Stable"]);
    assert_has(&tool("--describe --group app --state"), &["Stable 2"]);
    assert_has(
        &tool("--describe --group app --members"),
        &["ACTIVE: 0:[0]; 1:[0];", "STANDBY: 1:[1]"],
    );
    assert_has(&tool("--describe --group app --offsets"), &["app lines 0 3"]);
    members.iter().for_each(|member| member.leave(at));
    tool("--reset-offsets --group app --input-topic lines --to-offset 2 --execute");
    assert_eq!(committed(at), 2);
    tool("--delete-offsets --group app --input-topic lines");
    assert_eq!(committed(at), -1);
    tool("--delete --group app --delete-all-internal-topics");
    assert_eq!(describe(at).error_code, ErrorCode::GroupIdNotFound.code());

    broker.stop(Signal::Terminate);
    let segment = broker.data_dir().join("__consumer_offsets-0/00000000000000000000.log");
    let arguments = ["--offsets-decoder", "--files", segment.to_str().expect("a UTF-8 path")];
    let dump = kafka.tool("org.apache.kafka.tools.DumpLogSegments", &arguments).expect("a dump");
    let decoded = [
        r#""lastAssignmentConfigs":[{"key":"num.standby.replicas","value":"1"}]"#,
        r#""userEndpoint":{"host":"h","port":65000}"#,
        r#""standbyTasks":[{"subtopologyId":"1","partitions":[1]}]"#,
        r#""partitions":[0],"assignmentEpochs":["#,
        r#""repartitionSinkTopics":["app-repartition"]"#,
        r#""assignmentEpoch":2"#,
    ];
    assert_has(&dump, &decoded);
}
