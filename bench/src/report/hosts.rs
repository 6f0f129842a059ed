//! The hosts of a run: their hardware, and what each did for each target.

use super::{
    chart::section,
    markup::{Element, element},
};
use crate::{
    product::IO_BACKEND,
    result::{HostUse, PRODUCT, RunResult, TargetResult},
    units,
};

const NOTE: &str = "CPU time and stalls are sums over the measured loads. In a stall, the host ran \
    nothing for over 1\u{a0}ms. The host's CPU time includes the kernel and all other processes.";

const HARDWARE: [&str; 4] = ["CPU", "memory", "kernel", "disk"];
const USE: [&str; 7] =
    ["runs", "measured", "broker CPU", "client CPU", "host CPU", "stalls", "longest stall"];

/// The section, if any of `runs` used other hosts.
pub(crate) fn of(runs: &[&RunResult]) -> Option<Element> {
    let mut tables = Vec::new();
    for (number, run) in (1..).zip(runs) {
        let title = |name: &str| match runs.len() {
            1 => name.to_owned(),
            _ => format!("{name} ({number})"),
        };
        let targets = || run.targets.iter().filter(|it| !it.hosts.is_empty());
        let hosts = grouped(targets().flat_map(|it| &it.hosts), |it| &it.name);
        let rows = hosts.iter().map(|it| hardware(it));
        tables.extend(targets().next().map(|_| table(&title("Hardware"), &HARDWARE, rows)));
        for points in grouped(targets(), |it| name(it)) {
            let hosts = points.iter().flat_map(|it| it.hosts.iter().enumerate());
            let rows = grouped(hosts, |it| (it.0, &it.1.name));
            tables.push(table(&title(name(points[0])), &USE, rows.iter().map(|it| usage(it))));
        }
    }
    (!tables.is_empty()).then(|| section("Hosts", NOTE).children(tables))
}

fn name(target: &TargetResult) -> &str {
    target.point.as_ref().map_or(&target.name, |it| &it.target)
}

/// The items with equal keys, in the order of their first appearance.
fn grouped<T, K: PartialEq>(items: impl Iterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<Vec<T>> {
    let mut groups: Vec<Vec<T>> = Vec::new();
    for item in items {
        match groups.iter_mut().find(|group| key(&group[0]) == key(&item)) {
            Some(group) => group.push(item),
            None => groups.push(vec![item]),
        }
    }
    groups
}

fn table(title: &str, columns: &[&str], rows: impl Iterator<Item = Element>) -> Element {
    let column = |name: &&str| element("th").with("scope", "col").text(name);
    let head = element("tr").child(column(&"host")).children(columns.iter().map(column));
    let class = if columns == HARDWARE { "by-host hardware" } else { "by-host" };
    let table = element("table")
        .with("class", class)
        .child(element("caption").text(title))
        .child(element("thead").child(head));
    element("div").with("class", "scroll").child(table.child(element("tbody").children(rows)))
}

fn row(name: &str, cells: impl IntoIterator<Item = Element>) -> Element {
    element("tr").child(element("th").with("scope", "row").text(name)).children(cells)
}

fn cell(text: Option<String>) -> Element {
    element("td").text(text.as_deref().unwrap_or(units::MISSING))
}

fn hardware(entries: &[&HostUse]) -> Element {
    let fact = |name: &str| entries.iter().find_map(|it| it.facts.get(name)).cloned();
    let small = |text: Option<String>| text.map(|it| element("small").text(it));
    let cores = fact("cores").map(|it| format!("{it} {}", if it == "1" { "CPU" } else { "CPUs" }));
    let kind: Vec<_> = [cores, fact("architecture"), fact("machine").filter(|it| it != "unknown")]
        .into_iter()
        .flatten()
        .collect();
    let kib = fact("memory").and_then(|it| it.strip_suffix(" kB")?.parse::<f64>().ok());
    let file_system = fact("file_system").and_then(|it| Some(it.split(" (").next()?.to_owned()));
    let cells = [
        cell(Some(kind.join(", "))).children(small(fact("cpu"))),
        cell(kib.map(|it| units::bytes(it * 1024.0))),
        cell(fact("kernel"))
            .children(small(fact("cpu_governor").map(|it| format!("governor: {it}"))))
            .children(small(fact("mitigations").map(|it| format!("mitigations: {it}")))),
        cell(file_system).children(small(fact("disk"))),
    ];
    row(&entries[0].name, cells)
}

fn usage(entries: &[(usize, &HostUse)]) -> Element {
    let first = entries[0].1;
    let each = |of: fn(&HostUse) -> Option<f64>| entries.iter().filter_map(move |it| of(it.1));
    let sum = |of| each(of).reduce(|sum, it| sum + it);
    let time = |of| sum(of).map(|seconds| units::duration(seconds * 1e6));
    let broker = first.facts.get(PRODUCT).map_or("a broker", String::as_str);
    let backend = first.facts.get(IO_BACKEND).map(|it| format!(" on {it}")).unwrap_or_default();
    let broker = format!("{broker}{backend}");
    let runs = match (first.runs_brokers, first.runs_clients) {
        (true, true) => format!("{broker} and clients"),
        (true, false) => broker,
        (false, true) => "clients".to_owned(),
        (false, false) => "no broker found".to_owned(),
    };
    let longest = each(|it| Some(it.stalls?.longest_stall_us)).reduce(f64::max);
    let cells = [
        Some(runs),
        time(|it| Some(it.measured_s)),
        time(|it| it.broker_cpu_s),
        time(|it| it.client_cpu_s),
        time(|it| it.cpu_s),
        sum(|it| Some(it.stalls?.stalls as f64)).map(units::whole),
        longest.filter(|it| *it > 0.0).map(units::duration),
    ];
    row(&first.name, cells.map(cell))
}
