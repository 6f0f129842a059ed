//! `millrace bench run`, `fair`, `sweep`, `tune`, `knee` and `replay`: loads on one or several
//! targets, and files of what was found.

mod application;
mod fair;
mod interruption;
mod progress;
mod replay;

use std::{
    fs,
    io::{self, IsTerminal, Write},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use application::Endpoints;
use clap::{Args, ValueEnum};
pub(crate) use fair::Fair;
use interruption::Interruption;
use millrace_bench::{
    cleanup::Cleaner,
    conclusion::{Conclusion, Status},
    hosts::{HostOptions, Hosts},
    report,
    result::{Goal, Lineup, Question},
    run::{
        Campaign, FloorWriter, PlannedLoads, Progress, Recorded, Runner, Samples, build_drivers,
        check_search, plan_tuning,
    },
    scenario::{self, Driver, Effort, Inputs, Overrides, Scenario, Tuning},
    target::{BrokerLauncher, Target},
};
use millrace_engine::{notice, text::escape_controls};
use millrace_net::client::security::SecuritySettings;
use progress::ProgressDisplay;
pub(crate) use replay::Replay;

use super::{
    INVALID_RUN, LIMIT_MISSED, command_config::CommandConfig, consent::Consent, worker::Secret,
};
use crate::{
    failure::{Failure, Outcome},
    output::Output,
};

/// The name of `tune`'s default target, whatever its number of nodes. Scripts depend on it, because
/// it is part of the names of the saved files.
const DEFAULT_NAME: &str = "millrace";

/// A scenario and what it is put on.
#[derive(Debug, Args)]
pub(crate) struct Run {
    /// Name of a built-in scenario (see below), a TOML scenario file, or an OpenMessaging Benchmark
    /// YAML workload [default: 1,000 records/s of 1 KiB for 30 s, as changed by the flags]
    scenario: Option<String>,
    /// A Kafka driver file of the OpenMessaging Benchmark, with the address and the topic and
    /// client settings; flags override it
    #[arg(value_name = "DRIVER_FILE")]
    driver_yaml: Option<String>,
    /// The same as DRIVER_FILE
    #[arg(long, alias = "drivers", value_name = "FILE", conflicts_with = "driver_yaml")]
    driver_file: Option<String>,
    #[command(flatten)]
    setup: Setup,
}

/// The same, with a latency limit as `knee` and `tune` take it.
#[derive(Debug, Args)]
#[command(after_help = after_help())]
pub(crate) struct Limited {
    /// Exit with code 4 if acknowledgement or reply latency exceeds this many ms; short for --limit
    #[arg(long, value_name = "MS")]
    max_latency_ms: Option<f64>,
    /// Percentile for --max-latency-ms, such as 95 or 99.9
    #[arg(long, value_name = "P", default_value_t = 99.0, requires = "max_latency_ms")]
    percentile: f64,
    #[command(flatten)]
    run: Run,
}

/// The same, and what the producer settings are to achieve.
#[derive(Debug, Args)]
#[command(after_help = "This explores batch.size, linger.ms, acks and compression.type for the \
    client that --client names, in about ten minutes for each target. A continuous run with the \
    real client confirms the answer. Without a target it starts three nodes. --vary replaces the \
    values of a setting, and a flag such as --acks fixes it. Exit code 4 means that no settings \
    keep the limit with the safest acks.")]
pub(crate) struct Tune {
    #[command(flatten)]
    question: Question,
    /// Properties file with your producer's present settings, which others have to beat [default:
    /// the client's defaults]
    #[arg(long, alias = "producer.config", value_name = "FILE")]
    producer_config: Option<PathBuf>,
    /// Try fewer values with fewer repetitions, in about four minutes
    #[arg(long)]
    quick: bool,
    #[command(flatten)]
    run: Run,
}

/// What the loads are for.
#[derive(Clone, Copy)]
enum Purpose {
    Measure,
    Search(Goal),
    Explore(Question),
}

/// Whether brokers and clients get separate CPUs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Cpus {
    /// Brokers get half of the cores and clients the rest, if all targets are started here and fit
    Auto,
    /// All use all CPUs
    Shared,
}

/// The same, and what is searched for.
#[derive(Debug, Args)]
#[command(after_help = after_help())]
pub(crate) struct Knee {
    #[command(flatten)]
    goal: Goal,
    #[command(flatten)]
    run: Run,
}

