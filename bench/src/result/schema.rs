//! `docs/bench-result.schema.json` against the structures: whoever changes one changes the other.

use serde_json::{Value, json};

use super::{
    Advice, CurvePoint, Estimate, FaultResult, FsyncFloor, Gap, Goal, HeatMap, HostFigures, Knee,
    Latency, LimitCheck, Manifest, PartitionFigures, Phase, Point, Recommendation, Repetition,
    RunResult, Second, Stages, StoredBatches, TargetResult, WorkerClock,
};

const SCHEMA: &str = include_str!("../../../docs/bench-result.schema.json");

/// Checks the types and the names of a value. It must have all fields of the schema, and no others.
fn check(schema: &Value, root: &Value, value: &Value, path: &str) -> Result<(), String> {
    if let Some(reference) = schema["$ref"].as_str() {
        let name = reference.rsplit('/').next().unwrap_or_default();
        return check(&root["$defs"][name], root, value, path);
    }
    if let Some(either) = schema["anyOf"].as_array() {
        let results = either.iter().map(|schema| check(schema, root, value, path));
        return results.reduce(Result::or).expect("there is a choice");
    }
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    let allowed = match &schema["type"] {
        Value::Array(kinds) => kinds.clone(),
        kind => vec![kind.clone()],
    };
    if !allowed.contains(&json!(kind)) {
        return Err(format!("{path}: {kind} where the schema has {allowed:?}"));
    }
    for (at, item) in value.as_array().into_iter().flatten().enumerate() {
        check(&schema["items"], root, item, &format!("{path}[{at}]"))?;
    }
    let Some(fields) = value.as_object() else { return Ok(()) };
    for name in schema["properties"].as_object().into_iter().flat_map(|it| it.keys()) {
        fields.get(name).ok_or_else(|| format!("{path}: {name} is missing"))?;
    }
    for (name, field) in fields {
        let known = schema["properties"].get(name).or_else(|| schema.get("additionalProperties"));
        let known = known.ok_or_else(|| format!("{path}.{name}: not in the schema"))?;
        check(known, root, field, &format!("{path}.{name}"))?;
    }
    Ok(())
}

fn check_result(result: &RunResult) -> Result<(), String> {
    let schema: Value = serde_json::from_str(SCHEMA).expect("the schema is JSON");
    check(&schema, &schema, &serde_json::to_value(result).expect("it is plain data"), "result")
}

/// A result with a value in every field.
fn full() -> RunResult {
    let some = Some(1.5);
    let latency = Latency {
        mean: some,
        p50: some,
        p90: some,
        p99: some,
        p99_9: some,
        p99_99: some,
        max: some,
        curve: vec![CurvePoint { quantile: 0.5, us: 1.5 }],
        ..Latency::default()
    };
    let known = Some(latency.clone());
    let stages = Stages {
        accepted_us: known.clone(),
        sealed_us: known.clone(),
        sent_us: known.clone(),
        acknowledged_us: known.clone(),
        delivered_us: known.clone(),
    };
    let fsync_floor = Some(floor(&latency));
    let target = TargetResult {
        invalid_reason: Some("why".to_owned()),
        broker: [("a".to_owned(), "b".to_owned())].into(),
        ack_latency_us: latency.clone(),
        end_to_end_latency_us: known.clone(),
        commit_latency_us: known,
        commits_per_s: some,
        service_latency_us: latency,
        stages,
        broker_cpu_us_per_record: some,
        client_cpu_us_per_record: some,
        broker_resident_bytes: Some(1),
        records_per_batch: some,
        seconds: vec![second()],
        ack_heat_map: HeatMap { rows_us: vec![1.5], columns: vec![vec![1]] },
        repetition_ack_p99_us: vec![1.5],
        repetitions: vec![repetition()],
        estimates: [("a".to_owned(), Estimate::default())].into(),
        point: Some(Point::default()),
        faults: vec![fault(), FaultResult::default()],
        events: vec![event(), super::EventFigures::default()],
        ..observed()
    };
    let manifest = Manifest {
        command: vec!["millrace".to_owned()],
        host: [("kernel".to_owned(), "6".to_owned())].into(),
        goal: Some(Goal::default()),
        clocks: vec![WorkerClock::default()],
        ..Manifest::default()
    };
    let invalid_reason = Some("why".to_owned());
    let knees = vec![Knee { searches_records_per_s: vec![some, None], ..Knee::default() }];
    let targets = vec![target];
    RunResult { invalid_reason, manifest, knees, targets, fsync_floor, ..advised() }
}

