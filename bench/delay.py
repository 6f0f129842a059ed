#!/usr/bin/env python3
"""Relays HTTP/1.1 on loopback, delays each request, and prints its method.

Usage: delay.py PORT TARGET_PORT MILLISECONDS
"""

import contextlib
import os
import socket
import sys
import threading
import time
from fcntl import F_SETPIPE_SZ, fcntl

CHUNK_BYTES = 1 << 20


def forward_requests(
    client: socket.socket, server: socket.socket, answered: threading.Event, delay_s: float
) -> None:
    """The first bytes after a response begin a request, because clients do not pipeline."""
    with contextlib.suppress(OSError):
        while data := client.recv(CHUNK_BYTES):
            if answered.is_set():
                answered.clear()
                os.write(1, data[:6].split(b" ")[0] + b"\n")
                time.sleep(delay_s)
            server.sendall(data)
    with contextlib.suppress(OSError):
        server.shutdown(socket.SHUT_RDWR)


def relay(client: socket.socket, target_port: int, delay_s: float) -> None:
    """Responses are spliced, so that the relay takes little of the CPU that is being measured."""
    answered = threading.Event()
    answered.set()
    pipe_out, pipe_in = os.pipe()
    with contextlib.suppress(OSError):
        fcntl(pipe_in, F_SETPIPE_SZ, CHUNK_BYTES)
    with contextlib.suppress(OSError), client, socket.socket() as server:
        server.connect(("127.0.0.1", target_port))
        for end in (client, server):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        arguments = (client, server, answered, delay_s)
        threading.Thread(target=forward_requests, args=arguments, daemon=True).start()
        while count := os.splice(server.fileno(), pipe_in, CHUNK_BYTES):
            answered.set()
            while count:
                count -= os.splice(pipe_out, client.fileno(), count)
        client.shutdown(socket.SHUT_RDWR)
    os.close(pipe_out)
    os.close(pipe_in)


def main() -> None:
    port, target_port, delay_ms = map(int, sys.argv[1:])
    with socket.create_server(("127.0.0.1", port), backlog=512) as listener:
        while True:
            arguments = (listener.accept()[0], target_port, delay_ms / 1000)
            threading.Thread(target=relay, args=arguments, daemon=True).start()


if __name__ == "__main__":
    main()