#[derive(Debug, Args)]
struct Setup {
    #[command(flatten)]
    lineup: Lineup,
    #[command(flatten)]
    secret: Secret,
    #[command(flatten)]
    command_config: CommandConfig,
    #[command(flatten)]
    consent: Consent,
    /// A replay keeps its stored load, even if the payload topic has changed.
    #[arg(skip)]
    is_replay: bool,
    /// Whether the first target is called [`DEFAULT_NAME`].
    #[arg(skip)]
    has_default_name: bool,
    /// After this time, a sweep in rounds begins no load.
    #[arg(skip)]
    deadline: Option<Instant>,
    /// Process ID of a local broker, to measure its CPU time and memory [default: the process that
    /// listens on the broker's port]
    #[arg(long, value_name = "PID", conflicts_with = "targets")]
    broker_pid: Option<u32>,
    /// The program that the targets `millrace` and `millrace-3` start [default: this one]
    #[arg(long, value_name = "FILE")]
    broker_binary: Option<PathBuf>,
    /// Also measure a bare writer that fsyncs the same bytes on the same schedule, in this
    /// directory on the broker's disk; the report shows its latency as the floor; in a sweep, of
    /// the first point
    #[arg(long, value_name = "DIR", conflicts_with = "workers")]
    fsync_floor: Option<PathBuf>,
    /// Whether the brokers that are started and the clients get separate CPUs
    #[arg(long, value_enum, default_value = "auto")]
    cpus: Cpus,
    /// Directory for report.html, result.json and the other output files; brokers started for the
    /// run keep their temporary data here
    #[arg(long, value_name = "DIR", default_value = "bench-result")]
    out: PathBuf,
    /// Continue the same command after it was stopped, with the finished loads in --out
    #[arg(long)]
    resume: bool,
    #[command(flatten)]
    endpoints: Endpoints,
    #[command(flatten)]
    hosts: HostOptions,
    #[command(flatten, next_help_heading = "Scenario overrides")]
    overrides: Overrides,
}

fn after_help() -> String {
    let known = scenario::names().filter_map(|name| Scenario::find(name).ok());
    let lines: String = known.map(|it| format!("  {:18}{}\n", it.name, it.description)).collect();
    format!(
        "Scenarios:\n{lines}\nExit code 3 means that the run is invalid: the requested rate \
        was not sustained, a record was lost, or an event failed. Exit code 4 means that a valid \
         run missed a limit."
    )
}

impl Limited {
    /// Measures the scenario, at each of its points if it has several.
    pub(crate) fn run(mut self) -> Outcome {
        let (scenario, notices) = self.scenario()?;
        self.run.setup.measure(&scenario, Purpose::Measure, notices)
    }

    /// The same, of one that must have them.
    pub(crate) fn sweep(mut self) -> Outcome {
        let (scenario, notices) = self.scenario()?;
        if scenario.vary.is_empty() {
            return Err(Failure::line(
                "the scenario varies no parameter; add --vary, for example --vary linger.ms=0,5,20",
            ));
        }
        self.run.setup.measure(&scenario, Purpose::Measure, notices)
    }

    fn scenario(&mut self) -> Outcome<(Scenario, Vec<String>)> {
        let (mut scenario, notices) = self.run.scenario(None)?;
        let figure = if scenario.reply_topic.is_empty() { "p" } else { "reply.p" };
        let limit = |ms| format!("{figure}{}={ms}ms", self.percentile);
        scenario.limit.extend(self.max_latency_ms.map(limit));
        Ok((scenario, notices))
    }
}

impl Tune {
    /// Explores.
    pub(crate) fn run(mut self) -> Outcome {
        let effort = if self.quick { Effort::Quick } else { Effort::Full };
        let present = self.producer_config.as_deref();
        let tuning = Tuning { max_latency_ms: self.question.max_latency_ms, effort, present };
        let (scenario, notices) = self.run.scenario(Some(tuning))?;
        if !self.run.setup.names_a_target() {
            let target = if scenario.replication_factor == 1 { "millrace" } else { "millrace-3" };
            self.run.setup.lineup.targets.push(target.to_owned());
            self.run.setup.has_default_name = true;
        }
        if self.question.confirm_duration_s > 0 && !self.question.no_real_client {
            plan_tuning(&scenario, self.question)?;
            notice!(
                "millrace: the advice is for --client {}, which is downloaded on first use; that \
                 can take a few minutes",
                scenario.client()
            );
        }
        self.run.setup.measure(&scenario, Purpose::Explore(self.question), notices)
    }
}

