"""Table names."""


def exact(name: str) -> str:
    """Returns the name in the catalog, which omits the default schema."""
    schema, dot, rest = name.partition(".")
    return rest if dot and schema in ("public", "main") else name


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'
