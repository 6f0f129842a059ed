//! DescribeClientQuotas (key 48) and AlterClientQuotas (key 49).

use std::collections::HashMap;

use millrace_engine::{
    io::Spawn,
    limits::QUOTA_ALTERATIONS_MAX,
    meta::Command,
    quota::{Alteration, Entity, Filter, Key, Match, Name, Values},
};

use crate::{
    handler::shared::{
        Broker, Context, errors::code_of_refusal, filled, metadata_commands::submit,
    },
    limits::DESCRIBED_AT_A_TIME,
    wire::{
        ErrorCode,
        typed::{
            alter_client_quotas::{
                AlterClientQuotasRequest, AlterClientQuotasResponse, OpData,
                request::EntryData as Asked,
                response::{EntityData as AlteredPart, EntryData as Altered},
            },
            describe_client_quotas::{
                ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse,
                EntityData, EntryData, ValueData,
            },
        },
    },
};

/// How a component of a filter matches, in the protocol's numbers.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const SPECIFIED: i8 = 2;

type Refused = (ErrorCode, String);

pub(in crate::handler) async fn describe_client_quotas(
    Context { broker, .. }: Context<'_>,
    request: DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    let filter = match filter_of(&request) {
        Ok(filter) => filter,
        Err((error, text)) => {
            return filled!(DescribeClientQuotasResponse {
                error_code: error.code(),
                error_message: Some(text.into()),
                entries: None,
            });
        }
    };
    let image = broker.image();
    let quotas = image.quotas();
    let is_long = quotas.len() > DESCRIBED_AT_A_TIME;
    let _turn = if is_long { Some(broker.describing.acquire(1).await) } else { None };
    let mut entries = Vec::new();
    for (entity, values) in quotas.iter().filter(|(entity, _)| filter.matches(entity)) {
        entries.push(describe(entity, values));
        if entries.len() % DESCRIBED_AT_A_TIME == 0 {
            broker.shard.env().yield_now().await;
        }
    }
    filled!(DescribeClientQuotasResponse { entries: Some(entries) })
}

fn describe(entity: &Entity, values: &Values) -> EntryData {
    let part = |(entity_type, name): (&'static str, Name<&str>)| {
        filled!(EntityData {
            entity_type: entity_type.into(),
            entity_name: name.text().map(Into::into),
        })
    };
    let value =
        |(key, value): (Key, f64)| filled!(ValueData { key: key.name().into(), value: value });
    filled!(EntryData {
        entity: entity.parts().map(part).collect(),
        values: values.iter().map(value).collect(),
    })
}

/// The filter of a request, or Kafka's refusal of it.
fn filter_of(request: &DescribeClientQuotasRequest) -> Result<Filter, Refused> {
    let invalid = |text: String| Err((ErrorCode::InvalidRequest, text));
    let mut filter = Filter { strict: request.strict, ..Filter::default() };
    for component in &request.components {
        let entity_type = &*component.entity_type;
        let place = match entity_type {
            "user" => &mut filter.user,
            "client-id" => &mut filter.client_id,
            "ip" => &mut filter.ip,
            "" => return invalid("Invalid empty entity type.".to_owned()),
            other => {
                let text = format!("Unsupported entity type {other}");
                return Err((ErrorCode::UnsupportedVersion, text));
            }
        };
        if *place != Match::Unasked {
            let text = format!("Entity type {entity_type} cannot appear more than once");
            return invalid(format!("{text} in the filter."));
        }
        *place = match_of(component)?;
    }
    let is_asked = |part: &Match| *part != Match::Unasked;
    if is_asked(&filter.ip) && (is_asked(&filter.user) || is_asked(&filter.client_id)) {
        let text = "Invalid entity filter component combination. IP filter component should not be \
                    used with user or clientId filter component.";
        return invalid(text.to_owned());
    }
    Ok(filter)
}

fn match_of(component: &ComponentData) -> Result<Match, Refused> {
    let invalid = |text: String| Err((ErrorCode::InvalidRequest, text));
    match (component.match_type, &component.match_) {
        (EXACT, Some(name)) => Ok(Match::Exact(Name::Of(name.to_string()))),
        (DEFAULT, None) => Ok(Match::Exact(Name::Default)),
        (SPECIFIED, None) => Ok(Match::Any),
        (EXACT, None) => {
            invalid("Request specified MATCH_TYPE_EXACT, but set match string to null.".to_owned())
        }
        (DEFAULT | SPECIFIED, Some(_)) => {
            let kind = if component.match_type == DEFAULT { "DEFAULT" } else { "SPECIFIED" };
            let text = format!("Request specified MATCH_TYPE_{kind}, but also specified a match");
            invalid(format!("{text} string."))
        }
        (other, _) => invalid(format!("Unknown match type {other}")),
    }
}

