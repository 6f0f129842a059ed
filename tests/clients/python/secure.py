"""Tries each login of a file with confluent-kafka or kafka-python. ../README.md has the format."""

import logging
import logging.handlers
import sys
import time
from pathlib import Path
from typing import Any, NamedTuple

import confluent_kafka
import kafka
from kafka.net.sasl.oauth import AbstractTokenProvider

TOPIC = "logins"
WAIT_S = 60


class Login(NamedTuple):
    name: str
    address: str
    protocol: str
    ca: str
    identity: str
    mechanism: str
    secret: str


class GivenToken(AbstractTokenProvider):
    def __init__(self, text: str) -> None:
        self.text = text

    def token(self) -> str:
        return self.text


def with_librdkafka(login: Login) -> str:
    config: dict[str, Any] = {
        "bootstrap.servers": login.address,
        "security.protocol": login.protocol,
        "ssl.ca.location": login.ca,
    }
    if login.identity:
        config |= {"ssl.key.location": login.identity, "ssl.certificate.location": login.identity}
    if login.mechanism:
        config["sasl.mechanism"] = login.mechanism
    if login.mechanism == "OAUTHBEARER":
        config["oauth_cb"] = lambda _: (login.secret, time.time() + 3600)
    elif login.mechanism:
        config |= {"sasl.username": "alice", "sasl.password": login.secret}
    results: list[Any] = []
    producer = confluent_kafka.Producer(config | {"error_cb": results.append})
    producer.produce(
        TOPIC, login.name, on_delivery=lambda error, sent: results.append(error or sent.offset())
    )
    while not results:
        producer.poll(0.05)
    if not isinstance(results[0], int):
        return repr(results[0])
    consumer = confluent_kafka.Consumer(config | {"group.id": "g", "enable.auto.commit": False})
    consumer.assign([confluent_kafka.TopicPartition(TOPIC, 0, results[0])])
    value = consumer.consume(1, WAIT_S)[0].value()
    consumer.close()
    return f"read {value.decode()}"


def with_kafka_python(login: Login) -> str:
    config = {
        "bootstrap_servers": login.address,
        "bootstrap_timeout_ms": 5000,
        "security_protocol": login.protocol,
        "ssl_cafile": login.ca,
        "ssl_certfile": login.identity or None,
        "ssl_keyfile": login.identity or None,
        "sasl_mechanism": login.mechanism or None,
        "sasl_plain_username": "alice",
        "sasl_plain_password": login.secret,
        "sasl_oauth_token_provider": GivenToken(login.secret),
    }
    # It retries until its timeout, and only its log has the cause.
    log = logging.handlers.BufferingHandler(10_000)
    logging.getLogger("kafka").handlers = [log]
    try:
        producer = kafka.KafkaProducer(**config)
    except kafka.errors.KafkaError as error:
        return repr([error, *(record.getMessage() for record in log.buffer[:3])])
    offset = producer.send(TOPIC, login.name.encode()).get(WAIT_S).offset
    producer.close()
    consumer = kafka.KafkaConsumer(consumer_timeout_ms=WAIT_S * 1000, **config)
    partition = kafka.TopicPartition(TOPIC, 0)
    consumer.assign([partition])
    consumer.seek(partition, offset)
    value = next(consumer).value
    consumer.close()
    return f"read {value.decode()}"


def main(client: str, file: str) -> None:
    attempt = {"librdkafka": with_librdkafka, "kafka-python": with_kafka_python}[client]
    for line in Path(file).read_text(encoding="utf-8").splitlines():
        login = Login(*line.split("\t"))
        print(f"{login.name}\t{attempt(login)}", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
