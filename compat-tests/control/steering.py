"""Steers a broker by HTTP from a Python test suite: python steering.py BROKER http://HOST:PORT/v1

The program under test is a consumer that bills orders, and puts aside what it can't read.
"""

import json
import sys
import threading
import urllib.error
import urllib.request

from confluent_kafka import Consumer, KafkaException, Producer

broker, control = sys.argv[1:]


def call(method, path, body=None):
    """Returns the status and the answer."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(control + path, data, {"Content-Type": "application/json"}, method=method)
    try:
        with urllib.request.urlopen(request) as answer:
            return answer.status, json.load(answer)
    except urllib.error.HTTPError as error:
        return error.code, json.load(error)


def ok(method, path, body=None):
    status, answer = call(method, path, body)
    assert status == 200, (method, path, status, answer)
    return answer


class Billing(threading.Thread):
    """The service that is tested."""

    def __init__(self, name):
        super().__init__(daemon=True)
        self.consumer = Consumer({"bootstrap.servers": broker, "group.id": "billing", "client.id": name,
                                  "auto.offset.reset": "earliest", "enable.auto.commit": False})
        self.producer = Producer({"bootstrap.servers": broker})
        self.ended = False
        self.start()

    def run(self):
        self.consumer.subscribe(["orders"])
        while not self.ended:
            message = self.consumer.poll(0.1)
            if message is None or message.error():
                continue
            if not message.value().startswith(b"{"):
                self.producer.produce("orders.dlq", message.value(), message.key(), headers={"reason": b"no JSON"})
                self.producer.flush()
            try:
                self.consumer.commit(message, asynchronous=False)
            except KafkaException:
                pass  # the group rebalances: the partition's next owner reads the record again
        self.consumer.close()

    def end(self):
        self.ended = True
        self.join()


ok("POST", "/topics", {"name": "orders", "partitions": 4})
one = Billing("one")
ok("POST", "/topics/orders/records", [{"key": "1", "value": {"sum": 5}}, {"key": "2", "value": "five"},
                                      {"key": "3", "value": {"base64": "AP8="}}])

# "My consumer has caught up."
group = ok("GET", "/wait?group=billing&lag=0&timeout=60s")["groups"][0]
assert [m["clientId"] for m in group["members"]] == ["one"], group

# "My service wrote 2 records to orders.dlq, give them to me."
rejected = ok("GET", "/topics/orders.dlq/records?count=2&timeout=60s")
assert sorted((r["key"], str(r["value"])) for r in rejected) == [("2", "five"), ("3", "{'base64': 'AP8='}")], rejected
assert rejected[0]["headers"] == [{"key": "reason", "value": "no JSON"}], rejected

# "The group has two members now, and each has its part."
two = Billing("two")
group = ok("GET", "/wait?group=billing&state=Stable&members=2&assigned=4&timeout=60s")["groups"][0]
assert [len(m["partitions"]["orders"]) for m in group["members"]] == [2, 2], group

# "Both have committed something since."
fault = ok("POST", "/faults", {"api": "OffsetCommit", "group": "billing", "observe": True, "times": 0})
ok("POST", "/topics/orders/records", [{"value": "{}", "partition": p} for p in range(4)])
ok("GET", f"/wait?group=billing&lag=0&fault={fault['id']}&hits=2&timeout=60s")

# "One of them is gone": the other one takes over.
two.end()
ok("POST", "/topics/orders/records", [{"value": "{}", "partition": p} for p in range(4)])
ok("POST", "/wait", {"group": "billing", "members": 1, "lag": 0, "committed": 11, "timeout": "60s"})

# "Once more from the start": that needs a group without members.
status, answer = call("POST", "/groups/billing/offsets", {"topic": "orders", "offset": "start"})
assert status == 409 and "has 1 member: stop its clients, or evict them" in answer["error"], answer
one.end()
ok("GET", "/wait?group=billing&members=0&timeout=60s")
group = ok("POST", "/groups/billing/offsets", {"topic": "orders", "offset": "start"})
assert group["lag"] == 11, group

# A wait that times out reports the current state.
status, answer = call("GET", "/wait?group=billing&lag=0&timeout=1ms")
assert status == 504 and answer["error"] == "after 1ms: group billing has a lag of 11, not 0", answer
assert answer["state"]["groups"][0]["partitions"][0]["committed"] == 0, answer
print("done")
