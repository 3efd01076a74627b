"""The command `kbroker`: runs the binary that is packed into the wheel."""

import os
import signal
import subprocess
import sys

from ._program import PACKED


def main() -> None:
    if not PACKED.exists():
        sys.exit(f"kbroker: {PACKED} is missing. Install the wheel for this system.")
    command = [str(PACKED), *sys.argv[1:]]
    if sys.platform == "win32":  # Windows has no exec; the console sends Ctrl-C to the child too
        signal.signal(signal.SIGINT, lambda *_: None)
        sys.exit(subprocess.call(command))
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores this signal, and exec would inherit that
    os.execv(command[0], command)


if __name__ == "__main__":
    main()
