//! The systems that are tested against a cluster that loses a broker.

use millrace_tests::java::Java;

/// A system and its integration with Kafka.
pub(crate) struct System {
    /// Its name on the command line, its folder in `tests/ecosystem` and its profile in `pom.xml`.
    pub name: &'static str,
    /// The program that runs it.
    pub program: Java,
    /// The program's arguments, with placeholders.
    pub arguments: &'static [&'static str],
    /// How records travel through it.
    pub route: Route,
    /// Its consumer group, which must have committed every record in the end.
    pub group: Option<&'static str>,
    /// Whether its integration promises only at-least-once delivery.
    pub may_duplicate: bool,
}

/// Where a system gets records, and where it puts them.
#[derive(Clone, Copy)]
pub(crate) enum Route {
    /// From the feed's topic to a store of its own.
    TopicToStore,
    /// From the feed's topic to this topic.
    TopicToTopic(&'static str),
    /// From the feed's topic to this topic of a second cluster.
    TopicToBackup(&'static str),
    /// From a table of PostgreSQL to this topic.
    TableToTopic(&'static str),
}

const HBASE_OPTIONS: &[&str] = &[
    "--add-opens=java.base/java.lang=ALL-UNNAMED",
    "--add-opens=java.base/java.lang.reflect=ALL-UNNAMED",
    "--add-opens=java.base/java.nio=ALL-UNNAMED",
    "--add-opens=java.base/jdk.internal.misc=ALL-UNNAMED",
    "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
];

/// The systems, in the order in which they run.
pub(crate) const ALL: [System; 6] = [
    System {
        name: "storm",
        program: Java { class: "Copy", heap_mib: 768, options: &[] },
        arguments: &["@BOOTSTRAP@"],
        route: Route::TopicToTopic("copies"),
        group: Some("storm"),
        may_duplicate: true,
    },
    System {
        name: "hdfs",
        program: Java { class: "Hdfs", heap_mib: 768, options: &[] },
        arguments: &["@PORT@"],
        route: Route::TopicToStore,
        group: Some("flume-hdfs"),
        may_duplicate: true,
    },
    System {
        name: "hbase",
        program: Java { class: "HBase", heap_mib: 768, options: HBASE_OPTIONS },
        arguments: &["@PORT@"],
        route: Route::TopicToStore,
        group: Some("flume-hbase"),
        may_duplicate: false,
    },
    System {
        name: "solr",
        program: Java { class: "Solr", heap_mib: 768, options: &[] },
        arguments: &["@BOOTSTRAP@"],
        route: Route::TopicToStore,
        group: Some("solr"),
        may_duplicate: false,
    },
    System {
        name: "debezium",
        program: Java { class: "Worker", heap_mib: 512, options: &[] },
        arguments: &[],
        route: Route::TableToTopic("shop.public.events"),
        group: None,
        may_duplicate: false,
    },
    System {
        name: "mirrormaker",
        program: Java {
            class: "org.apache.kafka.connect.mirror.MirrorMaker",
            heap_mib: 512,
            options: &[],
        },
        arguments: &["mm2.properties"],
        route: Route::TopicToBackup("primary.events"),
        group: None,
        may_duplicate: false,
    },
];

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::process::sources;

    fn read(path: &str) -> String {
        fs::read_to_string(sources(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    fn page() -> String {
        read("../../docs/reference/integrations.md")
    }

    #[test]
    fn the_manual_quotes_the_configuration_of_each_system() {
        let unindented = |text: &str| text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
        let page = page();
        let parts: Vec<_> = page.split("```").collect();
        let mut quoted = Vec::new();
        // Each fenced block comes from the file that was linked last.
        for pair in parts.as_chunks::<2>().0 {
            let (_, link) = pair[0].rsplit_once("(../../tests/ecosystem/").expect("a link");
            let (file, _) = link.split_once(')').expect("the link's end");
            let (_language, block) = pair[1].split_once('\n').expect("a block");
            assert!(unindented(&read(file)).contains(&unindented(block)), "{file} has changed");
            quoted.extend(file.split('/').next());
        }
        quoted.dedup();
        assert_eq!(quoted, ALL.map(|it| it.name));
    }

    #[test]
    fn the_manual_names_the_version_of_each_system() {
        let (page, pom) = (page(), read("pom.xml"));
        for (name, property) in [
            ("Storm", "storm"),
            ("Hadoop", "hadoop"),
            ("Flume", "flume"),
            ("HBase", "hbase"),
            ("Solr", "solr"),
            ("Camel", "camel"),
            ("Debezium", "debezium"),
            ("Kafka Connect", "kafka"),
            ("MirrorMaker 2 of Kafka", "connect"),
        ] {
            let (_, rest) = pom.split_once(&format!("<{property}.version>")).expect("a property");
            let (version, _) = rest.split_once('<').expect("the property's end");
            assert!(page.contains(&format!("{name} {version}")), "{name} {version}");
        }
    }
}