impl Run {
    /// Reads the files, and takes the driver file's address unless a flag names a target. Also
    /// returns the notices about conflicting settings.
    fn scenario(&mut self, tuning: Option<Tuning<'_>>) -> Outcome<(Scenario, Vec<String>)> {
        let words = [&self.scenario, &self.driver_yaml, &self.driver_file];
        let words: Vec<&str> = words.into_iter().filter_map(Option::as_deref).collect();
        let security = self.setup.read_command_config()?;
        let inputs = Inputs::read(&words, Some(&self.setup.overrides), &security, tuning)?;
        for line in &inputs.notices {
            notice!("millrace: {line}");
        }
        if !self.setup.names_a_target() {
            self.setup.lineup.bootstrap_server = inputs.bootstrap_servers;
        }
        if !self.setup.names_a_target() {
            self.setup.lineup.targets.extend(self.setup.hosts.default_target().map(str::to_owned));
        }
        let mut scenario = inputs.scenario;
        self.setup.read_reply_config(&mut scenario)?;
        Ok((scenario, inputs.conflicts))
    }
}

impl Knee {
    /// Searches.
    pub(crate) fn run(mut self) -> Outcome {
        let (scenario, notices) = self.run.scenario(None)?;
        self.run.setup.measure(&scenario, Purpose::Search(self.goal), notices)
    }
}

impl Setup {
    fn names_a_target(&self) -> bool {
        self.lineup.bootstrap_server.is_some() || !self.lineup.targets.is_empty()
    }

    /// Returns the file's security settings, and takes its address unless a flag names a target.
    fn read_command_config(&mut self) -> Outcome<SecuritySettings> {
        let (security, servers) = self.command_config.read()?;
        if !self.names_a_target() {
            self.lineup.bootstrap_server = servers;
        }
        Ok(security)
    }

    /// Gives `scenario` the security settings of `--reply-command-config`, and its address unless
    /// `scenario` has one.
    fn read_reply_config(&self, scenario: &mut Scenario) -> Outcome {
        if self.command_config.reply_path().is_none() {
            return Ok(());
        }
        let (security, servers) = self.command_config.read_for_replies()?;
        let own = std::mem::take(&mut scenario.reply_property);
        scenario.set_reply_security(&security);
        scenario.reply_property.extend(own);
        if !scenario.has_reply_cluster() {
            scenario.reply_bootstrap_server =
                servers.filter(|it| !it.is_empty()).ok_or_else(|| {
                    Failure::line(
                        "--reply-command-config has no address; pass --reply-bootstrap-server",
                    )
                })?;
        }
        Ok(())
    }

    /// Reads the payload files or the payload topic, and returns the load that follows from them.
    fn sample(
        &self,
        scenario: &Scenario,
        notices: &mut Vec<String>,
    ) -> Outcome<(Scenario, Samples)> {
        let schemas = self.endpoints.schemas(scenario, &self.lineup, &self.command_config)?;
        let mut samples = Samples::of_files(scenario, schemas)?;
        if self.consent.dry_run {
            application::preview(scenario, &mut samples)?;
        }
        let mut scenario = scenario.clone();
        samples.complete(&mut scenario, &self.lineup)?;
        if !self.is_replay
            && let Some((notice, ids)) =
                samples.copy_shape(&mut scenario, &self.overrides, &self.lineup)?
        {
            notices.push(notice);
            if self.overrides.leave_open(&scenario, "producers") {
                notices.extend(self.consent.ask_for_producers(&mut scenario, ids)?);
            }
        }
        Ok((scenario, samples))
    }

    /// Checks the targets and states the volume. Returns the hosts, if the loads are to run.
    fn prepare(
        &self,
        (scenario, purpose): (&Scenario, Purpose),
        samples: &Samples,
        campaign: &Campaign,
        interruption: &Interruption,
    ) -> Outcome<Option<Hosts>> {
        let loads = match purpose {
            Purpose::Measure => PlannedLoads::of_run(scenario),
            Purpose::Search(_) => PlannedLoads::of_search(scenario),
            Purpose::Explore(question) => PlannedLoads::of_tuning(scenario, question),
        }?;
        let connect = || {
            interruption.defer(|| {
                show("preparing");
                let hosts =
                    Hosts::connect(&self.hosts, &self.lineup, scenario, &|| interruption.go_on());
                show("");
                hosts
            })
        };
        if self.consent.dry_run {
            self.lineup.check_settings()?;
        }
        // Perhaps only a worker can reach the cluster.
        let is_early = self.hosts.has_workers() && !self.consent.dry_run;
        let mut hosts = if is_early { connect()? } else { Hosts::default() };
        if self.broker_pid.is_some() || self.endpoints.has_listener() {
            hosts.lead_here();
        }
        let found = loads.check(&mut hosts, &self.lineup, samples, campaign);
        if !self.consent.obtain(&found.inspect_err(|_| tell(hosts.notices()))?)? {
            return Ok(None);
        }
        Ok(Some(if is_early { hosts } else { connect()? }))
    }

