"""Runs the Python blocks of a page as one script. Each text block must be in its output."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

PAGES = ["README.md", "docs/guides/python.md", "docs/guides/event-sourcing.md"]


@pytest.mark.parametrize("page", PAGES)
def test_examples(page, tmp_path):
    text = (Path(__file__).parents[3] / page).read_text()
    script = "".join(re.findall(r"(?s)```python\n(.*?)```", text))
    script = script.replace("/tmp/", "./")
    output = subprocess.check_output([sys.executable, "-c", script], cwd=tmp_path, text=True)
    expected = re.findall(r"(?s)```text\n(.*?)```", text) + re.findall("# prints (.*)", script)
    assert expected
    for part in expected:
        assert part in output
