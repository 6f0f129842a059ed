//! Client metrics (KIP-714): subscriptions, pushes, and their series on the metrics page.

use std::{net::SocketAddr, time::Duration};

use millrace_engine::{
    batch::{Codec, compress},
    io::buf::{Chain, Pool, Slice},
};
use millrace_net::wire::{
    ApiKey, Encoder, ErrorCode, Request, RequestHeader,
    typed::{
        get_telemetry_subscriptions::{
            GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
        },
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        },
        push_telemetry::PushTelemetryRequest,
    },
};
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::ask,
    filled,
    kafka::Installation,
    wire::Connection,
};
use rdkafka::{
    ClientConfig,
    producer::{BaseProducer, BaseRecord},
};

use super::{HOSTILE, Listener, start_broker};

/// Sets these settings of a subscription, and deletes those with an empty value.
fn subscribe(broker: SocketAddr, name: &str, settings: &[(&str, &str)]) -> ErrorCode {
    let configs = settings.iter().map(|&(name, value)| {
        filled!(AlterableConfig {
            name: name.into(),
            config_operation: value.is_empty().into(),
            value: Some(value.into())
        })
    });
    let resource = filled!(AlterConfigsResource {
        resource_type: 16,
        resource_name: name.into(),
        configs: configs.collect()
    });
    let request = filled!(IncrementalAlterConfigsRequest { resources: vec![resource] });
    ask(broker, 1, &request, |it| ErrorCode::from_i16(it.responses[0].error_code))
}

fn subscription(broker: SocketAddr) -> GetTelemetrySubscriptionsResponse {
    ask(broker, 0, &GetTelemetrySubscriptionsRequest::default(), |it| it)
}

fn wanted(broker: SocketAddr) -> (String, i32) {
    let response = subscription(broker);
    let prefixes: Vec<_> = response.requested_metrics.iter().map(|it| &**it).collect();
    (prefixes.join(","), response.push_interval_ms)
}

fn push_of(broker: SocketAddr, payload: Vec<u8>) -> PushTelemetryRequest {
    let given = subscription(broker);
    filled!(PushTelemetryRequest {
        client_instance_id: given.client_instance_id,
        subscription_id: given.subscription_id,
        metrics: payload.into()
    })
}

fn push(broker: SocketAddr, request: &PushTelemetryRequest) -> ErrorCode {
    ask(broker, 0, request, |it| ErrorCode::from_i16(it.error_code))
}

/// The OTLP payload of one gauge with the value 7.
fn gauge(name: &str, topic: &str) -> Vec<u8> {
    let field = |number: u8, bytes: &[u8]| {
        let length = i8::try_from(bytes.len()).expect("it is short").cast_unsigned();
        [&[number << 3 | 2, length], bytes].concat()
    };
    let attribute = [field(1, b"topic"), field(2, &field(1, topic.as_bytes()))].concat();
    let point = [&field(7, &attribute)[..], &[6 << 3 | 1], &7_u64.to_le_bytes()].concat();
    let metric = [field(1, name.as_bytes()), field(5, &field(1, &point))].concat();
    field(1, &field(2, &field(2, &metric)))
}

/// The values of the series that contain all of `parts`.
fn values(listener: &Listener, parts: &[&str]) -> Vec<f64> {
    let all = listener.scrape().into_iter();
    all.filter(|(series, _)| parts.iter().all(|it| series.contains(it))).map(|it| it.1).collect()
}

#[test]
fn a_client_gets_the_union_of_its_subscriptions_also_after_a_kill() {
    let (mut broker, _) = start_broker(&[]);
    let at = broker.address();
    assert_eq!(wanted(at), (String::new(), 300_000));
    for (name, interval, pattern) in [
        ("a", "900", r"client_source_address=127\..*, client_source_port=\d+"),
        ("b", "700", "client_software_name=\\w+"),
        ("c", "100", "client_source_address=127"),
    ] {
        let settings = [("metrics", name), ("interval.ms", interval), ("match", pattern)];
        assert_eq!(subscribe(at, name, &settings), ErrorCode::None);
    }
    for (setting, error) in [
        (("interval.ms", "99"), ErrorCode::InvalidRequest),
        (("colour", "red"), ErrorCode::InvalidRequest),
        (("match", "colour=red"), ErrorCode::InvalidConfig),
        (("match", "client_id=a)|(b"), ErrorCode::InvalidConfig),
    ] {
        assert_eq!(subscribe(at, "a", &[setting]), error, "{setting:?}");
    }
    let before = push_of(at, gauge("a", "t"));
    broker.kill();
    broker.restart();
    let at = broker.address();
    assert_eq!((wanted(at), push(at, &before)), (("a,b".to_owned(), 700), ErrorCode::None));
    subscribe(at, "b", &[("metrics", ""), ("interval.ms", ""), ("match", "")]);
    assert_eq!(wanted(at), ("a".to_owned(), 900));
    assert_eq!(push(at, &before), ErrorCode::UnknownSubscriptionId);
}

#[test]
fn every_node_of_a_cluster_accepts_the_same_subscription() {
    let mut cluster = Cluster::start_steady(&[]);
    let brokers = cluster.brokers();
    eventually("the cluster has raised its protocol level", || {
        subscribe(brokers[0], "all", &[("metrics", "a,*")]).is_none().then_some(())
    });
    let request = push_of(brokers[0], gauge("a", "t"));
    for broker in brokers {
        eventually("the node has the subscription", || (wanted(broker).0 == "*").then_some(()));
        assert_eq!(push(broker, &request), ErrorCode::None);
    }
}

