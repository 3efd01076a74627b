#!/usr/bin/env python3
"""Measures what a Go user's `go test` costs after an edit, with kbrokertest and with franz-go's kfake.

Each broker gets a module of its own with the same test, which produces one record. A round edits the test and runs
`go test`. It then edits the test again, and runs the steps one by one. The figures are the CPU time of the go command
and its children. The first run fills Go's build cache, which can take minutes, and isn't counted.

    bench/edit_cycle.py [--rounds 5] [--baseline DIRECTORY]
"""

import argparse
import os
import resource
import shutil
import statistics
import subprocess
import tempfile
import time
from collections import defaultdict
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
MODULE = "github.com/kbroker/kbroker"
KFAKE = "github.com/twmb/franz-go/pkg/kfake"
KFAKE_VERSION = "v0.0.0-20260918054303-01f206a7e32c"

TEST = """package shop

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"PACKAGE"
)

func TestOrder(t *testing.T) {
	START
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("EDIT")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
}
"""

WITH_KBROKER = TEST.replace("PACKAGE", MODULE + "/kbrokertest").replace(
    "START", 'address := kbrokertest.Start(t, kbrokertest.Topic("orders", 1)).Addr()'
)

WITH_KFAKE = TEST.replace("PACKAGE", KFAKE).replace(
    "START",
    """cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	defer cluster.Close()
	address := cluster.ListenAddrs()[0]""",
)


class Project:
    """A user's module with one test."""

    def __init__(self, directory: Path, test: str, checkout: Path, *requirements: str) -> None:
        self.directory, self.test = directory, test
        directory.mkdir()
        # With the checkout's requirements, both brokers' tests use the same franz-go.
        for name in ("go.mod", "go.sum"):
            shutil.copy(checkout / name, directory)
        self.run("go", "mod", "edit", "-module=shop", f"-replace={MODULE}={checkout}", f"-require={MODULE}@v0.0.0")
        for requirement in requirements:
            self.run("go", "mod", "edit", f"-require={requirement}")
        self.edit()
        self.run("go", "test", "-mod=mod")

    def edit(self) -> None:
        (self.directory / "shop_test.go").write_text(self.test.replace("EDIT", str(time.time_ns())))

    def run(self, *command: str) -> float:
        """Runs a command, and returns its CPU time in seconds."""
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        result = subprocess.run(command, cwd=self.directory, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            raise SystemExit(result.stdout + result.stderr)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime

    def measure(self) -> dict[str, float]:
        """Runs one round."""
        self.edit()
        whole = self.run("go", "test")

        # go list -export compiles without linking. Its second run has nothing to compile.
        self.edit()
        compile_only = ("go", "list", "-export", "-test")
        with_compiler, without_compiler = self.run(*compile_only), self.run(*compile_only)
        binary = self.directory / "shop.test"
        binary.unlink(missing_ok=True)
        # As go test does for a binary that it runs, this omits the debug information.
        with_linker = self.run("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", str(binary))
        return {
            "`go test`": whole,
            "checking the cache": without_compiler,
            "compiling": with_compiler - without_compiler,
            "linking": with_linker - without_compiler,
            "running": self.run(str(binary)),
        }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--baseline", type=Path, help="another checkout of kbroker to measure")
    args = parser.parse_args()
    seconds: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))  # by step and broker
    with tempfile.TemporaryDirectory() as directory:
        projects = {
            "kbroker": Project(Path(directory, "kbroker"), WITH_KBROKER, ROOT),
            "kfake": Project(Path(directory, "kfake"), WITH_KFAKE, ROOT, f"{KFAKE}@{KFAKE_VERSION}"),
        }
        if args.baseline:
            projects["baseline"] = Project(Path(directory, "baseline"), WITH_KBROKER, args.baseline.resolve())
        for _ in range(args.rounds):
            for name, project in projects.items():
                for step, taken in project.measure().items():
                    seconds[step][name].append(taken)

    print(f"| CPU time | {' | '.join(projects)} | kbroker / kfake |")
    print("|---" * (len(projects) + 2) + "|")
    for step, of in seconds.items():
        medians = " | ".join(f"{statistics.median(of[name]):.2f} s" for name in projects)
        ratio = statistics.median(ours / theirs for ours, theirs in zip(of["kbroker"], of["kfake"], strict=True))
        print(f"| {step} | {medians} | {ratio:.2f} |")
    print(f"\nMedians of {args.rounds} rounds, {os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main()
