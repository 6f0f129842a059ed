//! A log directory and a bucket that release 0.3.0 has written.

use super::{
    restore::{restore, resumes_at},
    *,
};

/// The log directory is `data` beside the objects.
fn unpacked() -> Directory {
    let (bucket, mut tar) = (Directory::new(), std::process::Command::new("tar"));
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/tiered-666ffee5.tar.gz");
    let status = tar.args(["--no-same-owner", "-xzf", archive, "-C"]).arg(bucket.0.path()).status();
    assert!(status.expect("tar starts").success());
    bucket
}

fn assert_goes_on(broker: &Broker, bucket: &Directory) {
    assert_has(broker, 0..10);
    let table = read_partition(&broker.bootstrap(), ("table", 0), Isolation::Committed);
    assert_eq!(table, [(0, "key".to_owned(), "value".to_owned())]);
    assert_eq!(resumes_at(&broker.bootstrap(), "readers"), 5);
    append(broker.address(), 10..21);
    wait_until_at_least(broker.address(), EARLIEST_LOCAL, 14);
    assert_has(broker, 0..21);
    wait_until_tidy(&bucket.settings());
    assert_eq!(bucket_problems(&broker.bootstrap()), "");
}

#[test]
fn a_bucket_of_release_0_3_0_is_served() {
    let bucket = unpacked();
    assert_goes_on(&start_in(&bucket.0.path().join("data"), &bucket.settings(), &[]), &bucket);
}

#[test]
fn a_bucket_of_release_0_3_0_is_restored() {
    let bucket = unpacked();
    let broker = start(&bucket.settings(), &[]);
    json(&restore(&bucket.settings(), &broker.bootstrap(), &[]));
    assert_goes_on(&broker, &bucket);
}