#[test]
fn series_are_limited_and_bad_pushes_get_their_errors() {
    let limits = [("millrace.metrics.max.client.series", "2"), ("telemetry.max.bytes", "1000")];
    let (broker, listener) = start_broker(&limits);
    let at = broker.address();
    subscribe(at, "some", &[("metrics", "a."), ("interval.ms", "3600000")]);
    let payload = ["b.0", "a.1", "a.2", "a.3"].map(|name| gauge(name, HOSTILE)).concat();
    assert_eq!(push(at, &push_of(at, payload)), ErrorCode::None);
    listener.wait_for("millrace_client_dropped_values_total", Some(1.0));
    assert_eq!(push(at, &push_of(at, gauge("a.4", "t"))), ErrorCode::None);
    listener.wait_for("millrace_client_dropped_values_total", Some(2.0));
    assert_eq!(values(&listener, &["millrace_client_gauge{"]).len(), 2);
    assert_eq!(values(&listener, &["metric=\"a.", r#"topic="\"} 1\n"#]), [7.0, 7.0]);

    let mut bomb = Vec::new();
    compress(Codec::Gzip, None, &[0; 1001], &mut bomb).expect("it compresses");
    for (codec, payload, error) in [
        (0, vec![0; 1001], ErrorCode::TelemetryTooLarge),
        (1, bomb, ErrorCode::TelemetryTooLarge),
        (1, vec![1], ErrorCode::InvalidRecord),
        (0, vec![0x0a, 0xff, 0xff, 0xff, 0x7f], ErrorCode::InvalidRecord),
        (9, vec![], ErrorCode::UnsupportedCompressionType),
    ] {
        let mut request = push_of(at, payload);
        request.compression_type = codec;
        assert_eq!(push(at, &request), error);
    }

    let (mut connection, mut request) =
        (Connection::open(at).expect("it listens"), push_of(at, vec![]));
    let header = RequestHeader {
        key: ApiKey::PushTelemetry,
        version: 0,
        correlation_id: 1,
        client_id: None,
    };
    for (is_last, error) in [
        (false, ErrorCode::None),
        (false, ErrorCode::ThrottlingQuotaExceeded),
        (true, ErrorCode::None),
        (true, ErrorCode::InvalidRequest),
    ] {
        request.terminating = is_last;
        let frame = Encoder::new(Pool::new(1 << 20)).request(&header, &request);
        let mut frame = frame.expect("a request").to_vec();
        // Older releases of librdkafka send null for an empty payload.
        *frame.iter_mut().nth_back(1).expect("the payload's length") = 0;
        connection.send_raw(&frame).expect("it is open");
        let frame = connection.receive_frame().expect("it is open").expect("a response");
        let response = PushTelemetryRequest::read_response(&Chain::from(Slice::copy_of(&frame)), 0);
        assert_eq!(response.expect("it is valid").1.error_code, error.code());
    }
}

#[test]
fn the_metrics_of_librdkafka_reach_the_page() {
    let (broker, listener) = start_broker(&[]);
    let settings = [
        ("metrics", "org.apache.kafka.producer."),
        ("interval.ms", "100"),
        ("match", "client_id=shop,client_software_name=.*rdkafka"),
    ];
    assert_eq!(subscribe(broker.address(), "shop", &settings), ErrorCode::None);
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", broker.bootstrap()).set("client.id", "shop");
    let producer: BaseProducer = config.create().expect("a producer");
    producer.send(BaseRecord::<str, str>::to("orders").payload("1")).expect("it is queued");
    let connections = [
        "millrace_client_counter_total{",
        "producer.connection.creation.total",
        "client_id=\"shop\"",
    ];
    eventually("the client has pushed", || {
        producer.poll(Duration::from_millis(50));
        values(&listener, &connections).into_iter().find(|count| *count >= 1.0)
    });
}

#[test]
#[ignore = "needs Java and Kafka's jars"]
fn the_metrics_of_a_java_producer_reach_the_page() {
    let ((broker, listener), kafka) = (start_broker(&[]), Installation::fetch().expect("the jars"));
    let tool = |class: &str, arguments: &str| {
        let arguments = format!("--bootstrap-server {} {arguments}", broker.bootstrap());
        let arguments: Vec<_> = arguments.split(' ').collect();
        kafka.tool(&format!("org.apache.kafka.tools.{class}"), &arguments).expect("it succeeds")
    };
    tool("ClientMetricsCommand", "--alter --name all --metrics * --interval 500");
    assert!(tool("ClientMetricsCommand", "--describe").contains("interval.ms=500"));
    tool("ProducerPerformance", "--topic orders --num-records 100 --record-size 9 --throughput 10");
    let sent = ["millrace_client_counter_total{", "record.send.total", "topic=\"orders\""];
    eventually("the client has pushed", || {
        values(&listener, &sent).into_iter().find(|it| (50.0..=100.0).contains(it))
    });
    tool("ClientMetricsCommand", "--delete --name all");
    assert_eq!(tool("ClientMetricsCommand", "--list").trim(), "");
}
