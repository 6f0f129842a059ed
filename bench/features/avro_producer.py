"""The peer of `millrace produce --schema`. Arguments: ADDRESS TOPIC URL-OF-THE-SCHEMA."""

import io
import json
import sys
import urllib.request

import fastavro
from confluent_kafka import Producer

address, topic, url = sys.argv[1:]
with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url) as response:
    registered = json.load(response)
schema = fastavro.parse_schema(json.loads(registered["schema"]))
header = b"\0" + registered["id"].to_bytes(4)
settings = {"enable.idempotence": True, "queue.buffering.max.messages": 0}
producer = Producer({"bootstrap.servers": address, **settings})
producer.list_topics(topic, timeout=60)
for line in sys.stdin.buffer:
    value = io.BytesIO()
    fastavro.schemaless_writer(value, schema, json.loads(line))
    producer.produce(topic, header + value.getvalue())
sys.exit(producer.flush(120) > 0)
