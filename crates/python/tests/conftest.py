import json
import os
import subprocess
import time

import alluvium
import pytest
from alluvium._node import find_binary


def until(is_true, seconds=120):
    deadline = time.monotonic() + seconds
    while not is_true():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)


def server_pid(directory):
    return json.loads((directory / "run/server.json").read_text())["pid"]


def command(*words, **variables):
    line, env = [find_binary(), *words], os.environ | variables
    return subprocess.run(line, env=env, capture_output=True, timeout=120, check=False)


@pytest.fixture(scope="session", autouse=True)
def no_user_settings(tmp_path_factory):
    for name in list(os.environ):
        if name.startswith(("ALLUVIUM_", "OTEL_")) and name != "ALLUVIUM_BIN":
            del os.environ[name]
    os.environ["XDG_CONFIG_HOME"] = str(tmp_path_factory.mktemp("config"))
    os.environ["PYTHONPATH"] = os.path.dirname(alluvium.__path__[0])
    os.environ["PYTHONDONTWRITEBYTECODE"] = "1"


@pytest.fixture(scope="module")
def lake(tmp_path_factory):
    with alluvium.connect(tmp_path_factory.mktemp("lake")) as lake:
        yield lake


@pytest.fixture
def spawn():
    """Starts processes that end with the test."""
    started = []

    def start(*words):
        line = ["setpriv", "--pdeathsig", "KILL", *words]
        started.append(subprocess.Popen(line, stdout=subprocess.PIPE, text=True))
        return started[-1]

    yield start
    for process in started:
        process.kill()
        process.communicate()


@pytest.fixture
def serve(spawn):
    def start(directory, *flags):
        own = ["--data-dir", directory, "--listen", "127.0.0.1:0", "--log-level", "error"]
        process = spawn(find_binary(), "serve", *own, *flags)
        return json.loads(process.stdout.readline()) | {"process": process}

    return start
