"""The raw figures as TSV, and the table of their medians."""

import csv
import statistics
from pathlib import Path
from typing import NamedTuple

from .trial import WORKS, Work

GROWTH_AIM = 12
HEAD = "work|size|CPU s|peer|ratio|aim|elapsed s|peer|ratio|aim|growth|worst|peer is"
LEGEND = f"""Medians at the largest size that was run, whose unit --list names.
A ratio is our figure divided by the peer's, so lower is better. ! marks one above its aim.
Growth is our CPU time at the large size to that at the usual one, and its aim is {GROWTH_AIM}.
Worst is the highest ratio of a figure to its aim."""


class Row(NamedTuple):
    work: str
    side: str
    size: str
    scale: float
    n: int
    run: int
    cpu_s: float
    elapsed_s: float


def save(path: Path, rows: list[Row]) -> None:
    with path.open("w", newline="") as file:
        csv.writer(file, "excel-tab", lineterminator="\n").writerows([Row._fields, *rows])


def load(path: Path) -> list[Row]:
    lines = [it for it in csv.reader(path.read_text("utf-8-sig").splitlines(), "excel-tab") if it]
    if lines[:1] != [list(Row._fields)]:
        raise ValueError("its first line does not name the columns")
    return [
        Row(work, side, size, float(scale), int(n), int(run), float(cpu), float(elapsed))
        for work, side, size, scale, n, run, cpu, elapsed in lines[1:]
    ]


def ratio(ours: float | None, theirs: float | None) -> float | None:
    return ours / theirs if ours is not None and theirs else None


def shown(value: float | None, digits: int = 2, aim: float | None = None) -> str:
    return "-" if value is None else "!" * bool(aim and value > aim) + f"{value:.{digits}f}"


def line(work: Work, rows: list[Row], has_baseline: bool) -> tuple[float, list[str]]:
    """The row of one work, and its rank."""
    largest = max(
        (it for it in rows if it.side == "millrace"), key=lambda it: it.n, default=rows[-1]
    )

    def median(figure: str, side: str, size: str = largest.size) -> float | None:
        values = [getattr(it, figure) for it in rows if (it.side, it.size) == (side, size)]
        return statistics.median(values) if values else None

    cells = [work.name, f"{largest.n:,}"]
    growth = ratio(median("cpu_s", "millrace", "large"), median("cpu_s", "millrace", "usual"))
    misses = [ratio(growth, GROWTH_AIM)]
    changes = []
    aims = {"cpu_s": work.cpu_aim, "elapsed_s": None if work.fsync else work.elapsed_aim}
    for figure, aim in aims.items():
        ours, peer = median(figure, "millrace"), median(figure, "peer")
        cells += [shown(ours, 3), shown(peer, 3), shown(ratio(ours, peer), 2, aim)]
        cells.append(shown(aim if work.peer else None))
        misses.append(ratio(ratio(ours, peer), aim))
        changes.append(shown(ratio(ours, median(figure, "baseline"))))
    worst = max((it for it in misses if it is not None), default=None)
    cells += [shown(growth, 1, GROWTH_AIM), shown(worst, 2, 1), work.peer or "-"]
    return worst or 0, cells + changes * has_baseline


def table(rows: list[Row]) -> str:
    has_baseline = any(it.side == "baseline" for it in rows)
    names = dict.fromkeys(it.work for it in rows)
    ranked = [
        line(WORKS[name], [it for it in rows if it.work == name], has_baseline) for name in names
    ]
    cells = [(HEAD + "|CPU to baseline|elapsed to baseline" * has_baseline).split("|")]
    cells += [it for _, it in sorted(ranked, reverse=True)]
    first, *widths = (max(map(len, column)) for column in zip(*cells))
    lines = ["  ".join([name.ljust(first), *map(str.rjust, rest, widths)]) for name, *rest in cells]
    return "\n".join([*lines, "", LEGEND])
