//! Kafka's rules for who may have which quota, and which one holds.

use super::*;

/// The types of an entity's parts, and their names.
type Parts<'a> = &'a [(&'a str, Option<&'a str>)];

fn entity(parts: Parts<'_>) -> Entity {
    Entity::parse(parts.iter().copied()).expect("it may have quotas")
}

/// Quotas of the producers' rate alone.
fn quotas(set: &[(Parts<'_>, f64)]) -> Quotas {
    let mut quotas = Quotas::default();
    for (parts, value) in set {
        let mut values = Values::default();
        values.set(Key::ProducerByteRate, Some(*value));
        quotas.set(&entity(parts), values);
    }
    quotas
}

#[test]
fn entities_that_cannot_be_are_refused_in_kafkas_words() {
    let refused = |parts: &[_]| Entity::parse(parts.iter().copied()).expect_err("refused");
    let empty = "Invalid empty client quota entity";
    assert_eq!(refused(&[]), empty);
    assert_eq!(refused(&[("user", None), ("ip", None)]), empty);
    assert_eq!(refused(&[("client-id", Some("a")), ("ip", Some("10.0.0.1"))]), empty);
    assert_eq!(refused(&[("group", None)]), "Unhandled client quota entity type: group");
    assert_eq!(refused(&[("user", Some(""))]), "Empty user not supported");
    let address = refused(&[("ip", Some("10.0.0"))]);
    assert_eq!(address, "10.0.0 is not a valid IP or resolvable host.");
    let long = "x".repeat(crate::limits::QUOTA_NAME_BYTES_MAX + 1);
    assert!(refused(&[("user", Some(&long))]).starts_with("A user name may have at most"));
    let both = entity(&[("client-id", None), ("user", Some("a"))]);
    assert_eq!(both.to_string(), "user a, client-id <default>");
    assert_eq!(entity(&[("ip", Some("::1"))]).to_string(), "ip ::1");
}

#[test]
fn values_that_cannot_be_are_refused_in_kafkas_words() {
    let refused = |key: Key, value| key.check(value).expect_err("refused");
    for value in [0.0, -2.0, f64::NAN] {
        let text = "Quota request_percentage must be greater than 0";
        assert_eq!(refused(Key::RequestPercentage, value), text);
    }
    let fraction = refused(Key::ConsumerByteRate, 2.245);
    assert_eq!(fraction, "consumer_byte_rate cannot be a fractional value.");
    let large = refused(Key::ConsumerByteRate, 3.7e19);
    assert_eq!(large, "Proposed value for consumer_byte_rate is too large for a LONG.");
    let large = refused(Key::ConnectionCreationRate, 2_147_483_648.0);
    assert_eq!(large, "Proposed value for connection_creation_rate is too large for an INT.");
    assert_eq!(Key::ConsumerByteRate.check(1_235.000_000_1), Ok(()));
    assert_eq!(Key::RequestPercentage.check(56.62367), Ok(()));
    for key in Key::ALL {
        assert_eq!(Key::of_name(key.name()), Some(key));
        assert_eq!(Key::ALL[usize::from(key.number())], key);
    }
}

/// The order of `ClientQuotaManager`: each quota holds until a more particular one is there.
#[test]
fn the_most_particular_quota_holds() {
    let (user, client) = (("user", Some("u")), ("client-id", Some("c")));
    let (any_user, any_client) = (("user", None), ("client-id", None));
    let order: [Parts<'_>; 8] = [
        &[any_client],
        &[client],
        &[any_user],
        &[any_user, any_client],
        &[any_user, client],
        &[user],
        &[user, any_client],
        &[user, client],
    ];
    let mut all: Vec<(Parts<'_>, f64)> = Vec::new();
    for (rank, parts) in (1_u8..).zip(order) {
        all.push((parts, f64::from(rank)));
        let quotas = quotas(&all);
        let limit = quotas.limit(Key::ProducerByteRate, "u", "c").expect("one holds");
        assert_eq!(limit.value, f64::from(rank));
        let has = |kind| parts.iter().any(|(part, _)| *part == kind);
        assert_eq!(limit.user, has("user").then_some("u"), "{parts:?}");
        assert_eq!(limit.client_id, has("client-id").then_some("c"), "{parts:?}");
        assert_eq!(quotas.limit(Key::ConsumerByteRate, "u", "c"), None);
    }
    let all = quotas(&all);
    let value = |user, client| all.limit(Key::ProducerByteRate, user, client).map(|it| it.value);
    assert_eq!(
        [value("u", "d"), value("v", "c"), value("v", "d")],
        [Some(7.0), Some(5.0), Some(4.0)]
    );
    // Kafka looks for no client's quota where no client id is given.
    assert_eq!([value("u", ""), value("v", "")], [Some(6.0), Some(3.0)]);
    let clients = quotas(&[(&[any_client], 1.0)]);
    assert_eq!(clients.limit(Key::ProducerByteRate, "u", ""), None);
}

#[test]
fn what_has_no_quota_left_is_gone() {
    let mut quotas = quotas(&[(&[("user", None)], 1.0), (&[("user", Some("a"))], 2.0)]);
    assert!(quotas.limits(Key::ProducerByteRate) && !quotas.limits(Key::ConsumerByteRate));
    for (left, name) in [(1, None), (0, Some("a"))] {
        quotas.set(&entity(&[("user", name)]), Values::default());
        assert_eq!(quotas.len(), left);
    }
    quotas.set(&entity(&[("user", None)]), Values::default());
    assert!(quotas.is_empty() && !quotas.limits(Key::ProducerByteRate));
    assert_eq!(quotas, Quotas::default());
}

#[test]
fn a_filter_asks_for_parts_by_name_or_by_type() {
    let entities = [
        entity(&[("user", Some("a"))]),
        entity(&[("user", None)]),
        entity(&[("user", Some("a")), ("client-id", Some("c"))]),
        entity(&[("client-id", None)]),
        entity(&[("ip", None)]),
    ];
    let found = |filter: &Filter| {
        let found = entities.iter().map(|entity| u8::from(filter.matches(entity)));
        found.collect::<Vec<_>>()
    };
    let named = Match::Exact(Name::Of("a".to_owned()));
    for (user, client_id, loose, strict) in [
        (Match::Unasked, Match::Unasked, [1, 1, 1, 1, 1], [0; 5]),
        (named.clone(), Match::Unasked, [1, 0, 1, 0, 0], [1, 0, 0, 0, 0]),
        (Match::Exact(Name::Default), Match::Unasked, [0, 1, 0, 0, 0], [0, 1, 0, 0, 0]),
        (Match::Any, Match::Unasked, [1, 1, 1, 0, 0], [1, 1, 0, 0, 0]),
        (named, Match::Any, [0, 0, 1, 0, 0], [0, 0, 1, 0, 0]),
    ] {
        let mut filter = Filter { user, client_id, ..Filter::default() };
        assert_eq!(found(&filter), loose, "{filter:?}");
        filter.strict = true;
        assert_eq!(found(&filter), strict, "{filter:?}");
    }
}

#[test]
fn an_address_has_a_quota_however_it_is_written() {
    let mut quotas = Quotas::default();
    let address = |text: &str| text.parse().expect("an address");
    assert_eq!(quotas.connection_rate(address("10.0.0.1")), None);
    for (ip, rate) in [(None, 1.0), (Some("10.0.0.1"), 2.0), (Some("0:0:0:0:0:0:0:1"), 3.0)] {
        let mut values = Values::default();
        values.set(Key::ConnectionCreationRate, Some(rate));
        quotas.set(&entity(&[("ip", ip)]), values);
    }
    for (text, rate) in
        [("10.0.0.1", 2.0), ("::ffff:10.0.0.1", 2.0), ("::1", 3.0), ("10.0.0.2", 1.0), ("::2", 1.0)]
    {
        assert_eq!(quotas.connection_rate(address(text)), Some(rate), "{text}");
    }
}
