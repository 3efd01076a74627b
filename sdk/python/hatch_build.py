"""Puts the kbroker binary into the wheel.

sdk/build.sh copies it to bin/ and sets the wheel's platform. In a clone, Go builds it for this machine.
"""

import os
import shutil
import subprocess
import sysconfig
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class ProgramHook(BuildHookInterface):  # type: ignore[type-arg]  # they differ between releases
    scratch: str | None = None

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        directory = Path(self.root, "bin")
        if not directory.is_dir():
            self.scratch = tempfile.mkdtemp()
            directory = Path(self.scratch)
            self.build_program(directory)
        own = sysconfig.get_platform().replace("-", "_").replace(".", "_")
        build_data["tag"] = "py3-none-" + os.environ.get("KBROKER_WHEEL_PLATFORM", own)
        build_data["pure_python"] = False
        build_data["force_include"][str(directory)] = "kbroker/bin"

    def build_program(self, directory: Path) -> None:
        clone = Path(self.root).parent.parent
        if not (clone / "cmd" / "kbroker").is_dir() or not shutil.which("go"):
            raise RuntimeError("installing kbroker from source requires Go and a full clone of its repository")
        command = ["go", "build", "-trimpath", "-ldflags=-s -w", "-o", f"{directory}{os.sep}", "./cmd/kbroker"]
        subprocess.run(command, cwd=clone, env={**os.environ, "CGO_ENABLED": "0"}, check=True)

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        if self.scratch:
            shutil.rmtree(self.scratch)
