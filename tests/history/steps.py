"""Steps: their fields, and the registry of their kinds.

A kind is a function of the trial and a step. It raises `Inapplicable` before it sends a request or
changes the model. A step refers to objects by name, so any subset of a run can be replayed.
"""

from collections.abc import Callable
from dataclasses import dataclass
from random import Random

# `s.a` is what a search path could mistake for `a`.
TABLES = ["a", "b", "c", "s.a"]
FIRST_COLUMNS = ["k", "id"]
COLUMNS = ["p", "q", "r"]
KEYS = range(1, 7)
BRANCHES = ["x", "y"]
SCHEMAS = ["z1", "z2"]
TAGS = ["g1", "g2"]
VIEWS = ["v1", "v2"]
USERS = ["ann", "bob"]
NAMED_CONSUMERS = ["n1", "n2"]
TTL = "TTL INTERVAL '2 seconds'"
FORMS = ["index", "tag", "timestamp", "request"]

# Each seed favors two topics, so that the steps of a feature meet often enough in a short run.
TOPICS = ["names", "branches", "users", "feed", "erasure", "views", "columns", "files", "history"]
TOPICS += ["keys", "limits", "streams", "consumers"]


@dataclass(frozen=True)
class Step:
    """Each kind uses the fields that it needs."""

    number: int
    kind: str
    branch: str
    table: str
    other: str
    column: str
    keys: list[int]
    view: str
    user: str
    tag: str
    # The number of an earlier step, and how to refer to its end.
    at: int
    form: str
    flag: bool
    # The seed of all further choices.
    pick: int

    def choose(self, options):
        return need(options)[self.pick % len(options)]

    def one_in(self, count: int, purpose: str) -> bool:
        return Random(f"{self.pick} {purpose}").randrange(count) == 0


@dataclass(frozen=True)
class Kind:
    function: Callable
    weight: float
    topics: tuple[str, ...]
    is_comparison: bool


KINDS: dict[str, Kind] = {}


class Inapplicable(Exception):
    """The objects of a step do not exist, or are not in a state for it."""


def need(value):
    if not value:
        raise Inapplicable
    return value


def step(weight: float, *topics: str, is_comparison: bool = False):
    """Registers a kind of step under the name of its function."""

    def register(function):
        assert function.__name__ not in KINDS and set(topics) <= set(TOPICS)
        KINDS[function.__name__] = Kind(function, weight, topics, is_comparison)
        return function

    return register


def comparison(weight: float, *topics: str):
    """Registers a kind that only reads. Some of these follow each other step."""
    return step(weight, *topics, is_comparison=True)
