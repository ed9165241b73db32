"""Names and texts in SQL."""


def exact(name: str) -> str:
    """Returns the name in the catalog, which omits the default schema."""
    schema, dot, rest = name.partition(".")
    return rest if dot and schema in ("public", "main") else name


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def literal(text: str) -> str:
    """For the places that take no parameter."""
    if not isinstance(text, str):
        raise TypeError(f"expected a str, not {type(text).__name__}")
    return "'" + text.replace("'", "''") + "'"


def no_rows_of(table: str) -> str:
    """Returns the query whose result stands for an empty list, which has no columns of its own."""
    return f"SELECT * FROM {quoted(table)} LIMIT 0"
