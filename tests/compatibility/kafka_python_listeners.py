"""A pytest plugin that gives kafka-python's SASL and TLS tests the runner's listeners.

Without it they start an Apache Kafka of their own. Loaded by tests/programs/src/bin/suites/kafka_python.rs.
"""

import os
import shutil

import pytest
from kafka import KafkaAdminClient
from test.integration.fixtures import KafkaFixture


class Listener(KafkaFixture):
    """The running broker's listener with this security protocol."""

    def __init__(self, broker_id, transport, **options):
        host, port = os.environ[f"LISTENER_{transport}"].split(":")
        super().__init__(host, int(port), broker_id, transport=transport, external=True, **options)
        # The runner keeps the broker's log.
        self.child.dump_logs = lambda: None
        if self.ssl_enabled:
            self.ssl_dir = str(self.tmp_dir)
            shutil.copy(os.environ["LISTENER_TRUSTSTORE"], os.path.join(self.ssl_dir, "ca-cert"))

    def get_topic_names(self):
        """Lists the topics with a new client, where the authors run kafka-topics.sh."""
        with KafkaAdminClient(**self._enrich_client_params({})) as admin:
            return admin.list_topics()


@pytest.fixture(scope="session", autouse=True)
def use_running_broker():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(KafkaFixture, "instance", Listener)
        yield
