"""Python's client meets faults that it sets by HTTP, and goes on. Usage: faults.py HOST:PORT HTTP_HOST:PORT"""
import json
import sys
import urllib.request

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

servers, control = sys.argv[1:]


def call(method, path, body=None):
    request = urllib.request.Request(f"http://{control}/v1{path}", method=method,
                                     data=None if body is None else json.dumps(body).encode(),
                                     headers={"Content-Type": "application/json"})
    with urllib.request.urlopen(request) as answer:
        return json.load(answer)


def fail(**rule):
    return call("POST", "/faults", rule)["id"]


def hits(fault):
    return call("GET", f"/faults/{fault}")["hits"]


def expect(what, got, want):
    if got != want:
        sys.exit(f"{what}: got {got}, want {want}")
    print(what)


def producer(**settings):
    return Producer({"bootstrap.servers": servers, "retry.backoff.ms": 10, "reconnect.backoff.ms": 10, **settings})


def produce(to, value, partition=0):
    results = []
    to.produce("orders", value, partition=partition, on_delivery=lambda error, _: results.append(error))
    to.flush()
    if results != [None]:
        raise KafkaException(results[0])


def consumer(group, **settings):
    return Consumer({"bootstrap.servers": servers, "group.id": group, "auto.offset.reset": "earliest",
                     "enable.auto.commit": False, "reconnect.backoff.ms": 10, **settings})


def read(by, n):
    got = []
    while len(got) < n:
        message = by.poll(20)
        if message is None:
            sys.exit(f"no more records after {got}")
        if not message.error():
            got.append(message.value().decode())
    return sorted(got)


call("POST", "/topics", {"name": "orders", "partitions": 2})

p = producer(**{"enable.idempotence": True})
fault = fail(api="Produce", topic="orders", error="NOT_LEADER_OR_FOLLOWER", times=3)
produce(p, "one")
expect("a producer looks for the leader three times", hits(fault), 3)

fault = fail(api="Produce", close="after")
produce(p, "two")
expect("a producer's connection is cut after its record was written", hits(fault), 1)

fault = fail(api="JoinGroup", group="billing", error="COORDINATOR_LOAD_IN_PROGRESS")
c = consumer("billing")
c.subscribe(["orders"])
expect("each record is there once, also for a group whose coordinator was loading", read(c, 2), ["one", "two"])
expect("the coordinator was loading", hits(fault), 1)

fault = fail(api=8, group="billing", error=14, times=2)
c.commit(asynchronous=False)
expect("a commit fails twice", hits(fault), 2)
committed = c.committed([TopicPartition("orders", 0)])[0].offset
expect("the offset is committed all the same", committed, 2)

fault = fail(api="Fetch", topic="orders", partition=0, clientId="mailer", noAnswer=True)
other = consumer("mailing", **{"client.id": "mailer", "socket.timeout.ms": 1000, "fetch.wait.max.ms": 100})
other.subscribe(["orders"])
expect("a fetch without an answer is given up", read(other, 2), ["one", "two"])
expect("that fetch was hit", hits(fault), 1)
for each in c, other:
    each.close()
