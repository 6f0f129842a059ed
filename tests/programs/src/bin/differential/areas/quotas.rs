//! AlterClientQuotas and DescribeClientQuotas.

use kafka_wire::{
    AlterClientQuotasRequest, DescribeClientQuotasRequest,
    alter_client_quotas_request::{EntityData, EntryData, OpData},
    describe_client_quotas_request::ComponentData,
};

use crate::{filled::filled, session::Session};

/// Parts of who is meant: a type, and a name or the default.
type Entity = &'static [(&'static str, Option<&'static str>)];

/// A quota and its value; none takes it away.
type Change = (&'static str, Option<f64>);

const CHANGES: [(&str, Entity, &[Change]); 15] = [
    ("of a user", &[("user", Some("a"))], &[("producer_byte_rate", Some(1e9))]),
    ("of other users", &[("user", None)], &[("request_percentage", Some(1e4))]),
    ("of a client", &[("client-id", Some("c"))], &[("consumer_byte_rate", Some(1e9))]),
    (
        "of a user's client",
        &[("client-id", Some("c")), ("user", Some("a"))],
        &[("consumer_byte_rate", Some(2e9)), ("producer_byte_rate", Some(2e9))],
    ),
    ("of an address", &[("ip", Some("10.0.0.1"))], &[("connection_creation_rate", Some(9.0))]),
    ("by taking it away", &[("user", Some("a"))], &[("producer_byte_rate", None)]),
    ("by taking away what is not there", &[("user", Some("b"))], &[("producer_byte_rate", None)]),
    ("of nobody", &[], &[("producer_byte_rate", Some(1e9))]),
    ("of a kind that nobody knows", &[("group", Some("a"))], &[("producer_byte_rate", Some(1e9))]),
    ("that nobody knows", &[("user", Some("a"))], &[("no.such.quota", Some(1.0))]),
    ("of another kind", &[("user", Some("a"))], &[("connection_creation_rate", Some(1.0))]),
    ("to nothing", &[("user", Some("a"))], &[("producer_byte_rate", Some(0.0))]),
    ("to a fraction", &[("user", Some("a"))], &[("producer_byte_rate", Some(1.5))]),
    (
        "twice",
        &[("user", Some("a"))],
        &[("producer_byte_rate", Some(1e9)), ("producer_byte_rate", Some(2e9))],
    ),
    ("of a user without a name", &[("user", Some(""))], &[("producer_byte_rate", Some(1e9))]),
];

/// Kafka's ways to match: one name, the default, or any.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

/// A type, how it is to match, and a name.
type Part = (&'static str, i8, Option<&'static str>);

const FILTERS: [(&str, bool, &[Part]); 16] = [
    ("all", false, &[]),
    ("all of nobody", true, &[]),
    ("a user's", false, &[("user", EXACT, Some("a"))]),
    ("a user's alone", true, &[("user", EXACT, Some("a"))]),
    ("those of other users", false, &[("user", DEFAULT, None)]),
    ("all users'", true, &[("user", ANY, None)]),
    ("a user's clients'", true, &[("client-id", ANY, None), ("user", EXACT, Some("a"))]),
    ("all addresses'", false, &[("ip", ANY, None)]),
    ("those of no name", false, &[("user", EXACT, None)]),
    ("those of others by name", false, &[("user", DEFAULT, Some("a"))]),
    ("any by name", false, &[("user", ANY, Some("a"))]),
    ("those that match as nobody knows", false, &[("user", 7, None)]),
    ("users' twice", false, &[("user", ANY, None), ("user", DEFAULT, None)]),
    ("addresses' clients'", false, &[("ip", ANY, None), ("client-id", ANY, None)]),
    ("those of a kind that nobody knows", false, &[("group", ANY, None)]),
    ("those of a kind without a name", false, &[("", ANY, None)]),
];

pub(super) fn run(session: &mut Session) {
    for (case, entity, changes) in CHANGES {
        let request = filled!(AlterClientQuotasRequest { entries: vec![entry(entity, changes)] });
        session.call(&format!("set {case}"), 1, &request);
    }
    let user = || entry(&[("user", Some("d"))], &[("producer_byte_rate", Some(3e9))]);
    let mut request = filled!(AlterClientQuotasRequest { entries: vec![user()] });
    request.validate_only = true;
    session.call("check one", 1, &request);
    request.validate_only = false;
    session.call("set one in the first version", 0, &request);
    request.entries.push(user());
    session.call("set one user's twice", 1, &request);
    request.entries.clear();
    session.call("set nothing", 1, &request);
    for (case, strict, parts) in FILTERS {
        session.call(&format!("describe {case}"), 1, &matching(strict, parts));
    }
    session.call("describe all in the first version", 0, &matching(false, &[]));
    for (_, entity, changes) in CHANGES {
        // What was set is taken away; what was refused is refused again.
        let changes: Vec<Change> = changes.iter().map(|(quota, _)| (*quota, None)).collect();
        let entries = vec![entry(entity, &changes)];
        session.ask(1, &filled!(AlterClientQuotasRequest { entries: entries }));
    }
    session.call("describe what is left", 1, &matching(false, &[]));
}

fn entry(entity: &[(&str, Option<&str>)], changes: &[Change]) -> EntryData {
    let part = |&(kind, name): &(&str, Option<&str>)| {
        filled!(EntityData { entity_type: kind.into(), entity_name: name.map(Into::into) })
    };
    let change = |&(quota, value): &Change| {
        filled!(OpData {
            key: quota.into(),
            value: value.unwrap_or_default(),
            remove: value.is_none(),
        })
    };
    filled!(EntryData {
        entity: entity.iter().map(part).collect(),
        ops: changes.iter().map(change).collect(),
    })
}

fn matching(strict: bool, parts: &[Part]) -> DescribeClientQuotasRequest {
    let part = |&(kind, match_type, name): &Part| {
        filled!(ComponentData {
            entity_type: kind.into(),
            match_type: match_type,
            match_: name.map(Into::into),
        })
    };
    let parts = parts.iter().map(part).collect();
    filled!(DescribeClientQuotasRequest { components: parts, strict: strict })
}
