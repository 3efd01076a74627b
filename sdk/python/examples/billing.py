"""The service that the examples test."""

import json
import threading
from contextlib import suppress

from confluent_kafka import Consumer, KafkaException, Message, Producer


class Billing:
    """Totals the order amounts. Invalid orders go to orders.dlq."""

    def __init__(self, bootstrap: str) -> None:
        self.total = 0
        self._rejects = Producer({"bootstrap.servers": bootstrap})
        self._orders = Consumer(
            {
                "bootstrap.servers": bootstrap,
                "group.id": "billing",
                "auto.offset.reset": "earliest",
                "enable.auto.commit": False,
                "heartbeat.interval.ms": 100,  # the examples cause rebalances, which it notices by heartbeats
                "fetch.wait.max.ms": 50,
            }
        )
        self._orders.subscribe(["orders"])
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def __enter__(self) -> "Billing":
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._stopping.is_set():
            order = self._orders.poll(0.05)
            if order is not None and not order.error():
                self._bill(order)
                # If a rebalance makes the commit fail, the partition's new owner reads the order again.
                with suppress(KafkaException):
                    self._orders.commit(message=order, asynchronous=False)
        self._orders.close()

    def _bill(self, order: Message) -> None:
        try:
            self.total += json.loads(order.value() or b"")["sum"]
        except (ValueError, KeyError) as error:
            self._rejects.produce("orders.dlq", order.value(), headers={"reason": type(error).__name__})
            self._rejects.flush()
