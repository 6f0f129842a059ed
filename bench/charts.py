#!/usr/bin/env python3
"""Draws the charts of docs/performance.md from a result of performance.sh or ceiling.sh. It needs matplotlib 3.7."""

import argparse
import csv
import json
import statistics
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import product
from pathlib import Path

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import LogLocator, NullLocator

# The start of the server's name, its label and its colour. Readers who are colour-blind can tell these apart.
SERVERS = [
    ("millrace", "Millrace, fsync", "#0072b2"),
    ("kafka", "Kafka, no fsync", "#e69f00"),
    ("sink", "Ceiling, fsync", "#999999"),
]
PACED = {
    "retention": "25,000 records/s,\nunder retention",
    "light": "1,000 records/s",
    "latency": "20,000 records/s",
    "keyed": "50,000 keyed records/s,\nlinger.ms=1",
}
CAPACITY = {
    "load=single-records": "Single records,\n300 producers",
    "load=keyed": "Keyed,\n192 partitions",
    "load=keyed-consumers": "Keyed,\n24 consumers",
    "load=small-records": "Small records",
    "load=full-batches": "Full batches,\n6 consumers",
}
MAXIMUM = {
    "growing-1": "1 partition",
    "growing-12-16k": "12 partitions",
    "growing-12-64k": "12, batches of 64 KiB",
    "growing-200": "200 partitions",
    "retention-16k": "12, under retention",
    "retention-64k": "The same at 64 KiB",
}
BATCHING = {
    f"linger.ms={linger},batch.size={kib << 10}": f"linger.ms={linger}, {kib} KiB"
    for linger in (0, 5, 20)
    for kib in (16, 128)
}
GUARANTEES = {"flushed": "With fsync", "written": "Without fsync"}
ACKS_MARKERS = {"all": "o", "1": "s", "0": "^"}


@dataclass
class Run:
    load: str
    server: str
    figures: dict[str, float]


@dataclass
class Panel:
    title: str
    figure: str
    scale: float = 1

    def values(self, runs: list[Run]) -> list[float]:
        return [run.figures[self.figure] * self.scale for run in runs if self.figure in run.figures]


CPU = Panel("Broker CPU per record, µs", "cpu_us_per_record")
CHARTS = {
    "latency": (PACED, [Panel("Acknowledgement p50, ms", "p50_ms"), Panel("Acknowledgement p99, ms", "p99_ms"), CPU]),
    "throughput": (MAXIMUM, [Panel("Maximum, MB/s", "records_per_s", 1024 / 1e6), CPU]),
}


def figures_of(is_valid: bool, **figures: float | None) -> dict[str, float]:
    """An invalid run has no latencies."""
    return {name: it for name, it in figures.items() if it is not None and (is_valid or not name.endswith("_ms"))}


def read_table(path: Path) -> Iterator[Run]:
    """Reads the runs.tsv of ceiling.sh. Other tables have no runs for the charts."""
    names = ["records_per_s", "p50_ms", "p99_ms", "cpu_us_per_record"]
    with path.open(newline="") as file:
        for row in csv.DictReader(file, delimiter="\t"):
            if "server" in row:
                figures = {name: float(row[name]) for name in names if row[name]}
                yield Run(row["load"], row["server"].lower(), figures_of(row["valid"] == "yes", **figures))


def read_result(path: Path) -> Iterator[Run]:
    """Reads a result.json. Its load has the name of its folder, or of its point in a sweep."""
    for target in json.loads(path.read_text())["targets"]:
        point = target.get("point") or {"target": target["name"], "settings": [path.parent.name]}
        for run in target["repetitions"]:
            figures = figures_of(
                run["valid"],
                records_per_s=run["throughput_records_per_s"],
                p50_ms=run["ack_p50_us"] and run["ack_p50_us"] / 1000,
                p99_ms=run["ack_p99_us"] and run["ack_p99_us"] / 1000,
                end_to_end_ms=run["end_to_end_p50_us"] and run["end_to_end_p50_us"] / 1000,
                cpu_us_per_record=run["broker_cpu_us_per_record"],
            )
            yield Run(",".join(point["settings"]), point["target"], figures)


