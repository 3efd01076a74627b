"""Logs in with confluent-kafka in many ways at once, and does one thing each time.

Reads a JSON list of [config, what, topic, group] from standard input: "topics" lists them, "write" sends a record to the topic,
"read" reads one, and "stay" sends records for longer than a session lasts, and fails if a connection ends. "token" in a config is an
OAUTHBEARER token. Prints a JSON list: "works", or the name of the error.
"""
import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, KafkaException, Producer

PATIENCE = 60
# A session lasts 5 seconds, and librdkafka re-authenticates after 4.5. "stay" sends nothing between its first record and then,
# because a delayed request could arrive after the session has expired, and the broker would be right to close the connection.
STAY_PAUSES = [4.8] + [0.1] * 20


def use(config, what, topic, group):
    """Returns the first error that the client reports, whether to its caller or in the background."""
    errors = []
    config["error_cb"] = errors.append
    config["log_level"] = 0
    token = config.pop("token", None)
    if token:
        config["oauth_cb"] = lambda _: (token, time.time() + 3600)
    end = time.time() + PATIENCE
    try:
        if what == "read":
            consumer = Consumer({**config, "group.id": group, "auto.offset.reset": "earliest"})
            consumer.subscribe([topic])
            message = None
            while message is None and not errors and time.time() < end:
                message = consumer.poll(0.1)
            if message is not None:
                errors += [message.error()] if message.error() else []
            elif not errors:
                return "nothing to read"
            consumer.close()
        else:
            if what == "stay":
                config["retries"] = 0
            producer = Producer(config)
            if what in ("write", "stay"):
                for pause in [0] + (STAY_PAUSES if what == "stay" else []):
                    time.sleep(pause)
                    producer.produce(topic, "from Python", on_delivery=lambda error, _: errors.append(error) if error else None)
                    while len(producer) and not errors and time.time() < end:
                        producer.poll(0.1)
                    if errors:
                        break
            else:
                while not errors and time.time() < end:
                    producer.poll(0.05)  # for errors that come before the topics
                    try:
                        producer.list_topics(timeout=1)
                        break
                    except KafkaException as e:
                        producer.poll(0)
                        if not errors and time.time() > end:
                            errors.append(e.args[0])
            producer.purge()
    except KafkaException as e:
        errors.append(e.args[0])
    return error_name(errors[0]) if errors else "works"


def error_name(error):
    """librdkafka reports an untrusted certificate as _TRANSPORT, not _SSL, if it arrives during the first handshake call."""
    return "_SSL" if "certificate verify failed" in error.str() else error.name()


cases = json.load(sys.stdin)
with ThreadPoolExecutor(len(cases)) as pool:
    print(json.dumps(list(pool.map(lambda c: use(*c), cases))))
