"""Corruption of the runs of a node's ordered index, which must change no result."""

import contextlib
from pathlib import Path


def corrupt_runs(data: Path) -> int:
    """Inverts the middle byte of each run, also while the node runs. Returns their number."""
    count = 0
    for path in data.glob("index-runs/*"):
        # The node may have deleted it since.
        with contextlib.suppress(FileNotFoundError), path.open("r+b") as run:
            if content := run.read():
                run.seek(len(content) // 2)
                run.write(bytes([content[len(content) // 2] ^ 0xFF]))
                count += 1
    return count
