//! Which CPUs handle the interrupts of network cards and data disks.
//!
//! Only those of network cards are moved. The kernel assigns the queues of NVMe and most other disk
//! controllers itself, and refuses to move them.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use millrace_engine::{
    config::{BrokerConfig, CpuList},
    io::topology::{Topology, parse_cpus},
    types::lean::LeanSort,
};

use crate::tune::{
    devices::BlockDevice,
    finding::{Finding, Status},
    host::Host,
    limits::QUEUES_PER_CORE_MAX,
    tunable::{Change, Tunable},
};

const CHECK: &str = "irq-affinity";
const ONLINE_CPUS: &str = "/sys/devices/system/cpu/online";
const INTERFACES: &str = "/sys/class/net";
const NO_INTERRUPTS: &str = "no interrupts found";

/// An interrupt and the CPUs that may handle it.
struct Interrupt {
    number: u32,
    affinity: String,
    cpus: Vec<usize>,
}

/// The findings about irqbalance, each network card, and each disk among `devices`.
pub(crate) fn check(host: &Host, config: &BrokerConfig, devices: &[BlockDevice]) -> Vec<Finding> {
    let is_balanced = host.is_running("irqbalance");
    let mut findings = vec![irqbalance(is_balanced)];
    findings.extend(network_cards(host, config, is_balanced));
    let disks = devices.iter().filter(|device| device.lower(host).is_empty());
    findings.extend(disks.map(|device| disk(host, device)));
    findings
}

fn irqbalance(is_running: bool) -> Finding {
    let reason = "irqbalance keeps moving interrupts between CPUs, and would overwrite a fixed \
                  affinity. While it runs, apply moves none. `systemctl disable --now irqbalance` \
                  stops it.";
    let current = if is_running { "running" } else { "not running" };
    let status = Status::Warning.unless(!is_running);
    Finding::new("irqbalance", "not running", reason).found(status, current)
}

fn disk(host: &Host, device: &BlockDevice) -> Finding {
    let reason = "If one CPU handles all completions of a disk, its shard is slower than the \
                  others. The kernel spreads the queues of most disks itself, so apply moves none.";
    let finding = Finding::new(CHECK, "spread over the CPUs", reason).about(device.name());
    let controller = controller(host, device.directory());
    let all = controller.map(|it| interrupts(host, &it)).unwrap_or_default();
    let Some(first) = all.first() else { return finding.found(Status::Unavailable, NO_INTERRUPTS) };
    let is_piled =
        all.len() > 1 && first.cpus.len() == 1 && all.iter().all(|it| it.cpus == first.cpus);
    finding.found(Status::Note.unless(!is_piled), describe(&all))
}

fn network_cards(host: &Host, config: &BrokerConfig, is_balanced: bool) -> Vec<Finding> {
    let reason = "A shard stalls while its core handles packets. Each queue gets one CPU: on a \
                  core that millrace.cpu.list leaves free or, if there are too few, on each core \
                  in turn.";
    let unknown = || Finding::new(CHECK, "one CPU for each network queue", reason);
    let topology = Topology::read(&|path| host.read(path).ok());
    if topology.online().is_empty() {
        return vec![unknown().found(Status::Unavailable, format!("cannot read {ONLINE_CPUS}"))];
    }
    let unused = Unused::of(&topology, config);
    let (is_confined, unused) = (unused.is_some(), unused.unwrap_or_default());
    let (mut findings, mut seen, mut turn) = (Vec::new(), Vec::new(), 0);
    for name in host.list(INTERFACES) {
        let interface = Path::new(INTERFACES).join(&name);
        let is_down = host.read(interface.join("operstate")).is_ok_and(|state| state == "down");
        let card = controller(host, &interface).filter(|card| !is_down && !seen.contains(card));
        let Some(card) = card else { continue };
        let local = host.read(card.join("local_cpulist")).ok().and_then(|text| parse_cpus(&text));
        let all = interrupts(host, &card);
        let kinds = movable_by_kind(host, &all);
        let queues = kinds.values().map(Vec::len).max().unwrap_or(0);
        let cpus = targets(&topology, &unused, &local.unwrap_or_default(), queues);
        let changes = spread(&kinds, &cpus, &mut turn);
        let recommended = format!("one CPU each, out of {}", CpuList::from_iter(cpus));
        let finding = Finding::new(CHECK, recommended, reason).about(&name);
        findings.push(if all.is_empty() {
            finding.found(Status::Unavailable, NO_INTERRUPTS)
        } else if is_balanced {
            finding.found(Status::Note, format!("{}, set by irqbalance", describe(&all)))
        } else {
            finding.with_changes(describe(&all), changes)
        });
        if is_confined && queues > 0 && !is_balanced {
            findings
                .push(free_cores(core_count(&topology, &unused.of_free_cores), queues).about(name));
        }
        seen.push(card);
    }
    if findings.is_empty() {
        findings.push(unknown().found(Status::Unavailable, "no active network card found"));
    }
    findings
}

