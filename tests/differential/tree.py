"""Syntax trees of generated SQL, and the smaller variants of a tree that the shrinker tries."""

from collections.abc import Iterator
from dataclasses import dataclass, replace


@dataclass(frozen=True, eq=False)
class Node:
    """A fragment of SQL. One node may occur several times in a tree, as a GROUP BY key does."""

    parts: tuple["Node | str", ...]
    # A node may be replaced by a descendant of the same kind. For a value, this is its type.
    kind: str | None = None
    separator: str = ""
    # Nodes with the same tag are removed together, such as an output column and its sort key.
    tag: object = None
    # Simpler replacements that are not descendants.
    fallbacks: tuple["Node", ...] = ()

    def __str__(self) -> str:
        return self.separator.join(text for part in self.parts if (text := str(part)))

    def walk(self) -> Iterator["Node"]:
        """Yields this node and its descendants, breadth first."""
        queue = [self]
        for node in queue:
            yield node
            queue.extend(part for part in node.parts if isinstance(part, Node))


EMPTY = Node(())


def sql(kind: str | None, template: str, *arguments: Node | str) -> Node:
    """Returns the template with an argument in place of each `{}`."""
    first, *rest = template.split("{}")
    pairs = zip(arguments, rest, strict=True)
    return Node((first, *(part for pair in pairs for part in pair)), kind)


def optional(template: str, *arguments: Node | str, tag: object = None) -> Node:
    """Returns a fragment that the shrinker may remove."""
    return replace(sql(None, template, *arguments), tag=tag or object())


def commas(nodes: list[Node]) -> Node:
    """Returns a list that the shrinker never leaves empty."""
    return Node(tuple(nodes), separator=", ")


def some_of(nodes: list[Node]) -> Node:
    """Returns a list from which the shrinker may remove any member."""
    return commas([optional("{}", node) for node in nodes])


def variants(root: Node) -> Iterator[Node]:
    """Yields shorter trees, those with the largest cuts first. Some are not valid SQL."""
    length, seen = len(str(root)), set()
    for node in root.walk():
        for changes in _changes(root, node):
            variant = _substitute(root, changes)
            text = str(variant)
            if len(text) < length and text not in seen and not _has_empty_list(variant):
                seen.add(text)
                yield variant


def _changes(root: Node, node: Node) -> Iterator[dict[Node, Node]]:
    if node.tag is not None:
        yield {other: EMPTY for other in root.walk() if other.tag == node.tag}
    for fallback in node.fallbacks:
        yield {node: fallback}
    if node.kind is not None:
        inner = [other for other in node.walk() if other.kind == node.kind][1:5]
        yield from ({node: other} for other in inner)


def _substitute(node: Node, changes: dict[Node, Node]) -> Node:
    """Applies the changes, and records each rebuilt node in them so that it stays shared."""
    if node not in changes:
        parts = tuple(
            _substitute(part, changes) if isinstance(part, Node) else part for part in node.parts
        )
        changes[node] = node if parts == node.parts else replace(node, parts=parts)
    return changes[node]


def _has_empty_list(root: Node) -> bool:
    return any(node.separator and not str(node) for node in root.walk())
