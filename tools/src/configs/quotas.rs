//! Quotas of clients, as `kafka-configs.sh` shows and changes them.

use millrace_net::client::admin::{Admin, AlterOp, ClientQuotas, QuotaKind, QuotaName};

use crate::{
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
};

/// Whose quotas: by these kinds, each of a name or of any.
pub(crate) type Wanted = [(QuotaKind, Option<QuotaName>)];

/// Prints quotas, a line for each whom they are for.
pub(crate) fn describe(admin: &mut Admin, wanted: &Wanted, json: bool) -> Outcome {
    let found = admin.describe_quotas(wanted)?;
    if json {
        return found.iter().map(object).collect::<Json>().print();
    }
    let mut output = Output::new();
    found.iter().try_for_each(|quotas| output.escaped_line(&line(quotas)))?;
    output.flush()
}

fn line(quotas: &ClientQuotas) -> String {
    let part = |(kind, name): &(QuotaKind, QuotaName)| {
        let kind = match kind {
            QuotaKind::User => "user-principal",
            QuotaKind::ClientId => "client-id",
            QuotaKind::Ip => "ip",
        };
        match name {
            QuotaName::Of(name) => format!("{kind} '{name}'"),
            QuotaName::Default => format!("the default {kind}"),
        }
    };
    let entity: Vec<String> = quotas.entity.iter().map(part).collect();
    // With a point behind whole numbers, as Java has it.
    let value = |(key, value): &(String, f64)| format!("{key}={value:?}");
    let values: Vec<String> = quotas.values.iter().map(value).collect();
    format!("Quota configs for {} are {}", entity.join(", "), values.join(", "))
}

fn object(quotas: &ClientQuotas) -> Json {
    let part = |(kind, name): &(QuotaKind, QuotaName)| {
        let name = match name {
            QuotaName::Of(name) => Some(name.as_str()),
            QuotaName::Default => None,
        };
        Json::Object(vec![("type", kind.name().into()), ("name", name.into())])
    };
    let value = |(key, value): &(String, f64)| {
        // JSON's numbers are whole ones here, and most quotas are; text keeps the others.
        Json::Object(vec![
            ("name", key.as_str().into()),
            ("value", value.to_string().as_str().into()),
        ])
    };
    Json::Object(vec![
        ("of", quotas.entity.iter().map(part).collect()),
        ("quotas", quotas.values.iter().map(value).collect()),
    ])
}

/// Changes quotas; returns what was changed, in the words of Kafka's tool.
pub(crate) fn alter(admin: &mut Admin, wanted: &Wanted, changes: &[AlterOp]) -> Outcome<String> {
    let entity = wanted.iter().map(|(kind, name)| Some((*kind, name.clone()?)));
    let entity: Option<Vec<_>> = entity.collect();
    let entity = entity
        .ok_or_else(|| Failure::line("--entity-type needs --entity-name or --entity-default"))?;
    let mut altered = Vec::new();
    for change in changes {
        altered.push(match change {
            AlterOp::Set(name, value) => (name.clone(), Some(number(name, value)?)),
            AlterOp::Delete(name) => (name.clone(), None),
            AlterOp::Append(name, _) | AlterOp::Subtract(name, _) => {
                return Err(Failure::line(format!(
                    "quota {name} is a number and cannot be changed like a list"
                )));
            }
        });
    }
    refuse_unset(admin, wanted, &altered)?;
    admin.alter_quotas(&entity, &altered)?;
    Ok(match entity.first() {
        Some((kind, QuotaName::Of(name))) => format!("config for {} {name}", singular(*kind)),
        Some((kind, QuotaName::Default)) => {
            format!("default config for {}s in the cluster", singular(*kind))
        }
        None => String::new(),
    })
}

fn singular(kind: QuotaKind) -> &'static str {
    match kind {
        QuotaKind::User => "user",
        QuotaKind::ClientId => "client",
        QuotaKind::Ip => "ip",
    }
}

fn number(name: &str, value: &str) -> Outcome<f64> {
    let wrong = |_| Failure::line(format!("{name}={value}: a quota must be a number"));
    value.trim().parse().map_err(wrong)
}

/// Brokers take the deletion of what is not set; Kafka's tool refuses it, as a slip of the pen.
fn refuse_unset(admin: &mut Admin, wanted: &Wanted, altered: &[(String, Option<f64>)]) -> Outcome {
    let deleted: Vec<&String> =
        altered.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| name).collect();
    if deleted.is_empty() {
        return Ok(());
    }
    let set = admin.describe_quotas(wanted)?;
    let is_set = |name: &str| set.iter().flat_map(|it| &it.values).any(|(known, _)| known == name);
    match deleted.into_iter().find(|name| !is_set(name)) {
        None => Ok(()),
        Some(name) => Err(Failure::line(format!("--delete-config: quota `{name}` is not set"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_those_of_kafkas_tool() {
        let quotas = ClientQuotas {
            entity: vec![
                (QuotaKind::User, QuotaName::Of("u".to_owned())),
                (QuotaKind::ClientId, QuotaName::Default),
            ],
            values: vec![
                ("producer_byte_rate".to_owned(), 1_000_000.0),
                ("request_percentage".to_owned(), 12.5),
            ],
        };
        assert_eq!(
            line(&quotas),
            "Quota configs for user-principal 'u', the default client-id are \
             producer_byte_rate=1000000.0, request_percentage=12.5"
        );
    }
}