/// The CPUs that are neither the broker's nor isolated for another program.
#[derive(Default)]
struct Unused {
    all: Vec<usize>,
    /// Those whose SMT siblings are unused too.
    of_free_cores: Vec<usize>,
}

impl Unused {
    /// `None` if the broker has every CPU.
    fn of(topology: &Topology, config: &BrokerConfig) -> Option<Self> {
        let (online, listed) = (topology.online(), config.cpu_list.as_ref()?.as_slice());
        if online.iter().all(|cpu| listed.contains(cpu)) {
            return None;
        }
        let (taken, all): (Vec<usize>, Vec<usize>) = online.iter().partition(|cpu| {
            listed.contains(cpu) || topology.is_isolated(**cpu) || topology.is_tickless(**cpu)
        });
        let taken: BTreeSet<usize> = taken.iter().map(|cpu| topology.core_of(*cpu)).collect();
        let is_free = |cpu: &usize| !taken.contains(&topology.core_of(*cpu));
        Some(Self { of_free_cores: all.iter().copied().filter(is_free).collect(), all })
    }
}

fn core_count(topology: &Topology, cpus: &[usize]) -> usize {
    cpus.iter().map(|cpu| topology.core_of(*cpu)).collect::<BTreeSet<_>>().len()
}

fn cores_needed(queues: usize) -> usize {
    queues.div_ceil(QUEUES_PER_CORE_MAX).max(1)
}

fn free_cores(cores: usize, queues: usize) -> Finding {
    let reason = "Network queues need whole cores that no shard uses, because SMT siblings share a \
                  core. With too few, apply spreads the queues over the shards' cores. Leave more \
                  cores out of millrace.cpu.list, or reduce the queues with `ethtool -L`.";
    let needed = cores_needed(queues);
    let current = format!("{cores} free for {queues} queues");
    Finding::new("irq-cores", format!("at least {needed}"), reason)
        .found(Status::Warning.unless(cores >= needed), current)
}

/// The CPUs for the `queues` of a card, in the order of dealing. Free cores come first, then the
/// shards' unused siblings, and then the shards' own CPUs. Of each, the `local` ones come first.
fn targets(topology: &Topology, unused: &Unused, local: &[usize], queues: usize) -> Vec<usize> {
    let near = |cpus: &[usize]| prefer(cpus, |cpu| local.contains(cpu));
    let choices = [&unused.of_free_cores, &unused.all].map(|cpus| [near(cpus), cpus.clone()]);
    let is_enough = |cpus: &Vec<usize>| core_count(topology, cpus) >= cores_needed(queues);
    let shared = || near(&prefer(topology.online(), |cpu| !topology.is_isolated(*cpu)));
    let mut cpus = choices.into_iter().flatten().find(is_enough).unwrap_or_else(shared);
    cpus.lean_sort_by_key(|cpu| topology.cores_first(*cpu));
    cpus
}

