//! Command lines as scripts have them, and what they mean here.

use clap::Parser;

use super::*;
use crate::Millrace;

/// The arguments of ours for a command line of Kafka's, or the error.
fn ours(line: &str) -> Result<Vec<String>, String> {
    let mut words = line.split(' ').map(str::to_owned);
    let name = words.next().expect("a tool");
    let tool = tools().find(|tool| tool.name == name).expect("a tool that is known");
    translate::translate(tool, &words.collect::<Vec<_>>())
}

/// Each line of Kafka's has to mean ours, and our own commands have to understand that.
fn assert_means(cases: &[(&str, &str)]) {
    for (line, expected) in cases {
        let ours = ours(line).unwrap_or_else(|error| panic!("{line}: {error}"));
        assert_eq!(ours.join(" "), *expected, "{line}");
        let typed = ["millrace".to_owned()].into_iter().chain(ours);
        if let Err(error) = Millrace::try_parse_from(typed) {
            panic!("{line}: {error}");
        }
    }
}

#[test]
fn topics_and_settings() {
    assert_means(&[
        (
            "kafka-topics --bootstrap-server b:1 --create --topic t --partitions 3 --config a=1",
            "topics create --bootstrap-server=b:1 --topic=t --partitions=3 --config=a=1",
        ),
        // One dash will do, and the value may be attached.
        (
            "kafka-topics -list --bootstrap-server=b:1 --exclude-internal",
            "topics list --bootstrap-server=b:1 --exclude-internal",
        ),
        (
            "kafka-topics --describe --under-replicated-partitions --command-config f",
            "topics describe --under-replicated-partitions --command-config=f",
        ),
        (
            "kafka-configs --alter --entity-type topics --entity-name t --add-config a=1,b=[x,y]",
            "configs alter --entity-type=topics --entity-name=t --add-config=a=1,b=[x,y]",
        ),
        (
            "kafka-configs --describe --entity-type users --entity-name u --entity-type clients \
             --entity-default",
            "configs describe --user=u --client-defaults",
        ),
        ("kafka-delete-records --offset-json-file f", "topics delete-records --offset-json-file=f"),
        (
            "kafka-leader-election --election-type PREFERRED --all-topic-partitions",
            "topics elect-leaders --election-type=PREFERRED --all-topic-partitions",
        ),
    ]);
}

#[test]
fn groups_and_offsets() {
    assert_means(&[
        (
            "kafka-consumer-groups --describe --group g --timeout 5000",
            "groups describe --group=g --timeout-ms=5000",
        ),
        ("kafka-consumer-groups --list --state stable", "groups list --state=stable"),
        (
            "kafka-consumer-groups --describe --state --all-groups",
            "groups describe --state --all-groups",
        ),
        (
            "kafka-consumer-groups --reset-offsets --group g --topic t:0 --shift-by -2 --execute",
            "groups reset-offsets --group=g --topic=t:0 --shift-by=-2 --execute",
        ),
        ("kafka-groups --list", "groups list --type --protocol"),
        ("kafka-groups --list --group-type classic", "groups list --protocol --type=classic"),
        (
            "kafka-get-offsets --broker-list b:1 --topic t --time -2",
            "offsets get --bootstrap-server=b:1 --topic=t --time=-2",
        ),
    ]);
}

#[test]
fn the_cluster_and_its_start() {
    assert_means(&[
        ("kafka-cluster cluster-id -b b:1", "cluster id --bootstrap-server=b:1"),
        (
            "kafka-metadata-quorum --bootstrap-server b:1 describe --status",
            "cluster quorum --bootstrap-server=b:1",
        ),
        (
            "kafka-metadata-quorum --bootstrap-controller c:1 describe --status",
            "cluster quorum --bootstrap-controller=c:1",
        ),
        ("kafka-metadata-quorum describe --replication", "cluster quorum --replication"),
        (
            "kafka-broker-api-versions --bootstrap-server b:1",
            "cluster api-versions --bootstrap-server=b:1",
        ),
        ("kafka-cluster unregister -i 3", "cluster unregister --broker=3"),
        (
            "kafka-metadata-quorum remove-controller -i 3 --controller-directory-id -Ab",
            "cluster remove-voter --node=3 --directory-id=-Ab",
        ),
        (
            "kafka-metadata-quorum --command-config f add-controller",
            "cluster add-voter --command-config=f",
        ),
        (
            "kafka-reassign-partitions --execute --reassignment-json-file f --throttle 9 \
             --replica-alter-log-dirs-throttle -1",
            "cluster reassign --execute --kafka-defaults --reassignment-json-file=f --throttle=9",
        ),
        (
            "kafka-reassign-partitions --generate --topics-to-move-json-file f --broker-list 1,2",
            "cluster reassign --generate --kafka-defaults --topics-to-move-json-file=f \
             --brokers=1,2",
        ),
        ("kafka-features describe", "cluster features"),
        (
            "kafka-log-dirs --describe --topic-list a,b --broker-list 1",
            "cluster log-dirs --json --preamble --topic=a,b --broker=1",
        ),
        (
            "kafka-server-start server.properties --override node.id=2",
            "serve --config=server.properties --set=node.id=2",
        ),
        ("kafka-server-start -daemon f", "serve --daemon --config=f"),
        ("kafka-server-stop --node-id=2", "stop --node-id=2"),
        ("kafka-storage random-uuid", "storage random-uuid"),
        (
            "kafka-storage format --standalone -t MkU3OEVBNTcwNTJENDM2Qg -c server.properties",
            "storage format --standalone --cluster-id=MkU3OEVBNTcwNTJENDM2Qg \
             --config=server.properties",
        ),
    ]);
}