class Runs:
    def __init__(self, folder: Path) -> None:
        tables = [*folder.glob("runs.tsv"), *folder.glob("*/runs.tsv")]
        self._runs = [run for path in tables for run in read_table(path)]
        self._runs += [run for path in folder.glob("*/result.json") for run in read_result(path)]

    def of(self, load: str, server: str) -> list[Run]:
        """A load can have several sinks. The ceiling is the fastest of them."""
        variants: dict[str, list[Run]] = {}
        for run in self._runs:
            if run.load == load and run.server.startswith(server):
                variants.setdefault(run.server, []).append(run)
        return max(variants.values(), key=median_rate, default=[])


def median_rate(runs: list[Run]) -> float:
    return statistics.median(run.figures["records_per_s"] for run in runs)


def draw_panel(axes: Axes, runs: Runs, loads: dict[str, str], panel: Panel) -> None:
    """Each bar is a median, and its line spans the lowest and the highest run."""
    servers = [it for it in SERVERS if any(runs.of(load, it[0]) for load in loads)]
    height = 0.8 / len(servers)
    # One very slow run must not shrink all bars, so its line ends early.
    all_values = (panel.values(runs.of(load, server)) for load in loads for server, _, _ in servers)
    longest = 1.6 * max(map(statistics.median, filter(None, all_values)), default=0)
    for position, load in enumerate(loads):
        for offset, (server, label, colour) in enumerate(servers):
            values = panel.values(runs.of(load, server))
            if not values:
                continue
            middle, y = statistics.median(values), position + (offset - (len(servers) - 1) / 2) * height
            axes.barh(y, middle, height=0.92 * height, color=colour, label=label if position == 0 else None)
            end = min(max(values), longest)
            axes.hlines(y, min(values), end, color="#222222", linewidth=0.8)
            text = f"{middle:#.2g}" if middle < 9.95 else f"{middle:,.0f}"
            text += f"\nup to {max(values):,.0f}" if end < max(values) else ""
            axes.annotate(text, (end, y), xytext=(4, 0), textcoords="offset points", va="center", fontsize=9)
    axes.set_title(panel.title, loc="left", fontsize=11)
    axes.set_yticks(range(len(loads)), list(loads.values()))
    axes.set_ylim(len(loads) - 0.5, -0.5)
    axes.margins(x=0.16)
    axes.spines[["top", "right"]].set_visible(False)


def draw_chart(runs: Runs, loads: dict[str, str], panels: list[Panel], path: Path) -> None:
    figure = Figure(figsize=(9, 1.2 + 0.65 * len(loads)), layout="constrained")
    row = figure.subplots(1, len(panels), sharey=True)
    for axes, panel in zip(row, panels, strict=True):
        draw_panel(axes, runs, loads, panel)
    figure.legend(*row[-1].get_legend_handles_labels(), loc="outside lower center", ncols=len(SERVERS), frameon=False)
    figure.savefig(path, dpi=110, metadata={"Software": None})


def draw_ratios(runs: Runs, loads: dict[str, str], path: Path) -> None:
    """Each bar is Millrace's median rate over Kafka's. Its line spans Millrace's runs."""
    figure = Figure(figsize=(8, 0.9 + 0.5 * len(loads)), layout="constrained")
    axes = figure.subplots()
    for position, load in enumerate(loads):
        own, kafka = runs.of(load, "millrace"), median_rate(runs.of(load, "kafka"))
        ratios = [run.figures["records_per_s"] / kafka for run in own]
        axes.barh(position, statistics.median(ratios), height=0.7, color=SERVERS[0][2])
        axes.hlines(position, min(ratios), max(ratios), color="#222222", linewidth=0.8)
        text = f"{statistics.median(ratios):.1f} \N{MULTIPLICATION SIGN}"
        axes.annotate(
            text, (0, position), xytext=(6, 0), textcoords="offset points", va="center", weight="bold", color="white"
        )
    axes.axvline(1, color=SERVERS[1][2], linewidth=2.5)
    axes.set_title("Millrace's maximum rate on one core, as a multiple of Kafka's", loc="left", fontsize=11)
    axes.set_yticks(range(len(loads)), [label.replace("\n", " ") for label in loads.values()])
    axes.set_xticks([1], ["Kafka's median"])
    axes.set_xlabel("Bars are medians, and lines span Millrace's runs.", loc="right", fontsize=9)
    axes.set_ylim(len(loads) - 0.5, -0.5)
    axes.margins(x=0.12)
    axes.spines[["top", "right"]].set_visible(False)
    figure.savefig(path, dpi=110, metadata={"Software": None})


