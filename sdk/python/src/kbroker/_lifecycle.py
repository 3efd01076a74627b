"""Decides when a pytest run resets its broker, and to which data."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from ._kafka import Baseline, Kafka
from ._types import Duration

__tracebackhide__ = True  # hides these frames from pytest's tracebacks


@dataclass(frozen=True)
class Mark:
    """Differs after a fixture that has data."""

    digest: str
    declarations: int


@dataclass(eq=False)
class Setup:
    """A class, module or session fixture that hasn't been torn down."""

    name: str
    has_data: bool
    """Whether it has changed the broker's data, or has asked for a topic or schema that already existed."""
    baseline: Baseline | None = None
    """Each baseline also has the data of those before it."""
    error: AssertionError | None = None
    """Why its data couldn't be saved. That matters only to a test that resets the broker."""
    leftovers: list[str] = field(default_factory=list)
    """The fixtures that have ended, and whose data is in its baseline."""
    outlived: list[str] = field(default_factory=list)
    """The fixtures that have ended, and whose data it has seen, but doesn't keep."""


class Lifecycle:
    """The data that a class, module or session fixture creates is the baseline for the tests in its scope."""

    def __init__(self, kafka: Kafka, *, foreign_data: bool, resets: bool) -> None:
        self.kafka = kafka
        self._resets = resets
        """Whether any test of the run is known to use the plugin's reset."""
        self._changed = foreign_data
        """Whether the broker may differ from its baseline."""
        self._disposable = False
        """Whether a test that resets the broker has run since, so that no test relies on the changes."""
        self._shared_by: object = None
        """The class or module whose tests share the data, while they run."""
        self._setups: list[Setup] = []
        """Oldest first."""
        self._ended: list[str] = []
        """The fixtures with data that have ended since the last reset."""
        if not foreign_data:
            kafka._baseline_digest = kafka._digest()

    def before_setup(self, *, test_resets: bool, shared_by: object) -> None:
        """Removes the data of earlier tests, which must not become part of a baseline."""
        if self._changed and (test_resets or self._disposable) and not self._continues(shared_by):
            self._reset([], None)

    def mark(self) -> Mark:
        return Mark(self.kafka._digest(), self.kafka._declarations())

    def after_setup(self, name: str, before: Mark | None, *, in_test: bool) -> Setup:
        """Saves a fixture's data. `in_test` is set if the test that has requested it is already using the broker."""
        setup = Setup(name, has_data=self.mark() != before)
        self._setups.append(setup)
        had_other_data = before is None or before.digest != self.kafka._baseline_digest
        if in_test and (had_other_data or not setup.has_data):
            return setup  # the test's data must neither be erased nor saved

        try:
            setup.baseline = self.kafka.baseline()  # also makes the fixture's consumers long-lived
        except AssertionError as error:
            setup.error = error if setup.has_data else None
            return setup
        setup.baseline._applies = self._resets
        if self._changed and not setup.has_data:
            _remove_baseline(setup)  # it has only the data of earlier tests
            setup.outlived += self._ended
            return setup

        setup.leftovers, self._ended = self._ended, []
        self.kafka._baseline_digest = self.kafka._digest()
        if not in_test:
            self._changed = self._disposable = False
        return setup

    def after_teardown(self, setup: Setup) -> None:
        self._changed = True
        index = self._setups.index(setup)
        del self._setups[index]
        if setup.has_data and setup.baseline:
            ended = [*setup.leftovers, setup.name]
            self._ended += ended
            for later in self._setups[index:]:
                if later.has_data:
                    later.leftovers += ended
                else:
                    later.outlived += ended
                    _remove_baseline(later)
        _remove_baseline(setup)

    def before_test(self, groups: Sequence[str], timeout: Duration | None, shared_by: object) -> list[str]:
        """Resets the broker, and returns the groups that are still to be awaited."""
        self._resets = True  # news only if the test has called getfixturevalue
        for baseline in self.kafka._baselines:
            baseline._applies = True
        pending = list(groups) if self._continues(shared_by) else self._reset(groups, timeout)
        self._changed = self._disposable = True
        self._shared_by = shared_by
        return pending

    def test_runs(self) -> None:
        self._changed = True

    def notes(self) -> list[str]:
        """Names the fixtures whose data doesn't last as long as they do, for the report of a failed test."""
        notes = []
        for setup in self._setups:
            notes += [
                f"The data of {name} has ended, although it was there when {setup.name} was set up. If that relies on "
                f"the data, set up {setup.name} first, for example as an argument of {name}."
                for name in dict.fromkeys(setup.outlived)
            ]
            if setup.baseline and setup.leftovers:
                notes += [
                    f"The broker still has the data of {name}, which has ended, because it was saved together with "
                    f"that of {setup.name}. Set up {setup.name} first, for example as an argument of {name}."
                    for name in dict.fromkeys(setup.leftovers)
                ]
            elif setup.has_data and not setup.baseline and not setup.error:
                notes.append(
                    f"The data of {setup.name} lasts only until the next reset, because a test requested it after "
                    "changing the broker's data. Make it an argument of that test."
                )
        return notes

    def _continues(self, shared_by: object) -> bool:
        return shared_by is not None and shared_by is self._shared_by

    def _reset(self, groups: Sequence[str], timeout: Duration | None) -> list[str]:
        for setup in self._setups:
            if setup.error:
                raise AssertionError(f"the data of {setup.name} couldn't be saved: {setup.error}")
        pending = self.kafka._reset(groups, timeout, keep_data=not self._changed and not groups)
        self._changed = self._disposable = False
        self._ended = []
        return pending


def _remove_baseline(setup: Setup) -> None:
    baseline, setup.baseline = setup.baseline, None
    if baseline:
        with suppress(ConnectionError):  # the broker may have been stopped first
            baseline.remove()
