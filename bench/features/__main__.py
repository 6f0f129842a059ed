"""Does a fixed piece of work through each feature, at a usual size and at ten times that, on
Millrace and on its peer. Prints the medians, worst first, and saves every run in OUT/runs.tsv.
An earlier runs.tsv is kept as previous.tsv.
The exit code is 1 if a work fails its check, but not if it misses its aim.
"""

import argparse
import fnmatch
import itertools
import math
import os
import resource
import shlex
import shutil
import signal
import sys
import tempfile
import traceback
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path

from . import report
from .broker import Broker
from .trial import Trial, Work
from .works import WORKS

SIZES = {"usual": 1, "large": 10}
# Kafka has settled once a run costs at least this share of the one before it.
SETTLED = 0.85


def positive[T: (int, float)](kind: type[T]) -> Callable[[str], T]:
    def positive_number(text: str) -> T:
        if not 0 < (number := kind(text)) < math.inf:
            raise ValueError(text)
        return number

    return positive_number


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python -m bench.features", description=__doc__)
    add = parser.add_argument
    add("works", nargs="*", default=["*"], help="names or patterns, such as 'recompress-*'")
    add("--list", action="store_true", help="describe the works at the large size, and run none")
    add("--out", type=Path, default=Path("target/features"), help="for runs.tsv and the data")
    add("--runs", type=positive(int), default=3, help="runs of each work, side and size (3)")
    add("--sizes", nargs="+", choices=SIZES, default=list(SIZES))
    add("--sides", nargs="+", choices=["millrace", "baseline", "peer"])
    add("--scale", type=positive(float), default=1, help="multiplies all sizes; 0.01 only checks")
    add("--millrace", default=os.environ.get("MILLRACE_BIN", "millrace"), metavar="BINARY")
    add("--baseline", metavar="BINARY", help="a second Millrace to compare with")
    add("--reuse", type=Path, metavar="TSV", help="take the peer's figures from this runs.tsv")
    add("--warm-ups", type=positive(int), default=6, help="the most warm-up runs of Kafka (6)")
    add("--set", action="append", default=[], metavar="NAME=VALUE", help="a setting for --millrace")
    add(
        "--wrap",
        default="",
        metavar="COMMAND",
        help="start our broker or command under this, "
        "such as 'perf record -g -o {name}.data --'; {name} is a path in OUT for each run",
    )
    add(
        "--attach",
        default="",
        metavar="COMMAND",
        help="run this only while our broker is "
        "measured, and end it with SIGINT, such as 'perf record -g -o {name}.data -p {pid}'",
    )
    options = parser.parse_args()
    options.sides = options.sides or ["millrace", *["baseline"] * bool(options.baseline), "peer"]
    if "baseline" in options.sides and not options.baseline:
        parser.error("the side baseline needs --baseline")
    for pattern in options.works:
        if not fnmatch.filter(WORKS, pattern):
            parser.error(f"no work matches {pattern}; --list shows them")
    for binary in filter(None, [options.millrace, options.baseline]):
        if not options.list and not shutil.which(binary):
            parser.error(f"{binary} was not found; name the binary with --millrace")
    for command in filter(None, [options.wrap.split(), options.attach.split()]):
        if not shutil.which(command[0]):
            parser.error(f"{command[0]} was not found")
    if not all("=" in it for it in options.set):
        parser.error("--set takes NAME=VALUE")
    return options