pub(in crate::handler) async fn alter_client_quotas(
    Context { broker, .. }: Context<'_>,
    request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let (mut answers, alterations) = read_entries(&request.entries);
    carry_out(broker, alterations, request.validate_only, &mut answers).await;
    filled!(AlterClientQuotasResponse { entries: answers })
}

/// The answers for the entities of a request, those that are refused already with the reason, and
/// what is to be done for the others, by the places of their answers.
fn read_entries(entries: &[Asked]) -> (Vec<Altered>, Vec<(usize, Alteration)>) {
    let (mut answers, mut alterations) = (Vec::<Altered>::new(), Vec::new());
    let mut places = HashMap::<Entity, usize>::new();
    for entry in entries {
        let parts = entry.entity.iter();
        let parts = parts.map(|part| (&*part.entity_type, part.entity_name.as_deref()));
        let entity = Entity::parse(parts);
        if let Some(first) = entity.as_ref().ok().and_then(|entity| places.get(entity)) {
            // As in Kafka, the first change of it is made, and its answer is this error.
            let text = "Ignoring duplicate entity".to_owned();
            refuse(&mut answers[*first], ErrorCode::InvalidRequest, text);
            continue;
        }
        let place = answers.len();
        answers.push(answer_to(entry));
        let changes = entity.and_then(|entity| {
            places.insert(entity.clone(), place);
            Ok(Alteration { changes: changes_of(&entity, &entry.ops)?, entity })
        });
        match changes {
            Ok(alteration) => alterations.push((place, alteration)),
            Err(text) => refuse(&mut answers[place], ErrorCode::InvalidRequest, text),
        }
    }
    (answers, alterations)
}

/// The answer that all is well with the entity of an entry.
fn answer_to(entry: &Asked) -> Altered {
    let same = entry.entity.iter().map(|part| {
        filled!(AlteredPart {
            entity_type: part.entity_type.clone(),
            entity_name: part.entity_name.clone(),
        })
    });
    filled!(Altered { error_message: None, entity: same.collect() })
}

fn refuse(answer: &mut Altered, error: ErrorCode, text: String) {
    answer.error_code = error.code();
    answer.error_message = Some(text.into());
}

/// The changes of an entity's quotas; the error is Kafka's line for a request that is invalid.
fn changes_of(entity: &Entity, ops: &[OpData]) -> Result<Vec<(Key, Option<f64>)>, String> {
    let mut changes: Vec<(Key, Option<f64>)> = Vec::new();
    for op in ops {
        let name = &*op.key;
        let known = Key::of_name(name).filter(|key| key.is_of_addresses() == entity.ip.is_some());
        let key = match known {
            Some(key) => key,
            // It has none to lose.
            None if op.remove => continue,
            None => return Err(format!("Invalid configuration key {name}")),
        };
        if changes.iter().any(|(other, _)| *other == key) {
            return Err(format!("Duplicate quota key {name} not updating quota for this entity"));
        }
        if !op.remove {
            key.check(op.value)?;
        }
        changes.push((key, (!op.remove).then_some(op.value)));
    }
    Ok(changes)
}

/// Has the changes made, each of the entity whose answer has that place. Those of a request of
/// usual length are made together or not at all.
async fn carry_out(
    broker: &Broker,
    asked: Vec<(usize, Alteration)>,
    validate_only: bool,
    answers: &mut [Altered],
) {
    let mut asked = asked.into_iter().peekable();
    while asked.peek().is_some() {
        let some = asked.by_ref().take(QUOTA_ALTERATIONS_MAX);
        let (places, alterations): (Vec<_>, Vec<_>) = some.unzip();
        let command = Command::AlterQuotas { alterations, validate_only };
        let Err(refusal) = submit(broker, command).await else { continue };
        for at in places {
            refuse(&mut answers[at], code_of_refusal(&refusal), refusal.to_string());
        }
    }
}
