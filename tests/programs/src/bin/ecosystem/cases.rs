//! All cases, in the order in which they run.

use millrace_tests::java::{FLINK_OPTIONS, Java};

use crate::{
    case::{Case, Program},
    unpacked::Unpacked,
    words,
};

const STREAMS: Program = Program::Java(Java { class: "WordCount", heap_mib: 384, options: &[] });

const FLINK: Program =
    Program::Java(Java { class: "WordCount", heap_mib: 640, options: FLINK_OPTIONS });

/// Spark refuses to start with less than 450 MiB, and sees to more than its own classes.
const SPARK: Program = Program::Java(Java {
    class: "WordCount",
    heap_mib: 768,
    options: &[
        "--add-opens=java.base/java.io=ALL-UNNAMED",
        "--add-opens=java.base/java.lang=ALL-UNNAMED",
        "--add-opens=java.base/java.lang.invoke=ALL-UNNAMED",
        "--add-opens=java.base/java.lang.reflect=ALL-UNNAMED",
        "--add-opens=java.base/java.net=ALL-UNNAMED",
        "--add-opens=java.base/java.nio=ALL-UNNAMED",
        "--add-opens=java.base/java.util=ALL-UNNAMED",
        "--add-opens=java.base/java.util.concurrent=ALL-UNNAMED",
        "--add-opens=java.base/java.util.concurrent.atomic=ALL-UNNAMED",
        "--add-opens=java.base/jdk.internal.ref=ALL-UNNAMED",
        "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
        "--add-opens=java.base/sun.nio.cs=ALL-UNNAMED",
        "--add-opens=java.base/sun.security.action=ALL-UNNAMED",
        "--add-opens=java.base/sun.util.calendar=ALL-UNNAMED",
        "-Djdk.reflect.useDirectMethodHandle=false",
    ],
});

