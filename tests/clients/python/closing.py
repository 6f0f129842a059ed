"""Checks with OpenSSL that the other side of a TLS connection ends it with close_notify.

closing.py first PORT VERSION IDENTITY HEX     sends the bytes, and then closes
closing.py second PORT VERSION IDENTITY HEX    sends the bytes, and waits for the server to close
closing.py proxy PORT VERSION IDENTITY COMMAND...
    runs the command against a TLS proxy for a plaintext port, and waits for it to close
"""

import socket
import ssl
import subprocess
import sys

TIMEOUT_S = 120


def context(protocol: int, version: str, identity: str) -> ssl.SSLContext:
    made = ssl.SSLContext(protocol)
    made.check_hostname = False
    made.verify_mode = ssl.CERT_NONE
    made.options &= ~getattr(ssl, "OP_IGNORE_UNEXPECTED_EOF", 0)
    made.minimum_version = made.maximum_version = ssl.TLSVersion[version]
    made.load_cert_chain(identity)
    return made


def receive(link: socket.socket, count: int) -> bytes:
    """Returns fewer bytes only at the end of the stream."""
    received = b""
    while len(received) < count and (more := link.recv(count - len(received))):
        received += more
    return received


def frame(link: socket.socket) -> bytes:
    length = receive(link, 4)
    return length + receive(link, int.from_bytes(length, "big"))


def proxy(broker: socket.socket, tls: ssl.SSLContext, command: list[str]) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(TIMEOUT_S)
        address = f"localhost:{listener.getsockname()[1]}"
        with subprocess.Popen([*command, "--bootstrap-server", address], stdout=subprocess.DEVNULL) as client:
            try:
                link = tls.wrap_socket(listener.accept()[0], server_side=True, suppress_ragged_eofs=False)
                link.settimeout(TIMEOUT_S)
                while request := frame(link):
                    broker.sendall(request)
                    link.sendall(frame(broker))
            finally:
                client.kill()


def main() -> None:
    how, port, version, identity, *rest = sys.argv[1:]
    plain = socket.create_connection(("127.0.0.1", int(port)), TIMEOUT_S)
    if how == "proxy":
        proxy(plain, context(ssl.PROTOCOL_TLS_SERVER, version, identity), rest)
    else:
        link = context(ssl.PROTOCOL_TLS_CLIENT, version, identity).wrap_socket(plain, suppress_ragged_eofs=False)
        link.sendall(bytes.fromhex(rest[0]))
        if how == "first":
            link.unwrap()
        else:
            receive(link, 1 << 20)
    print("closed in order")


main()
