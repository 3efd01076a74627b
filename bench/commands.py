#!/usr/bin/env python3
"""Compares kbroker's commands, console and control API with what one would use instead. Needs Linux, curl, jq and kcat.

Each line has the median ratio of the rounds, and the median cost of both sides. The cost is the CPU time of the
command and the broker together, except for the listings, whose cost is wall time. Records have two shapes: "events"
are CloudEvents of 530 bytes, and "logs" are small, nested, and have escapes and other scripts.

The suites are records, imports, resets, listings and operations. The last compares 10,000 clients and 1,000 partitions
with ten of each, and a broker that keeps freeing space for its disk budget with one that has no budget.

Searches read 100,000 records, as do consume --json and the imports. Download and the other consumers read 1,000,000.
The producers send 200,000, and a POST has 50,000. An export is the output of consume --json, whose values are strings.

    make build && bench/commands.py [--rounds 3] [--percent 100] [--shape events] [--only REGEX]

KBROKER_BIN selects another binary. To see whether costs grow with the input, compare --percent 10 with 100.
"""

import argparse
import contextlib
import json
import os
import random
import re
import resource
import socket
import statistics
import struct
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

KBROKER = os.environ.get("KBROKER_BIN", str(Path(__file__).resolve().parent.parent / "bin" / "kbroker"))

# A shell command, or a function.
Work = str | Callable[[], object]
# A name, and the functions that return the cost of the work and of its peer.
Comparison = tuple[str, Callable[[], float], Callable[[], float]]


def event(i: int, rng: random.Random) -> dict[str, Any]:
    items = [{"sku": f"SKU-{rng.randrange(10**6):06}", "quantity": rng.randrange(1, 9), "price": 19.99} for _ in "abc"]
    return {
        "specversion": "1.0",
        "id": f"{rng.getrandbits(128):032x}",
        "source": "https://shop.example.com/orders",
        "type": "com.example.order.created",
        "subject": f"orders/{rng.getrandbits(112):028x}",
        "time": f"2026-03-01T12:{i % 60:02}:{i % 59:02}Z",
        "datacontenttype": "application/json",
        "data": {
            "order": i,
            "status": "FAILED" if i % 10_000 == 7 else "PAID",
            "customer": {"name": "Ann Example", "email": f"ann{i}@example.com", "city": "Rotterdam"},
            "items": items,
        },
    }


def log(i: int, rng: random.Random) -> dict[str, Any]:
    message = rng.choice(['Größe "XL" fehlt', "注文を受け付けました", "C:\\temp\\a.txt\nline 2"])
    return {"data": {"status": "FAILED" if i % 10_000 == 7 else "ok", "trace": [[i, -1], [2.5]]}, "message": message}


def write_lines(path: Path, values: Iterator[Any]) -> Path:
    with path.open("w") as file:
        for value in values:
            file.write(json.dumps(value, separators=(",", ":"), ensure_ascii=False) + "\n")
    return path


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return f"127.0.0.1:{server.getsockname()[1]}"


def shell(command: str) -> None:
    subprocess.run(["bash", "-o", "pipefail", "-c", command], check=True, stdout=subprocess.DEVNULL)


