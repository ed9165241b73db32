"""Generates the vectors of the recall benchmark: three skewed sets, and real embeddings."""

import hashlib
import json
import signal
import urllib.request
from pathlib import Path

from exchange import absent, answer
from servers import GIVEN, SCRATCH, Servers, attempt, free_port, installed, wait_until

try:
    import numpy as np
    from numpy.typing import NDArray
except ModuleNotFoundError as error:
    absent(error)

NOUNS = Path("/usr/share/wordnet/data.noun")
MODEL, BATCH = "all-minilm", 64
DIMENSIONS, CLUSTERS = 16, 15


def skewed(name: str, random: np.random.Generator, count: int) -> NDArray[np.float32]:
    vectors = random.standard_normal((count, DIMENSIONS), dtype=np.float32)
    if name == "outlier":
        vectors[0] = 1000
    elif name == "year":
        vectors[:, 0] = random.integers(1990, 2025, count)
    else:
        centers = 100 * random.standard_normal((CLUSTERS, DIMENSIONS), dtype=np.float32)
        vectors /= 10
        vectors += centers[random.integers(CLUSTERS, size=count)]
    return vectors


def post(url: str, body: bytes | dict[str, object]) -> bytes:
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(url, body if isinstance(body, bytes) else json.dumps(body).encode()) as reply:
        return bytes(reply.read())


def start_ollama(servers: Servers) -> str:
    """Returns the URL of a server that has the model."""
    program = installed("ollama/bin/ollama", "ALLUVIUM_TEST_OLLAMA")
    model, url = installed("models/all-MiniLM-L6-v2"), f"http://127.0.0.1:{free_port()}"
    line = ["env", f"HOME={SCRATCH}", f"OLLAMA_HOST={url}", "OLLAMA_NO_CLOUD=1", str(program)]
    # It logs each request to standard output, which nobody reads.
    servers.start("sh", "-c", 'exec "$@" >/dev/null', "sh", *line, "serve", stop=signal.SIGTERM)
    wait_until("Ollama", lambda: not attempt(*line, "list").returncode)
    files = {}
    for path in [*model.glob("*.*"), model / "1_Pooling/config.json"]:
        if path.is_file():
            content = path.read_bytes()
            digest = f"sha256:{hashlib.sha256(content).hexdigest()}"
            post(f"{url}/api/blobs/{digest}", content)
            files[str(path.relative_to(model))] = digest
    post(f"{url}/api/create", {"model": MODEL, "stream": False, "files": files})
    return url


def embedded(random: np.random.Generator, count: int) -> NDArray[np.float32]:
    """Returns the embeddings of distinct random definitions."""
    vectors: list[list[float]] = []
    with Servers() as servers:
        url = start_ollama(servers)
        lines = NOUNS.read_text().splitlines()
        definitions = sorted({line.partition(" | ")[2].strip() for line in lines} - {""})
        texts = [definitions[nth] for nth in random.permutation(len(definitions))[:count]]
        for at in range(0, count, BATCH):
            reply = post(f"{url}/api/embed", {"model": MODEL, "input": texts[at : at + BATCH]})
            vectors += json.loads(reply)["embeddings"]
    return np.array(vectors, dtype=np.float32)


def main() -> None:
    name, random, rows = GIVEN["data"], np.random.default_rng(1), int(GIVEN["rows"])
    count = rows + int(GIVEN["queries"])
    vectors = embedded(random, count) if name == "wordnet" else skewed(name, random, count)
    np.savez(GIVEN["file"], rows=vectors[:rows], queries=vectors[rows:])
    answer(0.0)


main()
