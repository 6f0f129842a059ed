"""Processes that the benchmark starts, their CPU time, and waiting for conditions."""

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from .wire import ResponseError

TIMEOUT_S = 180


def until[T](condition: Callable[[], T], what: str, pause_s: float = 0.05) -> T:
    """Waits for a true result. A refused connection or an error code counts as not yet."""
    deadline = time.monotonic() + TIMEOUT_S
    cause = None
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except (ConnectionError, ResponseError) as error:
            cause = error
        time.sleep(pause_s)
    raise TimeoutError(f"waited {TIMEOUT_S} s for {what}; the last error was {cause}")


def cpu_s(pid: int) -> float:
    """Of a process and its descendants, including those that have ended."""
    # This is the clock that clock_getcpuclockid(3) gives.
    total = time.clock_gettime(~pid << 3 | 2)
    stat = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    total += (int(stat[13]) + int(stat[14])) / os.sysconf("SC_CLK_TCK")
    for children in Path(f"/proc/{pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):
            total += sum(cpu_s(int(it)) for it in children.read_text().split())
    return total


class Process:
    """A program that runs until it is stopped. `pid` is its own, and not that of its wrapper."""

    def __init__(self, command: Sequence[str], log: Path, wrapper: Sequence[str] = ()) -> None:
        self.log = log
        pid_file = log.with_suffix(".pid")
        pid_file.write_text("")
        shell = ["sh", "-c", 'echo $$ > "$0"; exec "$@"', str(pid_file)]
        with log.open("ab") as output:
            self.child = subprocess.Popen(
                [*wrapper, *shell, *command], stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
        self.pid = int(until(lambda: self.is_running() and pid_file.read_text(), "its ID", 0.002))

    def is_running(self) -> bool:
        """Fails with the end of the log if it is not."""
        if self.child.poll() is not None:
            raise RuntimeError(f"a process has ended: {self.log.read_text()[-1500:]}")
        return True

    def settle(self, most_s: float = 3) -> float:
        """Waits until it uses under 5 % of a core. Returns its CPU time until then."""
        before = cpu_s(self.pid)
        for _ in range(round(most_s / 0.15)):
            time.sleep(0.15)
            if (now := cpu_s(self.pid)) - before < 0.0075:
                break
            before = now
        return before

    def kill(self) -> None:
        if self.child.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, signal.SIGKILL)
            self.child.wait()
