"""The part of kafka-python's tests that its source package lacks: how they hold a broker.

Installed as test/service.py by tests/programs/src/bin/suites/kafka_python.rs.
"""


class ExternalService:
    """A broker that somebody else starts and ends."""

    def __init__(self, host, port):
        self.host = host
        self.port = port


class SpawnedService:
    """A broker of the tests' own, which KAFKA_URI makes needless."""

    def __init__(self, *_):
        raise RuntimeError("these tests run against the broker that KAFKA_URI names")
