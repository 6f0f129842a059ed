//! `millrace bench round-trip`, which stands in for `kafka-e2e-latency.sh`.

use std::path::PathBuf;

use clap::Args;
use millrace_bench::round_trip::RoundTrips;
use millrace_net::client::config::{ConsumerConfig, ProducerConfig};

use super::{consent::Consent, print_progress};
use crate::{bootstrap, failure::Outcome, settings, startup::Startup};

/// Send one record at a time and wait until it is read, like kafka-e2e-latency
#[derive(Debug, Args)]
pub(crate) struct RoundTrip {
    /// Comma-separated bootstrap brokers [default: localhost:9092]
    #[arg(long, short = 'b', value_name = "HOST:PORT")]
    bootstrap_server: Option<String>,
    /// Removed in Kafka 4 but still common in tutorials. Its host is used as the bootstrap server.
    #[arg(long, hide = true, value_name = "HOST[:PORT]")]
    zookeeper: Option<String>,
    /// Client properties file, for both the producer and the consumer
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    #[command(flatten)]
    trips: RoundTrips,
    #[command(flatten)]
    startup: Startup,
    #[command(flatten)]
    consent: Consent,
}

impl RoundTrip {
    /// Prints each line as it is known.
    pub(crate) fn run(self) -> Outcome {
        let mut producer = ProducerConfig::new(bootstrap::DEFAULT_SERVERS);
        let mut consumer = ConsumerConfig::new(bootstrap::DEFAULT_SERVERS);
        let mut set = |name: &str, value: &str| {
            Ok(producer.set_if_known(name, value)? | consumer.set_if_known(name, value)?)
        };
        let security = settings::apply_file(self.command_config.as_deref(), &mut set)?;
        if let Some(servers) = bootstrap::servers(self.bootstrap_server, self.zookeeper.as_deref())
        {
            set("bootstrap.servers", &servers)?;
        }
        security.check_protocol()?;
        let (client, security) = (&producer.client, security.build()?);
        self.startup.wait_for_server(client.default_api_timeout_ms, client, &security)?;
        // The replacement of Kafka's script waits, and like that script writes to any topic.
        if !self.startup.waits()
            && !self.consent.obtain(&self.trips.preflight(&client.bootstrap_servers, &security)?)?
        {
            return Ok(());
        }
        Ok(self.trips.run((producer, consumer), &security, print_progress)?)
    }
}