fn observed() -> TargetResult {
    TargetResult {
        phase: Some(Phase::Effect),
        behind: Some(super::Behind::Brokers),
        guarantee: Some(super::Guarantee::default()),
        topic: [("a".to_owned(), "b".to_owned())].into(),
        stored_batches: Some(StoredBatches::default()),
        host: Some(HostFigures { cpu_us_per_record: Some(1.5), ..HostFigures::default() }),
        hosts: vec![super::HostUse { cpu_s: Some(1.5), ..Default::default() }],
        partitions: vec![PartitionFigures::default()],
        committed_offsets: Some(1),
        batches_per_request: Some(1.5),
        capacity: Some(super::Capacity {
            broker_cpu_cores: Some(1.5),
            disk_bytes_per_acknowledged_byte: Some(1.5),
            disk_busy_share: Some(0.5),
            disk_is_bottleneck: Some(false),
            ..Default::default()
        }),
        throttling: Some(super::Throttling::default()),
        reply_latency_us: Some(Latency::default()),
        unanswered_records: Some(1),
        repeated_replies: Some(1),
        late_replies: Some(1),
        error_records: Some(1),
        error_examples: vec![super::ErrorExample::default()],
        reply_topics: vec![super::ReplyTopic::default()],
        application_partitions: vec![super::ApplicationPartition::default()],
        lag_max_records: Some(1),
        lag_max_s: Some(1.5),
        rates: vec![
            super::RateFigures::default(),
            super::RateFigures { keeps_up: Some(true), ..Default::default() },
        ],
        limits: vec![LimitCheck { measured: Some(1.5), ..LimitCheck::default() }],
        ..TargetResult::default()
    }
}

fn advised() -> RunResult {
    let best =
        Recommendation { ties: vec![vec!["acks=1".to_owned()]], ..Recommendation::default() };
    let advice = Some(Advice { recommendations: vec![best], ..Advice::default() });
    RunResult {
        advice,
        preheats: vec![super::Preheat {
            broker_cpu_us_per_record: vec![1.5],
            ..Default::default()
        }],
        cut_short: Some("then".to_owned()),
        notices: vec!["a".to_owned()],
        ..RunResult::default()
    }
}

fn floor(latency: &Latency) -> FsyncFloor {
    FsyncFloor {
        latency_us: latency.clone(),
        file_system: Some("ext4".to_owned()),
        repetitions: vec![repetition(), Repetition::default()],
        ..FsyncFloor::default()
    }
}

fn fault() -> FaultResult {
    FaultResult {
        was_controller: Some(true),
        ended_s: Some(1.5),
        recovered_s: Some(1.5),
        longest_gap: Some(Gap::default()),
        hand_back_gap_us: Some(1.5),
        ..FaultResult::default()
    }
}

fn event() -> super::EventFigures {
    let some = Some(1.5);
    super::EventFigures {
        at_s: some,
        duration_s: some,
        amount: Some(1),
        rate_per_s: some,
        recovery_s: some,
        ack_p50_us: some,
        ack_p99_us: some,
        ack_max_us: some,
        end_to_end_max_us: some,
        end_to_end_p99_us: some,
        ..Default::default()
    }
}

fn second() -> Second {
    let some = Some(1.5);
    Second {
        ack_p50_us: some,
        ack_p99_us: some,
        ack_max_us: some,
        end_to_end_max_us: some,
        broker_cpu_cores: some,
        broker_resident_bytes: Some(1),
        broker_context_switches: Some(1),
        client_cpu_cores: some,
        disk_written_bytes: Some(1),
        disk_flushes: Some(1),
        steal_cores: some,
        host_stall_us: some,
        core_loads: vec![0.5],
        metrics: [("a".to_owned(), 1.5)].into(),
        ..Second::default()
    }
}

fn repetition() -> Repetition {
    let some = Some(1.5);
    Repetition {
        ack_p50_us: some,
        ack_p99_us: some,
        ack_p99_9_us: some,
        end_to_end_p99_us: some,
        broker_cpu_us_per_record: some,
        valid: Some(true),
        disk_was_idle: Some(true),
        commit_p99_us: some,
        client_cpu_us_per_record: some,
        judged_latency_us: some,
        backlog_read_bytes_per_s: some,
        backlog_read_disk_bytes: some,
        commits_per_s: some,
        ..Repetition::default()
    }
}

#[test]
fn the_schema_has_every_field_with_its_type() {
    check_result(&full()).expect("every field with a value");
    let target = TargetResult::default();
    check_result(&RunResult { targets: vec![target], ..RunResult::default() })
        .expect("every field that can be null is");
}

#[test]
fn every_field_has_a_description() {
    let schema: Value = serde_json::from_str(SCHEMA).expect("the schema is JSON");
    let definitions = schema["$defs"].as_object().expect("it has some").values();
    for object in definitions.chain([&schema]) {
        let fields = object["properties"].as_object().expect("every one is an object");
        assert!(fields.values().all(|field| field["description"].is_string()));
    }
}

#[test]
fn the_schema_requires_only_what_every_release_has_written() {
    let schema: Value = serde_json::from_str(SCHEMA).expect("the schema is JSON");
    for line in include_str!("../../tests/released-fields.txt").lines().skip(1) {
        let mut words = line.split(' ');
        let object = match words.next().expect("a name") {
            "result" => &schema,
            name => &schema["$defs"][name],
        };
        assert_eq!(object["required"], json!(words.collect::<Vec<_>>()), "{line}");
    }
}