def draw_batching_panel(axes: Axes, runs: Runs, durability: str, panel: Panel) -> None:
    """Each point is a median, and its line spans the lowest and the highest run."""
    for (server, _, colour), (offset, acks) in product(SERVERS[:2], enumerate(ACKS_MARKERS)):
        label = f"{server.capitalize()}, acks={acks}"
        for position, settings in enumerate(BATCHING):
            if values := panel.values(runs.of(f"acks={acks},durability={durability},{settings}", server)):
                y = position + (offset - 1) / 4
                axes.hlines(y, min(values), max(values), color=colour, linewidth=0.8)
                axes.plot(statistics.median(values), y, ACKS_MARKERS[acks], color=colour, markersize=5, label=label)
    axes.set_title(f"{GUARANTEES[durability]}: {panel.title}", loc="left", fontsize=11)
    axes.set_xscale("log")
    axes.xaxis.set_major_locator(LogLocator(subs=(1, 3)))
    axes.xaxis.set_major_formatter("{x:g}")
    axes.xaxis.set_minor_locator(NullLocator())
    axes.set_yticks(range(len(BATCHING)), list(BATCHING.values()))
    axes.set_yticks([position + 0.5 for position in range(len(BATCHING))], minor=True)
    axes.set_ylim(len(BATCHING) - 0.5, -0.5)
    axes.tick_params(axis="y", which="both", length=0)
    axes.grid(axis="y", which="minor", color="#dddddd")
    axes.spines[["top", "right"]].set_visible(False)


def draw_batching(runs: Runs, path: Path) -> None:
    panels = [Panel("end-to-end p50, ms", "end_to_end_ms"), Panel("broker CPU per record, µs", CPU.figure)]
    figure = Figure(figsize=(9.5, 7), layout="constrained")
    rows = figure.subplots(len(GUARANTEES), len(panels), sharex="col", sharey=True)
    for axes, (durability, panel) in zip(rows.flat, product(GUARANTEES, panels), strict=True):
        draw_batching_panel(axes, runs, durability, panel)
    handles = {line.get_label(): line for line in rows[-1][-1].get_lines()}
    figure.legend(handles=list(handles.values()), loc="outside lower center", ncols=2, frameon=False)
    figure.savefig(path, dpi=110, metadata={"Software": None})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("result", type=Path, help="the folder OUT of either script")
    parser.add_argument("out", type=Path, help="the folder for the PNG files")
    arguments = parser.parse_args()
    try:
        runs = Runs(arguments.result)
        charts = {
            name: (measured, panels)
            for name, (loads, panels) in CHARTS.items()
            if (measured := {load: label for load, label in loads.items() if runs.of(load, "millrace")})
        }
        for name, (loads, panels) in charts.items():
            draw_chart(runs, loads, panels, arguments.out / f"{name}.png")
        compared = {
            load: label for load, label in CAPACITY.items() if runs.of(load, "millrace") and runs.of(load, "kafka")
        }
        if compared:
            draw_ratios(runs, compared, arguments.out / "capacity.png")
        has_batching = (arguments.result / "batching/result.json").exists()
        if has_batching:
            draw_batching(runs, arguments.out / "batching.png")
    except OSError as error:
        sys.exit(f"charts.py: {error}")
    except (KeyError, TypeError, ValueError) as error:
        sys.exit(f"charts.py: {arguments.result} has a file of another format ({error!r})")
    if not (charts or compared or has_batching):
        sys.exit(f"charts.py: {arguments.result} has no runs of performance.sh or ceiling.sh")


if __name__ == "__main__":
    main()
