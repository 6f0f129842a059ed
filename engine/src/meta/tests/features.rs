//! Levels of features through the log, a restart and a snapshot, and why one cannot be.

use super::*;

fn update(feature: &str, level: i16, upgrade_type: UpgradeType) -> FeatureUpdate {
    FeatureUpdate { feature: feature.to_owned(), level, upgrade_type }
}

fn levels(updates: Vec<FeatureUpdate>, validate_only: bool) -> Command {
    Command::UpdateFeatures { updates, validate_only }
}

fn told(image: &Image) -> [i16; 3] {
    Feature::ALL.map(|feature| image.feature_level(feature))
}

#[test]
fn levels_survive_restarts() {
    use UpgradeType::{SafeDowngrade, UnsafeDowngrade, Upgrade};
    let temp = tempfile::tempdir().expect("a directory");
    let start = || writer::start(broker(&[temp.path()]), &DiskHealth::new(), silent(), 1);
    let (handle, image) = start().expect("starts");
    assert_eq!(told(&image), [1, 29, 2]);
    let down = || vec![update("group.version", 0, UnsafeDowngrade)];
    for (updates, validate_only) in [
        (down(), true),
        // The last one for a feature counts: nothing changes.
        ([down(), vec![update("group.version", 1, Upgrade)]].concat(), false),
        (vec![update("metadata.version", 23, SafeDowngrade)], false),
        (down(), false),
        // It is so already.
        (down(), false),
    ] {
        assert_eq!(handle.execute(levels(updates, validate_only)), Ok(Outcome::FeaturesUpdated));
    }
    handle.stop();
    let (handle, image) = start().expect("starts again");
    assert_eq!(told(&image), [0, 23, 2]);
    assert_eq!(image.version(), 5, "three records of a new log, and two changes");
    handle.stop();
}

#[test]
fn a_snapshot_holds_the_levels() {
    let mut state = some_state(&[]);
    let down = levels(vec![update("group.version", 0, UpgradeType::SafeDowngrade)], false);
    state.execute(&down, TopicId([9; 16])).expect("it can be");
    let mut loaded = State::new(broker_with(&[]));
    loaded.load(&state.snapshot(), 7).expect("loads");
    assert_eq!(told(loaded.image()), [0, 29, 2]);
    let up = levels(vec![update("group.version", 1, UpgradeType::Upgrade)], false);
    state.execute(&up, TopicId([9; 16])).expect("it can be");
    let mut loaded = State::new(broker_with(&[]));
    loaded.load(&state.snapshot(), 7).expect("loads");
    assert_eq!(told(loaded.image()), [1, 29, 2]);
}

#[test]
fn levels_that_cannot_be_are_refused_in_kafkas_words() {
    use UpgradeType::{SafeDowngrade, Unknown, UnsafeDowngrade, Upgrade};
    let (group, metadata) = ("group.version", "metadata.version");
    let cases = [
        (group, 0, Unknown, "The controller does not support the given upgrade type."),
        (group, -1, SafeDowngrade, "A feature version cannot be less than 0."),
        (group, 2, Upgrade, "Local controller 1 only supports versions 0-1"),
        (metadata, 6, SafeDowngrade, "Local controller 1 only supports versions 7-29"),
        ("other.version", 1, Upgrade, "Local controller 1 does not support this feature."),
        ("other.version", 0, SafeDowngrade, "Feature other.version not found."),
        ("share.version", 0, SafeDowngrade, "It is always at level 2 once every node supports it."),
        (
            group,
            0,
            Upgrade,
            "Can't downgrade the version of this feature without setting the upgrade type to \
             either safe or unsafe downgrade.",
        ),
    ];
    for (feature, level, upgrade_type, why) in cases {
        let refused = refusal(&levels(vec![update(feature, level, upgrade_type)], false));
        let text = format!("Invalid update version {level} for feature {feature}. {why}");
        assert_eq!(refused, Refusal::InvalidUpdateVersion(text));
    }
    let lossy = "Unsupported metadata.version downgrade from 29 to 22. ";
    for (upgrade_type, why) in [
        (
            SafeDowngrade,
            "Refusing to perform the requested downgrade because it might delete metadata \
             information.",
        ),
        (UnsafeDowngrade, "Unsafe metadata downgrade is not supported in this version."),
    ] {
        // What could be done is not done either.
        let both = vec![update(group, 0, upgrade_type), update(metadata, 22, upgrade_type)];
        let refused = refusal(&levels(both, false));
        assert_eq!(refused, Refusal::InvalidUpdateVersion(format!("{lossy}{why}")));
    }
    let mut state = some_state(&[]);
    let down = levels(vec![update(group, 0, SafeDowngrade)], false);
    state.execute(&down, TopicId([9; 16])).expect("it can be");
    let up = levels(vec![update(group, 1, SafeDowngrade)], false);
    let refused = state.execute(&up, TopicId([9; 16])).expect_err("that is no downgrade");
    assert!(refused.message().ends_with("Can't downgrade to a newer version."), "{refused}");
}

#[test]
fn a_damaged_record_of_a_level_is_refused() {
    let record = Record::FeatureLevelChanged { feature: Feature::GroupVersion, level: 1 };
    let mut bytes = Vec::new();
    record.encode(&mut bytes);
    assert_eq!(Record::decode(&bytes), Ok(record));
    // In the name, in the level's low byte and in its high one.
    for (at, byte) in [(6, b'x'), (bytes.len() - 2, 2), (bytes.len() - 1, 0x80)] {
        let mut damaged = bytes.clone();
        damaged[at] = byte;
        assert!(Record::decode(&damaged).is_err(), "byte {at} as {byte}");
    }
    for length in 0..bytes.len() {
        assert!(Record::decode(&bytes[..length]).is_err(), "cut to {length}");
    }
}
