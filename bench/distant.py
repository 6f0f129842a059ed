#!/usr/bin/env python3
"""Runs a command in a new network namespace, in which 192.0.2.2 is a distant view of 192.0.2.1.

Usage: distant.py ROUND_TRIP_MS COMMAND...

A connection to 192.0.2.2 reaches the same port of 192.0.2.1. Its packets are delayed, so TCP sees
the round trip and socket buffers matter, unlike with a relay. This needs root, but not netem.
"""

import collections
import fcntl
import os
import select
import struct
import subprocess
import sys
import threading
import time

TUNSETIFF = 0x400454CA
IFF_TUN_NO_PI = 0x1001
MTU = 65000
INSIDE = "--inside"


def reflect(device: int, delay_s: float) -> None:
    """Returns each IPv4 packet with its addresses exchanged, which keeps its checksums valid."""
    queue: collections.deque[tuple[float, bytes]] = collections.deque()
    while True:
        timeout = max(0, queue[0][0] - time.monotonic()) if queue else None
        if select.select([device], [], [], timeout)[0]:
            packet = os.read(device, MTU)
            if packet[0] >> 4 == 4:
                queue.append((time.monotonic() + delay_s, packet))
        while queue and queue[0][0] <= time.monotonic():
            view = memoryview(queue.popleft()[1])
            os.writev(device, [view[:12], view[16:20], view[12:16], view[20:]])


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    if sys.argv[1] != INSIDE:
        os.execvp("unshare", ["unshare", "--net", sys.executable, __file__, INSIDE, *sys.argv[1:]])
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"distant", IFF_TUN_NO_PI))
    for words in (
        "link set lo up",
        "address add 192.0.2.1 peer 192.0.2.2 dev distant",
        f"link set distant mtu {MTU} txqueuelen 10000 up",
    ):
        subprocess.run(["ip", *words.split()], check=True)
    threading.Thread(target=reflect, args=(device, float(sys.argv[2]) / 2000), daemon=True).start()
    sys.exit(subprocess.run(sys.argv[3:], check=False).returncode)


if __name__ == "__main__":
    main()