    fn measure(
        &mut self,
        scenario: &Scenario,
        purpose: Purpose,
        mut notices: Vec<String>,
    ) -> Outcome {
        self.check_own_records(scenario, purpose)?;
        let (ref scenario, samples) = self.sample(scenario, &mut notices)?;
        // Whatever can be refused is refused before a broker is started or an hour is spent.
        let plan = match purpose {
            Purpose::Measure => scenario.points().map(|_| None),
            Purpose::Search(goal) => check_search(scenario, goal).map(|()| None),
            Purpose::Explore(question) => plan_tuning(scenario, question).map(Some),
        }?;
        self.lineup.fit_to(scenario)?;
        if !matches!(purpose, Purpose::Measure) && self.fsync_floor.is_some() {
            return Err(Failure::line("--fsync-floor needs a single load, not a search"));
        }
        let unwritable =
            |error| Failure::line(format!("cannot write to {}: {error}", self.out.display()));
        if !self.consent.dry_run {
            check_writable(&self.out).map_err(unwritable)?;
        }
        tell(&notices);
        let mut campaign = self.campaign(scenario)?;
        plan.into_iter().for_each(|plan| announce(plan, campaign.finished_loads()));
        let (plan, interruption) = ((scenario, purpose), Interruption::new()?);
        let Some(hosts) = self.prepare(plan, &samples, &campaign, &interruption)? else {
            return Ok(());
        };
        tell(hosts.notices());
        notices.extend_from_slice(hosts.notices());
        let go_on = interruption.defer_for_good();
        let found = self.loads(plan, samples, &mut campaign, (hosts, &go_on));
        show("");
        let written = found.and_then(|(mut found, is_complete)| {
            tell(&found.result.notices);
            found.result.notices.splice(..0, notices);
            found.result.hide_secrets();
            found.write(&self.out).map(|()| (found, is_complete)).map_err(unwritable)
        });
        tell(campaign.finish(matches!(written, Ok((_, true)))).as_slice());
        self.print(&written?.0)
    }

    fn check_own_records(&self, scenario: &Scenario, purpose: Purpose) -> Outcome {
        let conflict = match purpose {
            _ if !scenario.has_own_records() => return Ok(()),
            _ if self.fsync_floor.is_some() => "--fsync-floor",
            Purpose::Explore(_) => "`bench tune`, which takes --payload-file",
            _ => return Ok(()),
        };
        Err(Failure::line(format!(
            "replies, a watched group, templates and schemas do not work with {conflict}"
        )))
    }

    fn campaign(&self, scenario: &Scenario) -> Outcome<Campaign> {
        let binary = self.broker_binary.as_deref().unwrap_or("".as_ref()).display();
        let cpus = if self.cpus == Cpus::Auto { "auto" } else { "shared" };
        let hosts = format!("{}\n--broker-binary={binary}\n--cpus={cpus}", self.hosts.describe());
        let mut campaign = Campaign::new(&self.out, scenario, &self.lineup, &hosts);
        if self.resume {
            campaign.resume()?;
        } else if campaign.has_saved_loads() && !self.consent.dry_run {
            notice!(
                "millrace: --out has an unfinished run, which this one replaces after its first \
                 load; to continue it, press Ctrl-C and add --resume"
            );
        }
        Ok(campaign)
    }

    fn print(&self, found: &Recorded) -> Outcome {
        let mut output = Output::new();
        output.line(&report::render_summary(&found.result))?;
        output.line(&self.out.join("report.html").display().to_string())?;
        output.flush()?;
        let Some((status, line)) = Conclusion::of(&found.result).failure() else { return Ok(()) };
        let line = escape_controls(&line).into_owned();
        Err(match status {
            Status::CutShort => Failure::Line(line),
            Status::Invalid => Failure::Coded(line, INVALID_RUN),
            Status::LimitMissed => Failure::Coded(line, LIMIT_MISSED),
        })
    }

