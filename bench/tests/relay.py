"""A ProxyCommand for ssh that delays each direction: HOST FILE_WITH_MILLISECONDS."""

import os
import queue
import socket
import sys
import threading
import time
from pathlib import Path


def forward(source: int, target: int, delay_s: float) -> None:
    """Copies until the source ends, which it passes on as late as any data."""
    pieces: queue.Queue[tuple[float, bytes]] = queue.Queue(256)

    def read() -> None:
        while piece := os.read(source, 1 << 18):
            pieces.put((time.monotonic() + delay_s, piece))
        pieces.put((time.monotonic() + delay_s, b""))

    threading.Thread(target=read, daemon=True).start()
    with open(target, "wb", closefd=False) as output:
        while True:
            due, piece = pieces.get()
            time.sleep(max(0.0, due - time.monotonic()))
            if not piece:
                os._exit(0)
            output.write(piece)
            output.flush()


link = socket.create_connection((sys.argv[1], 22), 5)
link.settimeout(None)
link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
delay = int(Path(sys.argv[2]).read_text()) / 1000
threading.Thread(target=forward, args=(0, link.fileno(), delay), daemon=True).start()
forward(link.fileno(), 1, delay)
