#!/usr/bin/env python3
"""Measures the time from the start of pytest until a test asserts that a broker has taken its record.

Each way to get a broker runs the same test, in turns. Needs Java and Maven for Apache Kafka. With --containers, also a
Docker engine that has both images (make docker builds kbroker:kafka), so that no download is measured.

    make build && bench/first_assertion.py [--containers] [--rounds 5]
"""

import argparse
import os
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent

TEST = """
import socket, subprocess, time
import pytest
from confluent_kafka import Producer

def free_port(*offsets):
    while True:
        with socket.create_server(("127.0.0.1", 0)) as first:
            port = first.getsockname()[1]
            try:
                for offset in offsets:
                    socket.create_server(("127.0.0.1", port + offset)).close()
                return port
            except (OSError, OverflowError):
                pass

@pytest.fixture
{fixture}

def test(bootstrap):
    errors = []
    if bootstrap:
        producer = Producer({{"bootstrap.servers": bootstrap}})
        producer.produce("orders", b"1", on_delivery=lambda error, _: errors.append(error))
        producer.flush(120)
    with open("asserted", "w") as file:
        file.write(str(time.time()))
    assert not bootstrap or errors == [None]
"""

NO_BROKER = """def bootstrap():
    return None"""

KBROKER = """def bootstrap(kafka):
    return kafka.bootstrap"""

# It formats the storage and starts the broker, as the image does. The controller's port is 1000 higher.
KAFKA = f"""def bootstrap(tmp_path):
    script = {str(ROOT / "compat-tests/kafka.sh")!r}
    try:
        yield subprocess.check_output([script, "start", tmp_path, "1", str(free_port(1000))], text=True).strip()
    finally:
        subprocess.run([script, "stop", tmp_path, "KILL"])"""

# Under kbroker exec --testcontainers, which serves the container itself.
MODULE = """def bootstrap():
    from testcontainers.community.kafka import KafkaContainer

    with KafkaContainer() as container:
        yield container.get_bootstrap_server()"""

# Python's KafkaContainer starts only Confluent's images. This waits for the line that Java's module waits for.
CONTAINER = """def bootstrap():
    from testcontainers.core.container import DockerContainer
    from testcontainers.core.wait_strategies import LogMessageWaitStrategy

    port = free_port()
    container = DockerContainer({image!r}).with_bind_ports(9092, port).with_envs(
        KAFKA_NODE_ID="1",
        KAFKA_PROCESS_ROLES="broker,controller",
        KAFKA_LISTENERS="PLAINTEXT://:9092,CONTROLLER://:9094",
        KAFKA_ADVERTISED_LISTENERS=f"PLAINTEXT://localhost:{{port}}",
        KAFKA_CONTROLLER_LISTENER_NAMES="CONTROLLER",
        KAFKA_CONTROLLER_QUORUM_VOTERS="1@localhost:9094",
        KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR="1",
    )
    with container.waiting_for(LogMessageWaitStrategy("Transitioning from RECOVERY to RUNNING")):
        yield f"localhost:{{port}}"
"""


def seconds(python: Path, fixture: str, program: str) -> float:
    """Runs pytest once."""
    env = {
        **os.environ,
        "KBROKER_BIN": program,
        "KBROKER_URL": "",
        "PYTHONPATH": str(ROOT / "sdk/python/src"),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "PYTEST_PLUGINS": "kbroker.plugin" if fixture == KBROKER else "",
    }
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "test_first.py").write_text(TEST.format(fixture=fixture))
        began = time.time()
        command = [str(python), "-m", "pytest", "--basetemp=tmp"]
        if fixture == MODULE:
            command = [program, "exec", "--testcontainers", "--", *command]
            env["DOCKER_HOST"] = "none"
        run = subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True, check=False)
        if run.returncode != 0:
            raise SystemExit(run.stdout + run.stderr)
        return float(Path(folder, "asserted").read_text()) - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--containers", action="store_true", help="measure real containers, too")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--kafka-image", default="apache/kafka:4.1.1")
    parser.add_argument("--image", default="kbroker:kafka")
    args = parser.parse_args()
    program = os.path.abspath(os.environ.get("KBROKER_BIN") or ROOT / "bin/kbroker")
    python = ROOT / ".cache/sdk-python/bin/python"
    subprocess.run([ROOT / "sdk/setup.sh", "python"], check=True)
    subprocess.run([ROOT / "compat-tests/kafka.sh", "install"], check=True)
    subprocess.run([python, "-m", "pip", "install", "--quiet", "testcontainers==4.15.0", "packaging"], check=True)
    ways = {
        "no broker: pytest alone": NO_BROKER,
        "the fixture `kafka`": KBROKER,
        "Testcontainers under `kbroker exec --testcontainers`": MODULE,
        "Apache Kafka as a process": KAFKA,
    }
    if args.containers:
        ways |= {f"Testcontainers, {image}": CONTAINER.format(image=image) for image in (args.kafka_image, args.image)}
    for fixture in (KBROKER, MODULE):  # Python compiles its modules
        seconds(python, fixture, program)
    times: dict[str, list[float]] = {name: [] for name in ways}
    for _ in range(args.rounds):
        for name, fixture in ways.items():
            times[name].append(seconds(python, fixture, program))
    print("| broker | median | least to most |\n|---|---|---|")
    for name, taken in times.items():
        print(f"| {name} | {statistics.median(taken):.2f} s | {min(taken):.2f} to {max(taken):.2f} s |")
    print(f"\n{args.rounds} rounds, {os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}")
    if not args.containers:
        print("Real containers weren't measured: that needs --containers and a Docker engine.")


if __name__ == "__main__":
    main()