    /// Returns the result, and whether it has all loads.
    fn loads(
        &self,
        (scenario, purpose): (&Scenario, Purpose),
        samples: Samples,
        campaign: &mut Campaign,
        (hosts, go_on): (Hosts, &dyn Fn() -> bool),
    ) -> Outcome<(Recorded, bool)> {
        let (_page, live) = self.endpoints.listen()?.unzip();
        show(match scenario.driver {
            Driver::Native => "preparing",
            _ => "preparing; a driver is built on first use, which takes a few minutes",
        });
        let floor = self.fsync_floor.as_ref().map(|it| FloorWriter::create(it, scenario));
        let floor = floor.transpose()?;
        let mut launcher = launcher(self.out.join("brokers"))?;
        if let Some(binary) = &self.broker_binary {
            launcher.millrace = binary.canonicalize().map_err(|error| {
                Failure::line(format!("--broker-binary {}: {error}", binary.display()))
            })?;
        }
        if let Some(notice) = build_drivers(scenario, &self.lineup, purpose.question())? {
            show("");
            tell(&[notice]);
        }
        let has_own_cpus = self.cpus == Cpus::Auto;
        let mut targets =
            Target::all(scenario, &self.lineup, &launcher, &hosts, has_own_cpus, go_on)?;
        if self.has_default_name {
            DEFAULT_NAME.clone_into(&mut targets[0].name);
        }
        self.broker_pid.into_iter().for_each(|pid| targets[0].choose_process(pid));
        show("");
        let display = ProgressDisplay::new();
        let on_progress = |progress: &Progress<'_>| {
            display.show(progress);
            go_on()
        };
        let runner = Runner::new(&self.lineup, &self.secret.read()?, &targets, &on_progress)?;
        let runner = runner.with_fsync_floor(floor).with_samples(samples).with_cleaner(cleaner()?);
        let runner = runner.with_live_figures(live).with_hosts(&hosts).with_campaign(campaign);
        let found = purpose.pursue(runner.with_deadline(self.deadline), scenario);
        if let Err(error) = targets.iter().try_for_each(|it| it.save_logs(&self.out)) {
            notice!("millrace: cannot save the brokers' logs: {error}");
        }
        found
    }
}

impl Purpose {
    fn question(self) -> Option<Question> {
        if let Self::Explore(question) = self { Some(question) } else { None }
    }

    fn pursue(self, mut runner: Runner<'_>, scenario: &Scenario) -> Outcome<(Recorded, bool)> {
        let found = match self {
            Self::Measure => runner.execute(scenario),
            Self::Search(goal) => runner.search_knee(scenario, goal),
            Self::Explore(question) => runner.tune(scenario, question),
        };
        let found = found.map_err(|it| runner.loss().map_or_else(|| it.into(), Failure::line))?;
        let is_complete = runner.is_complete() && found.result.cut_short.is_none();
        Ok((found, is_complete))
    }
}

/// States how many `loads` of a `length` are left after the `finished` ones.
fn announce((loads, length): (u32, Duration), finished: &[Scenario]) {
    let left = length.saturating_sub(finished.iter().map(Scenario::end).sum());
    notice!(
        "millrace: about {} loads on each target, in about {:.1} minutes",
        (loads as usize).saturating_sub(finished.len()),
        left.as_secs_f64() / 60.0
    );
}

pub(super) fn tell(notices: &[String]) {
    for line in notices {
        notice!("millrace: {}", escape_controls(line));
    }
}

fn check_writable(out: &Path) -> io::Result<()> {
    let trial = out.join(".trial");
    fs::create_dir_all(out)?;
    fs::write(&trial, "\n")?;
    fs::remove_file(&trial)
}

fn cleaner() -> Outcome<Cleaner> {
    Ok(Cleaner::start(Command::new("/proc/self/exe").arg0("millrace").args(["bench", "clean-up"]))?)
}

/// Where this program starts brokers.
pub(crate) fn launcher(folder: PathBuf) -> Outcome<BrokerLauncher> {
    let millrace = std::env::current_exe().map_err(|error| {
        Failure::line(format!("cannot find the path of the millrace binary: {error}"))
    })?;
    Ok(BrokerLauncher { millrace, folder })
}

/// A line in place of the last one, where somebody watches.
pub(crate) fn show(text: &str) {
    if io::stderr().is_terminal() {
        // Nobody misses a line that cannot be shown.
        let _ = write!(io::stderr(), "\r\x1b[K{}", escape_controls(text));
    }
}