class Runner:
    """Each trial gets a new Millrace. Kafka stays while the works have the same settings."""

    def __init__(self, options: argparse.Namespace, folder: Path) -> None:
        self.options = options
        self.folder = folder
        self.kafka: Broker | None = None
        self.kafka_settings = ""
        self.warm: set[str] = set()
        self.unsettled: list[str] = []

    def close(self) -> None:
        if self.kafka:
            self.kafka.close()
        self.kafka = None
        self.warm.clear()

    def size(self, work: Work, size: str) -> int:
        return max(1, round(work.usual * self.options.scale)) * SIZES[size]

    def settled_kafka(self, work: Work) -> Broker:
        if work.settings != self.kafka_settings or not work.warms_up:
            self.close()
        self.kafka = self.kafka or Broker(None, work.settings, self.folder)
        self.kafka_settings = work.settings
        if work.warms_up and work.name not in self.warm:
            self.warm.add(work.name)
            before = math.inf
            for _ in range(self.options.warm_ups):
                cpu_s = self.measure(work, "peer", "large", 0).cpu_s
                if cpu_s >= before * SETTLED:
                    break
                before = cpu_s
            else:
                self.unsettled.append(work.name)
        return self.kafka

    def measure(self, work: Work, side: str, size: str, run: int) -> report.Row:
        options, n, is_peer = self.options, self.size(work, size), side == "peer"
        binary = options.baseline if side == "baseline" else options.millrace
        name = shlex.quote(str(options.out / f"{work.name}-{side}-{size}-{run}"))
        wrapper = [] if is_peer else shlex.split(options.wrap.replace("{name}", name))
        attach = "" if is_peer else options.attach.replace("{name}", name)
        with ExitStack() as stack:
            if is_peer and not work.is_command:
                broker = self.settled_kafka(work)
            else:
                settings = "\n".join([work.settings, *options.set * (side == "millrace")])
                broker = Broker(binary, settings, self.folder, [] if work.is_command else wrapper)
                stack.callback(broker.close)
            trial = Trial(work, broker, n, options.scale, binary, is_peer, wrapper, attach, stack)
            work.run(trial)
            if broker is self.kafka:
                trial.delete_topics()
                trial.quiesce()
        assert trial.figures, f"{work.name} has measured nothing"
        cpu_s, elapsed_s = (round(it, 5) for it in trial.figures)
        return report.Row(work.name, side, size, options.scale, n, run, cpu_s, elapsed_s)

    def complete(self, work: Work, saved: list[report.Row]) -> list[report.Row]:
        """Runs what `saved` lacks. The order of the sides rotates from run to run."""
        options = self.options
        wanted = [(work.name, "peer", options.scale, self.size(work, it)) for it in options.sizes]
        rows = [it for it in saved if (it.work, it.side, it.scale, it.n) in wanted]
        reused = {(it.side, it.size) for it in rows}
        sides = [it for it in options.sides if it != "peer" or work.peer]
        for run, size, turn in itertools.product(
            range(options.runs), options.sizes, range(len(sides))
        ):
            if (side := sides[(run + turn) % len(sides)], size) not in reused:
                rows.append(self.measure(work, side, size, run + 1))
                print(*rows[-1], sep="\t", file=sys.stderr)
        if self.kafka and self.kafka.kept:
            self.close()
        return rows


def main() -> str | None:
    options = parse()
    works = [it for it in WORKS.values() if any(fnmatch.fnmatch(it.name, p) for p in options.works)]
    if options.list:
        for it in works:
            print(
                f"{it.name:23}{it.what.format(n=f'{it.usual * 10:,}')}{', with fsync' * it.fsync}"
            )
        return None
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    options.out = options.out.absolute()
    try:
        saved = report.load(options.reuse) if options.reuse else []
        options.out.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        return str(error)
    except ValueError as error:
        return f"{options.reuse} is no runs.tsv of this benchmark: {error}"
    if (options.out / "runs.tsv").exists():
        (options.out / "runs.tsv").copy(options.out / "previous.tsv")
    rows: list[report.Row] = []
    failed = []
    with (
        tempfile.TemporaryDirectory(dir=options.out) as folder,
        closing(Runner(options, Path(folder))) as runner,
    ):
        for work in sorted(works, key=lambda it: (not it.warms_up, it.settings)):
            try:
                rows += runner.complete(work, saved)
            except Exception:  # noqa: BLE001 - The other works still run.
                print(f"{work.name} failed: {traceback.format_exc(-3)}", file=sys.stderr)
                failed.append(work.name)
                runner.close()
            report.save(options.out / "runs.tsv", rows)
    print(report.table(rows))
    if runner.unsettled:
        print(f"Kafka had not settled, so raise --warm-ups for: {' '.join(runner.unsettled)}")
    return f"These works failed: {' '.join(failed)}" if failed else None


if __name__ == "__main__":
    sys.exit(main())
