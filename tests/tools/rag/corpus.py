"""The documents of the cases, and vectors that depend only on their text."""

import uuid
from random import Random

DIMENSIONS = 8
TEXTS = [
    "Rivers carry silt to the sea.",
    "The river's bank was flooded, and the floods carried away 3.5 tons of silt.",
    "A well-kept levee protects the delta from a flood.",
    "Her résumé lists two universities; write to ada@example.org.",
    "The bank raised its interest rates.",
    "Gravel, sand and clay settle where a river slows. Rivers of ice move gravel too.",
    "Glaciers carve valleys.",
    "An estuary mixes the water of the sea with that of a river.",
]
QUESTIONS = ["river silt", "flooding", "the banks", "résumé university", "well-kept"]
IDS = [str(uuid.UUID(int=nth + 1)) for nth in range(len(TEXTS))]
ALL = len(TEXTS)


def embed(text):
    random = Random(text)
    return [random.uniform(-1, 1) for _ in range(DIMENSIONS)]


def metadata(nth):
    own = {"page": nth, "weight": nth / 2, "kind": ["note", "news", "paper"][nth % 3]}
    own |= {"tags": ["all", f"t{nth % 2}"], "is_draft": nth % 4 == 0}
    return own | ({"author": "O'Hara"} if nth % 2 else {})
