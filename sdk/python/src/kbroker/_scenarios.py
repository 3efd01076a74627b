"""What a pytest run reports about its scenarios and warnings."""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from ._kafka import Kafka
from ._types import ClientWarning

# The names of a test's properties. Properties also travel from xdist's workers to its controller.
EFFECT = "kbroker_scenario_with_effect"
NO_EFFECT = "kbroker_scenario_without_effect"
WARNING = "kbroker_warning"


def scenario_of_run() -> str:
    return os.environ.get("KBROKER_SCENARIO", "").strip()


def fails_on_warnings() -> bool:
    return os.environ.get("KBROKER_FAIL_ON_WARNINGS", "").strip().lower() not in ("", "0", "false", "no", "off")


def finish(kafka: Kafka) -> list[tuple[str, object]]:
    """Lets the current scenario run to its end, and returns the test's properties."""
    found: list[tuple[str, object]] = []
    with suppress(ConnectionError, AssertionError):  # the test may have stopped the broker or cluster
        outcome = kafka.call("POST", "/scenarios/finish")
        if state := outcome.get("scenario"):
            found.append((EFFECT if state["tookEffect"] else NO_EFFECT, state["summary"]))
        found += map(_property, outcome["warnings"])
    return found


def warnings_of(kafka: Kafka) -> list[tuple[str, object]]:
    """The warnings since the last reset, oldest first, as a test's properties."""
    with suppress(ConnectionError, AssertionError):  # a test may have stopped the broker or cluster
        return [_property(warning) for warning in kafka.warnings()]
    return []


def _property(warning: ClientWarning) -> tuple[str, object]:
    return WARNING, f"{warning['kind']}: {warning['message']}. {warning['advice']}."


def summarize(terminal: Any, reports: Iterable[Any], *, requested: bool) -> None:
    """Lists the scenarios without effect and the warnings, and counts them in a last line."""
    lines: dict[str, list[str]] = {EFFECT: [], NO_EFFECT: [], WARNING: []}
    for report in reports:
        for name, text in report.user_properties:
            if name in lines:
                lines[name].append(f"{report.nodeid}: {text}")
    for name, title in ((NO_EFFECT, "scenarios without effect"), (WARNING, "warnings")):
        if lines[name]:
            terminal.section(f"kbroker: {title}")
            terminal.line("\n".join(lines[name]))
    effective, warnings = len(lines[EFFECT]), len(lines[WARNING])
    if total := effective + len(lines[NO_EFFECT]):
        noun = "warning" if warnings == 1 else "warnings"
        rest = f", {warnings} {noun}" if warnings else ". Only your assertions check the result."
        terminal.line(f"kbroker: {effective} of {total} scenarios took effect{rest}")
    elif requested:
        terminal.line(
            "kbroker: 0 of 0 scenarios took effect; --kbroker-scenarios repeats the tests that use the fixture kafka, "
            "and KBROKER_SCENARIO=NAME also covers those that use kbroker"
        )
