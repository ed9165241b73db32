"""Shrinking: removes steps from a failed execution while it fails in the same way."""

import time

from execution import Execution
from steps import KINDS, Step


def shrink(failed: Execution, seconds: float) -> Execution:
    deadline = time.monotonic() + seconds

    def attempt(steps: list[Step]) -> None:
        nonlocal failed
        if time.monotonic() < deadline:
            smaller = Execution(failed.binary, failed.nodes).replay(steps)
            failed = smaller if smaller.failure_kind == failed.failure_kind else failed

    # Earlier comparisons change nothing, so they usually all go at once.
    changes = [it for it in failed.steps[:-1] if not KINDS[it.kind].is_comparison]
    attempt(changes + failed.steps[-1:])
    size = len(failed.steps) // 2
    while size:
        end = len(failed.steps) - 1
        while end > 0:
            attempt(failed.steps[: max(0, end - size)] + failed.steps[end:])
            end = min(end - size, len(failed.steps) - 1)
        size //= 2
    return failed