/// The cases.
pub(crate) const ALL: [Case; 16] = [
    Case {
        name: "streams",
        folder: "streams",
        program: STREAMS,
        arguments: &["@BOOTSTRAP@", "@FOLDER@/state", "at_least_once", "classic"],
        wanted: words::counts_by_minute_and_colours,
        ends: false,
    },
    Case {
        name: "streams-exactly-once",
        folder: "streams",
        program: STREAMS,
        arguments: &["@BOOTSTRAP@", "@FOLDER@/state", "exactly_once_v2", "classic"],
        wanted: words::counts_by_minute_and_colours,
        ends: false,
    },
    Case {
        name: "streams-group",
        folder: "streams",
        program: STREAMS,
        arguments: &["@BOOTSTRAP@", "@FOLDER@/state", "at_least_once", "streams"],
        wanted: words::counts_by_minute_and_colours,
        ends: false,
    },
    Case {
        name: "streams-group-exactly-once",
        folder: "streams",
        program: STREAMS,
        arguments: &["@BOOTSTRAP@", "@FOLDER@/state", "exactly_once_v2", "streams"],
        wanted: words::counts_by_minute_and_colours,
        ends: false,
    },
    Case {
        name: "connect",
        folder: "connect",
        program: Program::Java(Java {
            class: "org.apache.kafka.connect.cli.ConnectStandalone",
            heap_mib: 384,
            options: &[],
        }),
        arguments: &["worker.properties", "source.properties", "sink.properties"],
        wanted: words::shipped_and_copied,
        ends: false,
    },
    Case {
        name: "connect-distributed",
        folder: "connect",
        program: Program::Java(Java { class: "Workers", heap_mib: 384, options: &[] }),
        arguments: &["distributed.properties", "sink.properties", "source.properties"],
        wanted: words::shipped_and_copied,
        ends: false,
    },
    Case {
        name: "quixstreams",
        folder: "quixstreams",
        program: Program::Python("word_count.py"),
        arguments: &["@BOOTSTRAP@", "@FOLDER@/state", "at-least-once"],
        wanted: words::counts,
        ends: false,
    },
    Case {
        name: "quixstreams-exactly-once",
        folder: "quixstreams",
        program: Program::Python("word_count.py"),
        arguments: &["@BOOTSTRAP@", "@FOLDER@/state", "exactly-once"],
        wanted: words::counts,
        ends: false,
    },
    Case {
        name: "rsyslog",
        folder: "rsyslog",
        program: Program::Unpacked(Unpacked {
            packages: &["rsyslog", "rsyslog-kafka"],
            program: "usr/sbin/rsyslogd",
            plugin: "omkafka.so",
        }),
        arguments: &["-n", "-i", "@FOLDER@/pid", "-M", "@MODULES@", "-f", "@FOLDER@/rsyslog.conf"],
        wanted: words::shipped,
        ends: false,
    },
    Case {
        name: "syslog-ng",
        folder: "syslog-ng",
        program: Program::Unpacked(Unpacked {
            packages: &["syslog-ng-core", "syslog-ng-mod-rdkafka"],
            program: "usr/sbin/syslog-ng",
            plugin: "libkafka.so",
        }),
        // The control socket has a short name, as its path may not have 108 letters.
        arguments: &[
            "--foreground",
            "--stderr",
            "--module-path=@MODULES@",
            "--cfgfile=@FOLDER@/syslog-ng.conf",
            "--persist-file=@FOLDER@/persist",
            "--pidfile=@FOLDER@/pid",
            "--control=c",
        ],
        wanted: words::shipped,
        ends: false,
    },
    Case {
        name: "spring",
        folder: "spring",
        program: Program::Java(Java { class: "WordCount", heap_mib: 256, options: &[] }),
        arguments: &["@BOOTSTRAP@"],
        wanted: words::counts,
        ends: false,
    },
    Case {
        name: "spark",
        folder: "spark",
        program: SPARK,
        arguments: &["@BOOTSTRAP@", "@FOLDER@/checkpoints"],
        wanted: words::counts,
        ends: true,
    },
    Case {
        name: "flink",
        folder: "flink",
        program: FLINK,
        arguments: &["@BOOTSTRAP@", "AT_LEAST_ONCE"],
        wanted: words::counts,
        ends: true,
    },
    Case {
        name: "flink-exactly-once",
        folder: "flink",
        program: FLINK,
        arguments: &["@BOOTSTRAP@", "EXACTLY_ONCE"],
        wanted: words::counts,
        ends: true,
    },
    Case {
        name: "consoles",
        folder: "consoles",
        program: Program::Java(Java { class: "AdminCalls", heap_mib: 256, options: &[] }),
        arguments: &["@BOOTSTRAP@"],
        wanted: words::nothing,
        ends: true,
    },
    Case {
        name: "platformatic",
        folder: "platformatic",
        program: Program::Node("round_trip.js"),
        arguments: &["@BOOTSTRAP@"],
        wanted: words::nothing,
        ends: true,
    },
];

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn each_case_has_its_files() {
        for case in &ALL {
            let sources = case.sources();
            match &case.program {
                Program::Java(java) => {
                    let pom = fs::read_to_string(sources.with_file_name("pom.xml")).expect("a pom");
                    assert!(pom.contains(&format!("<id>{}</id>", case.folder)), "{}", case.name);
                    let is_ours = !java.class.contains('.');
                    assert_eq!(sources.join(format!("{}.java", java.class)).exists(), is_ours);
                }
                Program::Python(script) => {
                    assert!(
                        sources.join(script).exists() && sources.join("requirements.txt").exists()
                    );
                }
                Program::Node(script) => {
                    assert!(
                        sources.join(script).exists() && sources.join("package-lock.json").exists()
                    );
                }
                Program::Unpacked(_) => {
                    assert!(sources.join(format!("{}.conf", case.folder)).exists());
                }
            }
        }
    }
}
