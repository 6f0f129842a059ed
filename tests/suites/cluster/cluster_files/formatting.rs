//! `kafka-storage.sh` as startup scripts call it, and the cluster ID.

use std::fs;

use millrace_tests::{command::run, kernel::Signal};

use super::{ID, VOTERS, assert_one_cluster, cluster_id, configure, format, start, storage, wipe};

#[test]
fn any_text_is_a_cluster_id() {
    let mut cluster = configure(1, 1);
    cluster.node(1).set("millrace.cluster.enable", "false");
    for id in ["MkU3OEVBNTcwNTJENDM2Qk", "abcdefghijklmnopqrstuv", "-größe = 1\\"] {
        assert!(storage(cluster.node(1), &["format", "--cluster-id", id]).status.success());
        cluster.node(1).start();
        assert_eq!(cluster_id(&mut cluster), id);
        wipe(cluster.node(1));
    }
    for id in ["", "two\nlines", &"x".repeat(256)] {
        let output = storage(cluster.node(1), &["format", &format!("--cluster-id={id}")]);
        assert!(String::from_utf8_lossy(&output.stderr).contains("cluster ID"), "{output:?}");
        assert!(!output.status.success() && !cluster.node(1).data_dir().exists());
    }
}

#[test]
fn the_variable_of_the_container_image_sets_the_cluster_id() {
    let mut cluster = configure(2, 1);
    let script = format!("CLUSTER_ID={ID} exec \"$0\" \"$@\" --kafka-env");
    cluster.nodes().iter_mut().for_each(|node| node.launch_with(&["sh", "-c", &script]));
    for _ in 0..2 {
        start(&mut cluster, &[1, 2]);
        assert_eq!(cluster_id(&mut cluster), ID);
        cluster.nodes().iter_mut().for_each(|node| node.kill());
    }
}

#[test]
fn scripts_see_whether_a_node_is_formatted() {
    let mut cluster = configure(1, 1);
    let node = cluster.node(1);
    let separate = node.data_dir().with_file_name("metadata");
    node.set("metadata.log.dir", &separate.to_string_lossy());
    assert_eq!(storage(node, &["info"]).status.code(), Some(1));
    let user = "--add-scram=SCRAM-SHA-256=[name=admin,password=secret]";
    format(node, &["-r=4.0-IV3", "--feature=kraft.version=1", "-f", "share.version=0", user, user]);
    assert!(storage(node, &["info"]).status.success());
    let file = node.data_dir().join("meta.properties");
    let text = fs::read_to_string(&file).expect("it was written");
    assert!(text.contains(&format!("\ncluster.id={ID}\n")) && text.contains("\nnode.id=1\n"));
    assert_eq!(fs::read_to_string(separate.join("meta.properties")).ok().as_ref(), Some(&text));

    // The directories of earlier releases lack the file.
    fs::remove_file(&file).expect("our own file");
    node.start();
    assert_eq!(fs::read_to_string(&file).ok(), Some(text));
}

#[test]
fn a_node_that_was_formatted_with_other_settings_still_joins() {
    let mut cluster = configure(2, 2);
    for node in cluster.nodes() {
        let voters = node.setting(VOTERS).to_owned();
        node.unset(VOTERS);
        format(node, &[]);
        node.set(VOTERS, &voters);
    }
    cluster.start_all();
    assert_one_cluster(&mut cluster, "both", &[1, 2]);
}

#[test]
fn a_cluster_of_one_node_imports_topics() {
    let (mut old, mut new) = (configure(1, 1), configure(1, 1));
    for (cluster, topic, signal) in
        [(&mut old, "old", Signal::Terminate), (&mut new, "new", Signal::Kill)]
    {
        cluster.node(1).start();
        assert_one_cluster(cluster, topic, &[1]);
        cluster.node(1).stop(signal);
    }
    let mut import = |topic: &str| {
        let file = format!("--config={}", new.node(1).write_settings().display());
        let source = old.node(1).data_dir().to_string_lossy().into_owned();
        let output = run(&["log", "import", &source, &file, "--topic", topic], "");
        assert!(output.status.success(), "{output:?}");
        new.node(1).start();
        new.append(topic, &[("", "more")]);
        assert_eq!(new.values(topic), [topic, "more"]);
        assert_eq!(new.values("new"), ["new"]);
        assert!(new.node(1).stop(Signal::Terminate).success());
        old.node(1).start();
        assert_one_cluster(&mut old, &format!("{topic}er"), &[1]);
        assert!(old.node(1).stop(Signal::Terminate).success());
    };
    import("old");
    import("older");
}
