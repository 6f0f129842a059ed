//! Whether the fields of a scenario go together.

use millrace_client::error::Result;

use super::{
    choices::{BatchAs, Driver, Mode},
    fields::Scenario,
    limit::Limit,
    records,
};
use crate::{arrivals::Pattern, payload, queue, settings::first_broken};

/// The most topics of a load, as in the largest workloads of the OpenMessaging Benchmark.
const TOPICS_MAX: u32 = 1_000_000;

impl Scenario {
    /// Checks how the fields relate.
    ///
    /// # Errors
    /// With the flag to change.
    pub fn validate(&self) -> Result<()> {
        let rules = [
            (self.duration_s > 0, "--duration must be at least 1 second"),
            (
                self.end() < payload::DUE_MAX,
                "--duration and --warmup together must be under 78 hours",
            ),
            (self.preheat_limit_s < 86_400, "--preheat-limit must be less than a day"),
            ((1..=10_000).contains(&self.repetitions), "--repetitions must be 1 to 10000"),
            (i64::try_from(self.seed | self.keys).is_ok(), "--seed and --keys must be below 2^63"),
            (
                self.record_size_bytes.max(self.batch_size_bytes) <= 1 << 30,
                "--record-size and --batch-size must be at most 1 GiB",
            ),
            (
                self.record_size_bytes >= payload::MIN_BYTES || self.has_samples(),
                "--record-size must be at least 16 bytes, to hold the scheduled send time",
            ),
            (
                (1..=payload::PRODUCERS_MAX).contains(&self.producers),
                "--producers must be 1 to 4096",
            ),
            (
                (self.consumers.min(1)..=4_096).contains(&self.subscriptions),
                "--subscriptions must be 1 to 4096; use --consumers 0 to run without consumers",
            ),
            (i32::try_from(self.linger_ms).is_ok(), "--linger-ms must be below 2^31"),
            (
                i32::try_from(self.transaction_records | self.transaction_duration_ms).is_ok(),
                "--transaction-records and --transaction-duration-ms must be below 2^31",
            ),
            (
                self.mode != Mode::Sustainable || !self.is_untimed() || self.has_application(),
                "with acks=0, only a consumer can show a backlog; add --consumers 1",
            ),
            (self.partitions > 0, "--partitions must be at least 1"),
            (
                self.consumer_delay_s < self.end().as_secs() || self.has_backlog(),
                "--consumer-delay must be shorter than the run, or `end`",
            ),
        ];
        first_broken(&rules)?;
        self.validate_application()?;
        self.validate_shape()?;
        self.validate_client_version()?;
        self.validate_backlog()?;
        records::validate(self)?;
        self.validate_topics()?;
        if self.mode != Mode::Saturate {
            self.validate_schedule()?;
        }
        self.validate_faults()?;
        self.validate_transactions()?;
        self.validate_clients()?;
        self.limit.iter().try_for_each(|text| Limit::parse(text)?.check_against(self))?;
        self.topic_configs().map(drop)
    }

    fn validate_clients(&self) -> Result<()> {
        if self.driver == Driver::Native {
            self.producer("")?;
            self.batching()?;
            self.producer_security().check_protocol()?;
        }
        self.producer("")?;
        if self.is_queue() {
            self.validate_queue()?;
        } else {
            self.consumer("")?;
        }
        Ok(())
    }

    fn validate_queue(&self) -> Result<()> {
        first_broken(&[
            (
                self.driver == Driver::Native,
                "only the native driver joins share groups; use --driver native",
            ),
            (self.topics == 1, "a share group reads one topic here; use --topics 1"),
            (!self.has_transactions(), "share groups are not measured with transactions"),
            (
                !self.has_backlog(),
                "the read of a backlog would include the share group's joins; remove the backlog",
            ),
        ])?;
        queue::config("", "", &self.consumer_property).map(drop)
    }

    /// The version becomes the name of a folder and an argument of Maven.
    fn validate_client_version(&self) -> Result<()> {
        if self.client_version.is_empty() {
            return Ok(());
        }
        let parts: Vec<_> = self.client_version.split('.').map(str::parse::<u8>).collect();
        first_broken(&[
            (
                self.client() == BatchAs::Java,
                "only the Java client's version can be chosen; remove --client-version",
            ),
            (
                matches!(parts[..], [Ok(3..), Ok(_), Ok(_)]),
                "--client-version must be 3.0.0 or later, with three numbers, such as 3.9.1",
            ),
        ])
    }

    fn validate_topics(&self) -> Result<()> {
        let has_own_clients =
            self.producers >= self.topics && (self.consumers == 0 || self.consumers >= self.topics);
        first_broken(&[
            ((1..=TOPICS_MAX).contains(&self.topics), "--topics must be 1 to 1000000"),
            (
                self.driver == Driver::Native || has_own_clients,
                "only the native driver lets a client use several topics; raise --producers and \
                 --consumers to --topics, or use --driver native",
            ),
        ])
    }

    fn validate_schedule(&self) -> Result<()> {
        let is_rate = |rate: f64| rate.is_finite() && rate > 0.0;
        let has_steps = !self.steps()?.is_empty();
        let rules = [
            (
                !has_steps
                    || self.mode == Mode::Paced
                        && [Pattern::Constant, Pattern::Poisson].contains(&self.arrivals),
                "--rate-steps needs --mode paced, with constant or poisson arrivals",
            ),
            (
                is_rate(self.rate) || self.arrivals == Pattern::Ramp && self.rate == 0.0,
                "--rate must be above 0, unless you use --mode saturate",
            ),
            (
                self.arrivals != Pattern::Ramp
                    || self.ramp_from.is_finite()
                        && self.ramp_from >= 0.0
                        && self.ramp_from + self.rate > 0.0,
                "--ramp-from must be 0 or more, and above 0 if --rate is 0",
            ),
            (
                self.arrivals != Pattern::Bursts || self.burst_period_ms > 0,
                "--burst-period-ms must be above 0",
            ),
            (
                self.arrivals != Pattern::Trace || !self.trace.is_empty(),
                "--arrivals trace needs --trace FILE",
            ),
            (
                self.mode != Mode::Sustainable
                    || self.consumer_delay_s == 0
                        && ![Pattern::Ramp, Pattern::Trace].contains(&self.arrivals),
                "--mode sustainable needs a steady load; remove --consumer-delay, the ramp or the \
                 trace",
            ),
        ];
        first_broken(&rules)
    }

    fn validate_backlog(&self) -> Result<()> {
        if !self.has_backlog() {
            return Ok(());
        }
        first_broken(&[
            (self.consumers > 0, "a backlog needs consumers; use --consumers 1 or more"),
            (self.warmup_s == 0, "all of a backlog is measured; use --warmup 0"),
            (
                !self.joins_groups(),
                "the read of a backlog would include joins; use --assignment manual",
            ),
            (self.faults.is_empty(), "a backlog is not read during faults; remove --faults"),
            (
                self.driver == Driver::Native,
                "only the native driver times the read of a backlog; use --driver native",
            ),
        ])
    }
}
