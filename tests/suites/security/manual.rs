//! The steps of `docs/security.md` work as they are written.

use std::path::Path;

use millrace_tests::{
    broker::{binary, fresh_folder, millrace},
    command,
};

#[test]
#[ignore = "needs OpenSSL 3 and the manual's fixed ports"]
fn the_manual_leads_to_a_secured_cluster() {
    let blocks = include_str!("../../../docs/security.md").split("```sh\n").skip(1);
    let steps: String = blocks.filter_map(|block| block.split("```").next()).collect();
    let script = format!("trap 'kill $(jobs -p); wait' EXIT\nPATH=$0:$PATH\n{steps}");
    let (folder, mut shell) = (fresh_folder("manual"), millrace(Path::new("timeout")));
    shell.args(["120", "bash", "-ec", &script]).args(binary().parent()).current_dir(folder.path());
    let output = command::finish(shell, "");
    assert!(output.status.success() && output.stdout.ends_with(b"hello\ndenied\n"), "{output:?}");
}
