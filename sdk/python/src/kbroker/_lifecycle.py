"""Decides when a pytest run resets its broker, and to which data."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from ._kafka import Baseline, Kafka
from ._types import Duration

__tracebackhide__ = True  # hides these frames from pytest's tracebacks


class Lifecycle:
    """The data that a class, module or session fixture creates is the baseline for the tests in its scope."""

    def __init__(self, kafka: Kafka, *, foreign_data: bool) -> None:
        self.kafka = kafka
        self._changed = foreign_data
        """Whether the broker may differ from its baseline."""
        self._disposable = False
        """Whether a test that resets the broker has run since, so that no test relies on the changes."""
        self._shared_by: object = None
        """The class or module whose tests share the data, while they run."""

    def before_setup(self, *, test_resets: bool, shared_by: object) -> None:
        """Removes the data of earlier tests, which must not become part of a baseline."""
        if self._changed and (test_resets or self._disposable) and not self._continues(shared_by):
            self._reset([], None)

    def after_setup(self) -> Baseline:
        self._changed = self._disposable = False
        return self.kafka.baseline()

    def after_teardown(self, baseline: Baseline) -> None:
        self._changed = True
        with suppress(ConnectionError):  # the broker may have been stopped first
            baseline.remove()

    def before_test(self, groups: Sequence[str], timeout: Duration | None, shared_by: object) -> list[str]:
        """Resets the broker, and returns the groups that are still to be awaited."""
        pending = list(groups) if self._continues(shared_by) else self._reset(groups, timeout)
        self._changed = self._disposable = True
        self._shared_by = shared_by
        return pending

    def test_runs(self) -> None:
        self._changed = True

    def _continues(self, shared_by: object) -> bool:
        return shared_by is not None and shared_by is self._shared_by

    def _reset(self, groups: Sequence[str], timeout: Duration | None) -> list[str]:
        pending = self.kafka._reset(groups, timeout, keep_data=not self._changed and not groups)
        self._changed = self._disposable = False
        return pending
