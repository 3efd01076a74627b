"""confluent-kafka's share consumer reads its records again after it was evicted and its group was rewound.

Usage: share_groups.py HOST:PORT CONTROL_API_URL. The status is 0 if everything was as it should be.
"""
import json
import sys
import time
import urllib.request

from confluent_kafka import ShareConsumer

SERVERS, API = sys.argv[1:]
WAIT = 40
VALUES = ["a", "b", "c"]


def post(path, body):
    request = urllib.request.Request(API + path, json.dumps(body).encode(), {"Content-Type": "application/json"})
    urllib.request.urlopen(request).close()


def read_all(when):
    values, deadline = [], time.monotonic() + WAIT
    while len(values) < len(VALUES) and time.monotonic() < deadline:
        for message in consumer.poll(0.1):
            assert not message.error(), f"{when}: {message.error()}"
            values.append(message.value().decode())
    assert values == VALUES, f"{when}: read {values}, want {VALUES}"
    consumer.commit_sync()
    post("/wait", {"group": "workers", "lag": 0})


START = [{"topic": "jobs", "offset": "start"}]
post("/topics/jobs/records", [{"value": value} for value in VALUES])
post("/groups/workers/offsets?type=share", START)
consumer = ShareConsumer({"bootstrap.servers": SERVERS, "group.id": "workers"})
consumer.subscribe(["jobs"])
read_all("at first")

post("/groups/workers/evict", {})
post("/groups/workers/offsets", START)
read_all("after the rewind")
consumer.close()
