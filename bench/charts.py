#!/usr/bin/env python3
"""Draws the charts of docs/performance.md from a result of ceiling.sh. It needs matplotlib 3.7 or newer."""

import argparse
import csv
import statistics
import sys
from dataclasses import dataclass
from pathlib import Path

from matplotlib.axes import Axes
from matplotlib.figure import Figure

# The server's name in runs.tsv, its label and its colour. Readers who are colour-blind can tell these apart.
SERVERS = [
    ("Millrace", "Millrace, fsync", "#0072b2"),
    ("Kafka", "Kafka, no fsync", "#e69f00"),
    ("sink", "Ceiling, fsync", "#999999"),
]
PACED = {"light": "1,000 records/s", "latency": "20,000 records/s", "keyed": "50,000 keyed records/s,\nlinger.ms=1"}
MAXIMUM = {
    "growing-1": "1 partition",
    "growing-12-16k": "12 partitions",
    "growing-12-64k": "12, batches of 64 KiB",
    "growing-200": "200 partitions",
    "retention-16k": "12, under retention",
    "retention-64k": "The same at 64 KiB",
}


@dataclass
class Panel:
    title: str
    column: str
    scale: float = 1

    def values(self, rows: list[dict[str, str]]) -> list[float]:
        return [float(row[self.column]) * self.scale for row in rows if row[self.column]]


CHARTS = {
    "latency": (PACED, [Panel("Acknowledgement p50, ms", "p50_ms"), Panel("Acknowledgement p99, ms", "p99_ms")]),
    "throughput": (
        MAXIMUM,
        [Panel("Maximum, MB/s", "records_per_s", 1024 / 1e6), Panel("CPU per record, µs", "cpu_us_per_record")],
    ),
}


class Runs:
    def __init__(self, table: Path) -> None:
        with table.open(newline="") as file:
            self._rows = list(csv.DictReader(file, delimiter="\t"))

    def of(self, load: str, server: str) -> list[dict[str, str]]:
        """A load can have several sinks. The ceiling is the fastest of them."""
        variants: dict[str, list[dict[str, str]]] = {}
        for row in self._rows:
            if row["load"] == load and row["server"].split("-")[0] == server:
                variants.setdefault(row["server"], []).append(row)
        return max(variants.values(), key=median_rate, default=[])


def median_rate(rows: list[dict[str, str]]) -> float:
    return statistics.median(float(row["records_per_s"]) for row in rows)


def draw_panel(axes: Axes, runs: Runs, loads: dict[str, str], panel: Panel) -> None:
    """Each bar is a median, and its line spans the lowest and the highest run. A star marks an invalid run."""
    # One very slow run must not shrink all bars, so its line ends early.
    all_values = (panel.values(runs.of(load, server)) for load in loads for server, _, _ in SERVERS)
    longest = 1.6 * max(map(statistics.median, filter(None, all_values)), default=0)
    for position, load in enumerate(loads):
        for offset, (server, label, colour) in enumerate(SERVERS):
            rows = runs.of(load, server)
            values = panel.values(rows)
            if not values:
                continue
            middle, y = statistics.median(values), position + (offset - 1) * 0.27
            axes.barh(y, middle, height=0.25, color=colour, label=label if position == 0 else None)
            end = min(max(values), longest)
            axes.hlines(y, min(values), end, color="#222222", linewidth=0.8)
            text = f"{middle:.2g}" if middle < 10 else f"{middle:,.0f}"
            text += "*" if any(row["valid"] == "no" for row in rows) else ""
            text += f"\nup to {max(values):,.0f}" if end < max(values) else ""
            axes.annotate(text, (end, y), xytext=(4, 0), textcoords="offset points", va="center", fontsize=9)
    axes.set_title(panel.title, loc="left", fontsize=11)
    axes.set_yticks(range(len(loads)), list(loads.values()))
    axes.set_ylim(len(loads) - 0.5, -0.5)
    axes.margins(x=0.12)
    axes.spines[["top", "right"]].set_visible(False)


def draw_chart(runs: Runs, loads: dict[str, str], panels: list[Panel], path: Path) -> None:
    figure = Figure(figsize=(9, 1.2 + 0.7 * len(loads)), layout="constrained")
    row = figure.subplots(1, len(panels), sharey=True)
    for axes, panel in zip(row, panels, strict=True):
        draw_panel(axes, runs, loads, panel)
    figure.legend(*row[0].get_legend_handles_labels(), loc="outside lower center", ncols=len(SERVERS), frameon=False)
    figure.savefig(path, dpi=110, metadata={"Software": None})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("result", type=Path, help="the folder with runs.tsv")
    parser.add_argument("out", type=Path, help="the folder for latency.png and throughput.png")
    arguments = parser.parse_args()
    table = arguments.result / "runs.tsv"
    try:
        runs = Runs(table)
        for name, (loads, panels) in CHARTS.items():
            draw_chart(runs, loads, panels, arguments.out / f"{name}.png")
    except OSError as error:
        sys.exit(f"charts.py: {error}")
    except (KeyError, TypeError, ValueError) as error:
        sys.exit(f"charts.py: {table} is not a table of ceiling.sh ({error!r})")


if __name__ == "__main__":
    main()