class Broker:
    def __init__(self, data_dir: Path | str, flags: tuple[str, ...]) -> None:
        self.kafka, self.http = free_address(), free_address()
        arguments = ["--listen", self.kafka, "--http", self.http, "--data-dir", str(data_dir), *flags]
        self.process = subprocess.Popen([KBROKER, *arguments], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def call(self, method: str, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        headers = {"Content-Type": "application/json"}
        request = urllib.request.Request(f"http://{self.http}{path}", data, headers, method=method)
        with urllib.request.urlopen(request) as response:
            content = response.read()
        return json.loads(content) if content.startswith((b"{", b"[")) else None

    def await_ready(self) -> None:
        while self.process.poll() is None:
            with contextlib.suppress(OSError):
                self.call("GET", "/ready")
                return
            time.sleep(0.05)
        raise SystemExit(f"the broker has exited: {self.process.args}")

    def cpu_seconds(self) -> float:
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        process_clock = (~self.process.pid << 3) | 2  # what clock_getcpuclockid returns
        return time.clock_gettime(process_clock) + children.ru_utime + children.ru_stime

    def cost(self, work: Work, clock: Callable[[], float] | None = None) -> Callable[[], float]:
        def measure() -> float:
            now = clock or self.cpu_seconds
            before = now()
            if isinstance(work, str):
                shell(work)
            else:
                work()
            return now() - before

        return measure

    def search(self, **query: str) -> None:
        """Continues a search to its end, as the console's page does."""
        path, body, rows = "/ui/api/records/search?" + urllib.parse.urlencode(query), {}, 0
        while body.get("rest") != {}:
            found = self.call("POST", path, body)
            body, rows = {"rest": found["rest"]}, rows + len(found["rows"])
        assert rows > 0, f"nothing matches {query}"


@contextlib.contextmanager
def running(data_dir: Path | str, *flags: str) -> Iterator[Broker]:
    broker = Broker(data_dir, flags)
    try:
        broker.await_ready()
        yield broker
    finally:
        broker.process.kill()
        broker.process.wait()


def records(directory: Path, options: argparse.Namespace) -> Iterator[Comparison]:
    make, rng = {"events": event, "logs": log}[options.shape], random.Random(1)
    values = [make(i, rng) for i in range(500 * options.percent)]
    lines = write_lines(directory / "values", iter(values))
    whole = write_lines(directory / "records", ({"key": f"k{i}", "value": v} for i, v in enumerate(values)))
    keyed = directory / "keyed"
    keyed.write_bytes(b"".join(b"k%d\t%s" % pair for pair in enumerate(lines.read_bytes().splitlines(keepends=True))))
    for path in (lines, whole, keyed):
        Path(f"{path}4").write_bytes(4 * path.read_bytes())
    with running(directory / "data", *(f"--topic={name}:3" for name in ("small", "large", "keyed", "out"))) as b:
        produce, consume = f"kcat -b {b.kafka} -P -t", f"kcat -b {b.kafka} -C -e -q -X fetch.wait.max.ms=10 -t"
        shell(f"cat {lines} {lines} | {produce} small; cat {f'{lines}4 ' * 5} | {produce} large")
        export = directory / "export"
        shell(f"{produce} keyed -K '\\t' <{keyed}4; {KBROKER} consume keyed -b {b.kafka} --json >{export}")
        console_consumer = f"{KBROKER} kafka-console-consumer --bootstrap-server {b.kafka}"
        with_jq = "jq -r '.key + \"\\t\" + (.value | tojson)'"
        pairs: list[tuple[str, Work, Work]] = [
            (
                "field filter",
                lambda: b.search(topic="small", filter='value.data.status="FAILED"'),
                f"{consume} small | jq -c 'select(.data.status == \"FAILED\")'",
            ),
            ("text search", lambda: b.search(topic="small", q="failed"), f"{consume} small | grep -ci failed"),
            ("Download", f"curl -sSf 'http://{b.http}/ui/api/records/download?topic=large'", f"{consume} large -J"),
            (
                "produce --json",
                f"{KBROKER} produce out -b {b.kafka} --json <{whole}4",
                f"{with_jq} {whole}4 | {produce} out -K '\\t' -z snappy",
            ),
            (
                "produce --json of an export",
                f"{KBROKER} produce out -b {b.kafka} --json <{export} 2>&1",
                f"jq -r '.key + \"\\t\" + .value' {export} | {produce} out -K '\\t' -z snappy",
            ),
            (
                "POST",
                f"curl -sSf -H 'Content-Type: application/json' --data-binary @{whole} {b.http}/v1/topics/out/records",
                f"{with_jq} {whole} | {produce} out -K '\\t'",
            ),
            ("consume", f"{KBROKER} consume large -b {b.kafka}", f"{consume} large"),
            ("consume --json", f"{KBROKER} consume small -b {b.kafka} --json", f"{consume} small -J"),
            (
                "console consumer",
                f"{console_consumer} --topic large --from-beginning --max-messages {20 * len(values)} 2>&1",
                f"{consume} large",
            ),
            ("produce", f"{KBROKER} produce out -b {b.kafka} <{lines}4", f"{produce} out -z snappy <{lines}4"),
            (
                "rpk topic produce",
                f"{KBROKER} rpk topic produce out --brokers {b.kafka} <{lines}4",
                f"{produce} out -z snappy <{lines}4",
            ),
            (
                "rpk topic produce with keys",
                f"{KBROKER} rpk topic produce out --brokers {b.kafka} -f '%k\\t%v\\n' <{keyed}4",
                f"{produce} out -K '\\t' -z snappy <{keyed}4",
            ),
        ]
        for name, work, peer in pairs:
            yield name, b.cost(work), b.cost(peer)


def resets(directory: Path, options: argparse.Namespace) -> Iterator[Comparison]:
    make, rng = {"events": event, "logs": log}[options.shape], random.Random(1)

    def avro_type(value: Any, name: str) -> Any:
        if isinstance(value, dict):
            fields = [{"name": field, "type": avro_type(v, field)} for field, v in value.items()]
            return {"type": "record", "name": name, "fields": fields}
        if isinstance(value, list):
            return {"type": "array", "items": avro_type(value[0], name)}
        return "string" if isinstance(value, str) else "double"

    seed = ({"key": f"k{i}", "value": make(i, rng)} for i in range(100 * options.percent))
    write_lines(directory / "seed.jsonl", seed)
    avro = {
        "schemas": [{"subject": "orders-value", "schema": avro_type(make(0, rng), "Order")}],
        "topics": [{"name": "orders", "partitions": 3, "valueSchema": "orders-value", "records": "seed.jsonl"}],
    }
    protobuf = []
    for i in range(3 * options.percent):
        fields = "".join(f"  string field_{n} = {n};\n" for n in range(1, 21))
        (directory / f"{i}.proto").write_text(f'syntax = "proto3";\npackage shop;\nmessage M{i} {{\n{fields}}}\n')
        protobuf.append({"subject": f"s{i}-value", "schema": f"{i}.proto"})

    for name, setup in (("reset with records", avro), ("reset with schemas", {"schemas": protobuf})):
        with running("memory:", "--setup", str(write_lines(directory / "setup.json", iter([setup])))) as b:
            b.call("PUT", "/v1/snapshots/start")

            def five_times(path: str, b: Broker = b) -> Callable[[], float]:
                return b.cost(lambda: [b.call("POST", path, {}) for _ in range(5)])

            yield name, five_times("/v1/reset"), five_times("/v1/snapshots/start/restore")


def imports(directory: Path, options: argparse.Namespace) -> Iterator[Comparison]:
    """An import compares each record's JSON with its bytes. Its peer imports the same records without their JSON."""

    def record(name: str, /, **types: Any) -> dict[str, Any]:
        return {"type": "record", "name": name, "fields": [{"name": field, "type": t} for field, t in types.items()]}

    item = record("Item", sku="string", n="int")
    avro = record("Order", id="long", name="string", items={"type": "array", "items": item})
    protobuf = """syntax = "proto3";
        message Order { int64 id = 1; string name = 2; repeated Item items = 3; }
        message Item { string sku = 1; int32 n = 2; }"""
    rng = random.Random(1)
    items = [{"sku": f"sku-{n}", "n": n} for n in (1, 2, 3)]
    orders = ({"id": rng.getrandbits(62), "name": f"ann{i}", "items": items} for i in range(1000 * options.percent))
    values = write_lines(directory / "values", orders)

    with running(directory / "data", "--topic=Avro", "--topic=Protobuf", "--topic=out:3") as b:
        where = f"-b {b.kafka} --http {b.http}"
        for name, file, text in (("Avro", "order.avsc", json.dumps(avro)), ("Protobuf", "order.proto", protobuf)):
            (directory / file).write_text(text)
            export = directory / name
            shell(f"{KBROKER} schema add {name} {directory / file} --http {b.http}")
            shell(f"{KBROKER} produce {name} {where} --schema {name} <{values}")
            shell(f"{KBROKER} consume {name} {where} --json >{export}; jq -cS . {export} >{export}.jq")
            shell(f"{KBROKER} consume {name} -b {b.kafka} --json --bytes >{export}.bytes")
            produce = f"{KBROKER} produce out {where} --json 2>&1"
            unchecked = b.cost(f"{produce} <{export}.bytes")
            yield f"import of {name}", b.cost(f"{produce} <{export}"), unchecked
            yield f"import of {name} after jq", b.cost(f"{produce} <{export}.jq"), unchecked


def listings(directory: Path, options: argparse.Namespace) -> Iterator[Comparison]:
    with running(directory / "a", "--topic=orders:3") as many, running(directory / "b", "--topic=orders:3") as one:
        for b, count in ((many, 50), (one, 1)):
            b.call("POST", "/v1/topics", [{"name": f"t{i}"} for i in range(count)])
            for i in range(count):
                shell(f"{KBROKER} group reset-offsets g{i} orders t{i} --to start --create -b {b.kafka}")
            b.call("POST", "/v1/faults", {"delay": "20ms", "times": 0})
        for name, arguments in (
            ("list groups", "group -b"),
            ("list groups with Kafka's tool", "kafka-consumer-groups --describe --all-groups 2>&1 --bootstrap-server"),
            ("list configs with Kafka's tool", "kafka-configs --describe --entity-type topics --bootstrap-server"),
        ):
            work, peer = (b.cost(f"{KBROKER} {arguments} {b.kafka}", time.monotonic) for b in (many, one))
            yield name, work, peer

        for b in (many, one):
            b.call("POST", "/v1/reset", {})
            b.call("POST", "/v1/topics/orders/records", {"value": "a"})
        many.call("POST", "/v1/topics", [{"name": f"t{i}"} for i in range(100 * options.percent)])
        work, peer = (b.cost(f"{KBROKER} consume orders -b {b.kafka}") for b in (many, one))
        yield "one topic among many", work, peer


def connect(b: Broker, client_id: str) -> socket.socket:
    """Returns a connection that has named its software with ApiVersions."""
    host, port = b.kafka.split(":")
    connection = socket.create_connection((host, int(port)))
    request = struct.pack(">hhih", 18, 3, 1, len(client_id)) + client_id.encode() + b"\0\x06bench\x041.0\0"
    connection.sendall(struct.pack(">i", len(request)) + request)
    connection.recv(4096)
    return connection


def operations(directory: Path, options: argparse.Namespace) -> Iterator[Comparison]:
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    make, rng = {"events": event, "logs": log}[options.shape], random.Random(1)
    lines = write_lines(directory / "values", (make(i, rng) for i in range(500 * options.percent)))

    def command(b: Broker, arguments: str) -> Callable[[], float]:
        return b.cost(f"{KBROKER} {arguments} -b {b.kafka} 2>&1")

    def get(b: Broker, path: str) -> Callable[[], float]:
        return b.cost(lambda: b.call("GET", path))

    with running(directory / "a") as large, running(directory / "b") as small:
        for b, partitions in ((large, 10 * options.percent), (small, 10)):
            b.call("POST", "/v1/topics", [{"name": "orders", "partitions": partitions}])
            shell(f"{KBROKER} group reset-offsets billing orders --to start --create -b {b.kafka}")
            shell(f"kcat -b {b.kafka} -P -t orders -X sticky.partitioning.linger.ms=0 <{lines}")
        yield "group describe", command(large, "group describe billing"), command(small, "group describe billing")
        path = "/ui/api/group?group=billing"
        yield "a group in the console", get(large, path), get(small, path)

        with contextlib.ExitStack() as connections:
            for b, count in ((large, 100 * options.percent), (small, 10)):
                for i in range(count):
                    connection = connections.enter_context(connect(b, f"service-{i}"))
                    if i % 20 == 0:  # it is still listed, and a limit of 20,000 files is enough for the broker
                        connection.close()
            yield "client", command(large, "client"), command(small, "client")
            for name, path in (("clients in the API", "/v1/clients"), ("clients in the console", "/ui/api/clients")):
                yield name, get(large, path), get(small, path)

    flags = ("--topic=out:3", "--disk-budget=128MiB", "--disk-budget-soft=50")
    with running(directory / "c", *flags) as short, running(directory / "d", "--topic=out:3") as roomy:
        work, peer = (b.cost(f"cat {f'{lines} ' * 10} | kcat -b {b.kafka} -P -t out") for b in (short, roomy))
        yield "produce within a budget", work, peer


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--percent", type=int, default=100, help="the size of the inputs")
    parser.add_argument("--shape", choices=["events", "logs"], default="events")
    parser.add_argument("--only", default="", help="a regular expression for a suite, such as records, then /NAME")
    options = parser.parse_args()
    only_suite, _, only_name = options.only.partition("/")
    for suite in (records, imports, resets, listings, operations):
        if not re.search(only_suite, suite.__name__):
            continue
        with tempfile.TemporaryDirectory() as directory:
            for name, work, peer in suite(Path(directory), options):
                if not re.search(only_name, name):
                    continue
                rounds = [(work(), peer()) for _ in range(options.rounds)]
                ours, theirs = (statistics.median(costs) for costs in zip(*rounds, strict=True))
                ratio = statistics.median(a / b for a, b in rounds)
                print(f"{name:32} {ratio:6.2f} {ours:8.3f} s {theirs:8.3f} s", flush=True)


if __name__ == "__main__":
    main()
