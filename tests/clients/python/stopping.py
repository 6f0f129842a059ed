"""Prints the seconds that aiokafka needs to stop a producer and a consumer over TLS: ADDRESS CA."""

import asyncio
import sys
import time

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.helpers import create_ssl_context


async def main(address: str, authority: str) -> None:
    tls = create_ssl_context(cafile=authority)
    settings = {"bootstrap_servers": address, "security_protocol": "SSL", "ssl_context": tls}
    producer = AIOKafkaProducer(**settings)
    await producer.start()
    await producer.send_and_wait("logins", b"a")
    consumer = AIOKafkaConsumer("logins", group_id="readers", auto_offset_reset="earliest", **settings)
    await consumer.start()
    await consumer.getone()
    for client in (producer, consumer):
        began = time.monotonic()
        await client.stop()
        print(time.monotonic() - began)


asyncio.run(main(*sys.argv[1:]))