#[test]
fn records_and_loads() {
    assert_means(&[
        (
            "kafka-console-producer --topic t --property parse.key=true --compression-codec --sync \
             --request-timeout-ms 1500",
            "produce --line-end=any --topic=t --property=parse.key=true --compression-type --sync \
             --producer-property=request.timeout.ms=1500",
        ),
        (
            "kafka-console-consumer --topic t --from-beginning --formatter-property print.key=true \
             --formatter org.apache.kafka.tools.consumer.DefaultMessageFormatter",
            "consume --count --topic=t --from-beginning --property=print.key=true",
        ),
        (
            "kafka-producer-perf-test --topic t --num-records 9 --record-size 100 --throughput -1 \
             --producer-props bootstrap.servers=b:1 acks=1 --producer.config f",
            "bench load --as-kafka --partitions=-1 --reporting-interval=5000 --topic=t \
             --records=9 --record-size=100 --bootstrap-server=b:1 --producer-property=acks=1 \
             --command-config=f",
        ),
        (
            "kafka-e2e-latency b:1 t 20 all 100 f",
            "bench round-trip --bootstrap-server=b:1 --topic=t --records=20 --acks=all \
             --record-size=100 --command-config=f",
        ),
        (
            "kafka-consumer-perf-test --topic t --messages 9 --timeout 500 --broker-list b:1",
            "bench load --mode=consume --as-kafka --partitions=-1 --topic=t --records=9 \
             --wait-ms=500 --bootstrap-server=b:1",
        ),
    ]);
}

#[test]
fn what_is_not_obeyed_is_named_with_what_to_do() {
    for (line, expected) in [
        ("kafka-topics --lst", "unknown option --lst; see kafka-topics --help"),
        (
            "kafka-topics --topic t",
            "no action given; choose one of --list, --create, --describe, --alter, --delete",
        ),
        ("kafka-topics --list --delete", "list and delete cannot be combined; choose one action"),
        ("kafka-topics --list --topic", "--topic needs a value"),
        ("kafka-topics --list all", "unknown argument `all`; see kafka-topics --help"),
        (
            "kafka-consumer-perf-test --include a.*",
            "--include is not supported: use --topic; this tool reads one topic at a time",
        ),
        (
            "kafka-producer-perf-test --throughput fast",
            "--throughput: expected records per second, or -1 for no limit",
        ),
        (
            "kafka-configs --describe --entity-type users --entity-type clients --entity-name c",
            "pass one --entity-name for each --entity-type",
        ),
    ] {
        assert_eq!(ours(line).expect_err("refused"), expected, "{line}");
    }
}

#[test]
fn every_tool_that_talks_to_a_cluster_takes_a_zookeeper() {
    for tool in tools() {
        let has = |name| tool.flags().any(|flag| flag.name == name);
        assert_eq!(has("zookeeper"), has("bootstrap-server"), "{}", tool.name);
    }
}

#[test]
fn every_tool_explains_itself() {
    for tool in tools() {
        let help = help(tool);
        assert!(help.starts_with(tool.name) && help.lines().count() > 2, "{help}");
        let names: Vec<_> = tool.flags().map(|flag| flag.name).collect();
        let mut known = names.clone();
        known.sort_unstable();
        known.dedup();
        assert_eq!(known.len(), names.len(), "{}: a flag is there twice", tool.name);
    }
}

#[test]
fn the_docs_list_the_flags_that_are_refused_and_no_others() {
    let page = include_str!("../../../docs/reference/tools.md");
    for tool in tools() {
        let own = format!("| `{}` |", tool.name);
        let exception = format!(" but `{}` |", tool.name);
        let is_general = |row: &str| row.starts_with("| all ") && !row.contains(&exception);
        let rows = page.lines().filter(|row| row.starts_with(&own) || is_general(row));
        let listed: Vec<&str> = rows.flat_map(|row| row.split('`')).collect();
        for flag in tool.flags() {
            let is_listed = listed.iter().any(|it| it.trim_start_matches('-') == flag.name);
            let is_refused = matches!(flag.effect, Effect::Refused(_));
            assert_eq!(is_listed, is_refused, "{} --{}", tool.name, flag.name);
        }
    }
}