/// The `cpus` that are preferred, or all of them if none is.
fn prefer(cpus: &[usize], is_preferred: impl Fn(&usize) -> bool) -> Vec<usize> {
    let preferred: Vec<usize> = cpus.iter().copied().filter(is_preferred).collect();
    if preferred.is_empty() { cpus.to_vec() } else { preferred }
}

/// Interrupts by the kind of their queue.
type Kinds<'i> = BTreeMap<String, Vec<&'i Interrupt>>;

fn movable_by_kind<'i>(host: &Host, all: &'i [Interrupt]) -> Kinds<'i> {
    let mut kinds = Kinds::new();
    for interrupt in all {
        if !host.is_read_only(Tunable::IrqAffinity(interrupt.number).path()) {
            kinds.entry(queue_kind(host, interrupt.number)).or_default().push(interrupt);
        }
    }
    kinds
}

/// Deals the interrupts out to `cpus`. `turn` carries the position over to the next card.
///
/// Each kind of queue is dealt separately. Receive and transmit queues often alternate, and would
/// otherwise put all receive queues on every second CPU.
fn spread(kinds: &Kinds<'_>, cpus: &[usize], turn: &mut usize) -> Vec<Change> {
    let mut changes = Vec::new();
    for queues in kinds.values() {
        let dealt = cpus.iter().cycle().skip(*turn % cpus.len());
        *turn += queues.len();
        if is_spread(queues, cpus) {
            continue;
        }
        let moved = queues.iter().zip(dealt).filter(|(queue, cpu)| queue.cpus != [**cpu]);
        changes.extend(moved.map(|(queue, cpu)| Change {
            tunable: Tunable::IrqAffinity(queue.number),
            from: queue.affinity.clone(),
            to: cpu.to_string(),
        }));
    }
    changes
}

/// Whether each queue has one of `cpus`, and no CPU has more than its share.
fn is_spread(queues: &[&Interrupt], cpus: &[usize]) -> bool {
    let share = queues.len().div_ceil(cpus.len());
    queues.iter().all(|queue| {
        matches!(queue.cpus[..], [cpu] if cpus.contains(&cpu))
            && queues.iter().filter(|other| other.cpus == queue.cpus).count() <= share
    })
}

/// The name of an interrupt's handler without its digits, such as `eth-rx-` for `eth0-rx-3`.
fn queue_kind(host: &Host, irq: u32) -> String {
    let directory = PathBuf::from(format!("/proc/irq/{irq}"));
    let is_handler = |name: &String| host.join(&directory.join(name)).is_dir();
    let handler = host.list(&directory).into_iter().find(is_handler).unwrap_or_default();
    handler.replace(|letter: char| letter.is_ascii_digit(), "")
}

/// The nearest parent of a sysfs device that has interrupts. A virtual device has none.
fn controller(host: &Host, device: &Path) -> Option<PathBuf> {
    let has_interrupts =
        |parent: &&Path| ["msi_irqs", "irq"].iter().any(|it| host.resolve(parent.join(it)).is_ok());
    host.resolve(device).ok()?.ancestors().find(has_interrupts).map(Path::to_path_buf)
}

/// The interrupts of a controller that are in use.
fn interrupts(host: &Host, controller: &Path) -> Vec<Interrupt> {
    let mut numbers = host.numbered(controller.join("msi_irqs"), "");
    if numbers.is_empty() {
        let line = host.read(controller.join("irq")).ok().and_then(|text| text.parse::<u32>().ok());
        numbers.extend(line.filter(|number| *number != 0));
    }
    let read = |number| {
        let affinity = Tunable::IrqAffinity(number).read(host).ok()?;
        Some(Interrupt { number, cpus: parse_cpus(&affinity)?, affinity })
    };
    numbers.into_iter().filter_map(read).collect()
}

fn describe(all: &[Interrupt]) -> String {
    let cpus: CpuList = all.iter().flat_map(|it| it.cpus.iter().copied()).collect();
    let pinned = all.iter().filter(|it| it.cpus.len() == 1).count();
    format!("on CPUs {cpus}, with {pinned} of {} interrupts on a single CPU", all.len())
}
