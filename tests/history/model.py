"""The model: what the lake must hold, as plain values.

Tables, columns, views and users have IDs that are never reused, and refer to each other by them.
"""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from datetime import date

MAIN = "main"
# The name of the materialized view. The catalog lists it as a table.
MATERIALIZED = "m"
# The ID of a table's first column. Steps select rows by it, and it is usually the key.
FIRST = 0
# What a generated number adds to its source. No step writes one so large.
OFFSET = 1_000_000
# The IDs of the columns of an event table. Its first column names the stream.
VERSION, BODY, DAY, POSITION = -1, -2, -3, -4

# Values by column ID, without NULLs. A date is its ISO text. A row is never changed in place.
Row = dict[int, int | str]


@dataclass(frozen=True)
class Column:
    id: int
    name: str
    type: str
    default: int | str | None = None
    comment: str | None = None
    # For a generated column, the ID of the column that it is computed from.
    source: int | None = None
    length: int | None = None
    is_required: bool = False

    @property
    def is_generated(self) -> bool:
        return self.source is not None

    def generate(self, row: Row) -> int | str | None:
        value = row.get(self.source)
        if value is None:
            return None
        return value.upper() if isinstance(value, str) else value + OFFSET


@dataclass(frozen=True)
class Constraint:
    # The end of its name. A clone gives it another prefix.
    name: str
    column: int
    # Otherwise it is a `CHECK`, which refuses the numbers that `UPDATE` steps write.
    is_unique: bool

    def holds(self, rows: Iterable[Row]) -> bool:
        found = [row[self.column] for row in rows if self.column in row]
        if self.is_unique:
            return len(set(found)) == len(found)
        return all(it % 100 != 99 for it in found)


def is_converted(old: Column, new: Column) -> bool:
    """Returns whether the new type is neither the old one nor a wider one."""
    return old.type != new.type and (old.type, new.type) != ("INT", "BIGINT")


def plain(values: Iterable) -> tuple:
    return tuple(it.isoformat() if isinstance(it, date) else it for it in values)


def bag(rows: Iterable[Row], columns: Iterable[Column]) -> Counter:
    return Counter(tuple(row.get(column.id) for column in columns) for row in rows)


def project(row: Row, columns: Iterable[Column]) -> Row:
    return {it.id: row[it.id] for it in columns if row.get(it.id) is not None}


@dataclass(frozen=True)
class State:
    """A table at one time."""

    name: str
    columns: tuple[Column, ...]
    rows: tuple[Row, ...] = ()
    comment: str | None = None
    is_dropped: bool = False
    # The ID of the key's column.
    key: int | None = None
    is_enforced: bool = False
    constraints: frozenset[Constraint] = frozenset()
    # The ID of the column that has a TTL.
    ttl: int | None = None

    @property
    def first(self) -> Column:
        return self.columns[0]

    @property
    def has_key(self) -> bool:
        return self.key is not None

    @property
    def key_names(self) -> list[str]:
        return [self.by_id(self.key).name] if self.has_key else []

    @property
    def select_list(self) -> tuple[str, tuple[Column, ...]]:
        """The SQL that selects all columns, and their order in its result."""
        return "*", self.columns

    @property
    def limits(self) -> tuple:
        """The parts of the definition that decide which rows it can have."""
        columns = {(it.id, it.length, it.is_required) for it in self.columns}
        columns = {it for it in columns if any(it[1:])}
        return self.key, self.is_enforced, self.constraints, self.ttl, columns

    @property
    def is_valid(self) -> bool:
        """Whether the rows satisfy the definition."""
        key = self.by_id(self.key)
        if self.has_key and (key is None or key.is_generated or not key.is_required):
            return False
        if self.is_enforced and not Constraint("", self.key, True).holds(self.rows):
            return False
        for column in self.columns:
            values = [row.get(column.id) for row in self.rows]
            if column.is_required and None in values:
                return False
            if column.length and any(len(it or "") > column.length for it in values):
                return False
        return all(it.holds(self.rows) for it in self.constraints)

    def can_read(self, earlier: "State") -> bool:
        """Returns whether all rows that the earlier columns and key admit also fit these."""
        for column in self.columns:
            old = earlier.by_id(column.id)
            if column.is_required and not (old and old.is_required):
                return False
            if old and is_converted(old, column):
                return False
        return self.key == earlier.key

    def is_checked(self, column: Column) -> bool:
        return any(it.column == column.id and not it.is_unique for it in self.constraints)

    def by_id(self, column_id: int | None) -> Column | None:
        return next((it for it in self.columns if it.id == column_id), None)

    @property
    def is_annotated(self) -> bool:
        has_any = any(it.default or it.comment or it.is_generated for it in self.columns)
        return bool(self.comment or has_any)

    @property
    def generated(self) -> list[Column]:
        return [it for it in self.columns if it.is_generated]

    def expression(self, column: Column) -> str:
        """Returns the SQL of `Column.generate`."""
        name = next(it.name for it in self.columns if it.id == column.source)
        return f"upper({name})" if column.type == "TEXT" else f"{name} + {OFFSET}"

    def definition(self, column: Column) -> str:
        """Returns the SQL that defines a generated column."""
        return f"{column.name} {column.type} GENERATED ALWAYS AS ({self.expression(column)}) STORED"

    def column(self, name: str) -> Column | None:
        return next((it for it in self.columns if it.name == name), None)

    def with_rows(self, rows: Iterable[Row]) -> "State":
        rows = (row | {it.id: it.generate(row) for it in self.generated} for row in rows)
        return replace(self, rows=tuple(project(row, self.columns) for row in rows))

    def with_columns(self, columns: Iterable[Column]) -> "State":
        """A dropped column takes its constraints and its TTL along."""
        state = replace(self, columns=tuple(columns))
        constraints = frozenset(it for it in self.constraints if state.by_id(it.column))
        ttl = self.ttl if state.by_id(self.ttl) else None
        return replace(state, constraints=constraints, ttl=ttl).with_rows(self.rows)

    def with_column(self, column: Column) -> "State":
        return self.with_columns(column if it.id == column.id else it for it in self.columns)

    def with_key(self, column: Column | None, is_enforced: bool = False) -> "State":
        """The column of a key stays `NOT NULL` when the key is dropped."""
        state = self.with_column(replace(column, is_required=True)) if column else self
        return replace(state, key=column and column.id, is_enforced=bool(column) and is_enforced)

    def without(self, values: Iterable, column_id: int = FIRST) -> "State":
        return replace(self, rows=tuple(it for it in self.rows if it.get(column_id) not in values))


@dataclass(frozen=True)
class EventState(State):
    """An event table at one time: a stream table, or an ordinary one with the same key.

    Its rows are in commit order, and each has a body of its own.
    """

    is_stream: bool = False
    is_start_free: bool = False
    # The last version of each stream. It is never changed in place.
    heads: dict[int, int] = field(default_factory=dict)
    last_position: int = 0

    @property
    def key_names(self) -> list[str]:
        return [self.first.name, self.by_id(VERSION).name]

    @property
    def select_list(self) -> tuple[str, tuple[Column, ...]]:
        columns = tuple(sorted(self.columns, key=lambda it: it.id == POSITION))
        return "*, _position" if self.by_id(POSITION) else "*", columns

    def appended(self, rows: Iterable[Row]) -> "EventState | None":
        """Returns None if a version is wrong. An event without one gets the next."""
        if not self.is_stream:
            state = self.with_rows([*self.rows, *rows])
            keys = {(it[FIRST], it[VERSION]) for it in state.rows if VERSION in it}
            return state if len(keys) == len(state.rows) else None
        heads, events = dict(self.heads), []
        for position, row in enumerate(rows, self.last_position + 1):
            following = heads.get(row[FIRST], 0) + 1
            version = following if row.get(VERSION) is None else row[VERSION]
            if version != following and (row[FIRST] in heads or not self.is_start_free):
                return None
            heads[row[FIRST]] = version
            events.append(row | {VERSION: version, POSITION: position})
        state = replace(self, heads=heads, last_position=self.last_position + len(events))
        return state.with_rows([*self.rows, *events])

    def as_ordinary(self) -> "EventState":
        return replace(self, is_stream=False, is_start_free=False, heads={}, last_position=0)


@dataclass(eq=False)
class Table:
    id: int
    branch: str
    now: State
    # The ID of the ancestor that it has in common with its clones.
    family: int
    # For a table that its branch started with, the table of main.
    origin: "Table | None" = None
    # The number of statements that have written to it, with or without an effect.
    writes: int = 0
    writes_of_origin: int = 0
    # Each state, with the index of the point at which it began.
    history: list[tuple[int, State]] = field(default_factory=list)
    floor: int = 0
    # The number of the step that last dropped it.
    dropped_in: int = 0
    is_purged: bool = False
    has_lance: bool = False
    # The columns that have an index, by id.
    indexed: tuple[int, ...] = ()
    has_retention: bool = False

    @property
    def name(self) -> str:
        return self.now.name

    @property
    def created(self) -> int:
        return self.history[0][0]

    @property
    def is_live(self) -> bool:
        return not self.now.is_dropped

    @property
    def is_clone(self) -> bool:
        return self.family != self.id

    def at(self, index: int) -> State | None:
        return next((state for since, state in reversed(self.history) if since <= index), None)

    def states(self, since: int = 0) -> list[State]:
        """Returns the state at an index, and all later ones."""
        later = [state for index, state in self.history if since < index]
        return [it for it in (self.at(since), *later) if it]

    def write(self, state: State) -> None:
        self.now, self.writes = state, self.writes + 1

    def change(self, **fields) -> None:
        self.write(replace(self.now, **fields))


@dataclass(eq=False)
class User:
    name: str
    password: str
    # The global role.
    role: str | None
    # Roles by the ID of a table or view.
    grants: dict[int, str] = field(default_factory=dict)
    # Roles by `SCHEMA.*`.
    schema_grants: dict[str, str] = field(default_factory=dict)

    def roles_on(self, target: "Table | View") -> set[str | None]:
        is_live = isinstance(target, View) or (target.is_live and target.branch == MAIN)
        schema = is_live and (target.name.rpartition(".")[0] or "public")
        return {self.grants.get(target.id), self.schema_grants.get(f"{schema}.*")} - {None}

    def can_read(self, target: "Table | View", branch: str) -> bool:
        return self.role is not None or (branch == MAIN and bool(self.roles_on(target)))

    def can_write(self, table: Table) -> bool:
        return "writer" in (self.role, *self.roles_on(table))


@dataclass(eq=False)
class View:
    id: int
    name: str
    # "simple", "query" or "changes".
    kind: str
    table: Table
    columns: tuple[Column, ...]
    # None for the administrator.
    owner: User | None
    # The index after which a view over `changes` begins.
    after: int

    def allows_widening(self, column: Column) -> bool:
        """A simple view computes only with the first column, in its filter."""
        return self.kind == "simple" and column.id != FIRST


@dataclass(eq=False)
class Consumer:
    """A client of the change feed, which builds a copy of a table."""

    branch: str
    # The name that it requests, which stays when the table is renamed.
    name: str
    # None until its first change, if that must be `create`.
    table: Table | None
    cursor: str
    # It has all changes up to this index or, if `is_within_write`, some of those at it.
    index: int
    rows: list[Row]
    is_within_write: bool = False
    # A filter that keeps every row, whatever the table's columns become.
    where: str | None = None


@dataclass(eq=False)
class NamedConsumer:
    """One of `CREATE CONSUMER`, whose position the server keeps."""

    name: str
    tables: list[Table]
    # None for the administrator, and once its creator is dropped.
    owner: User | None
    # Its position.
    index: int
    needs_snapshot: bool
    # By table ID, the rows that the changes up to its position have built.
    copies: dict[int, list[Row]]


@dataclass
class Branch:
    schemas_at_start: frozenset[str] = frozenset()
    # Each schema that it has or had, and whether that exists. For any other name, main decides.
    schemas: dict[str, bool] = field(default_factory=dict)
    # The schemas that it has created since its start, and those that main has.
    created: set[str] = field(default_factory=set)
    created_on_main: set[str] = field(default_factory=set)


@dataclass(frozen=True)
class Point:
    """The end of a step. The model knows the state only there, not within a step."""

    index: int
    time: str


@dataclass(frozen=True)
class Erasure:
    id: int
    # The ID of the key's column, and its values.
    column: int
    keys: frozenset
    tables: frozenset[int]


class Model:
    def __init__(self):
        self.last_id = FIRST
        self.dialect = "alluvium"
        # Also those that were dropped or purged.
        self.tables: list[Table] = []
        # Those with an `EventState`. They have their own steps, and no name is used twice.
        self.event_tables: list[Table] = []
        self.branches = {MAIN: Branch()}
        self.views: dict[str, View] = {}
        self.users: dict[str, User] = {}
        self.consumers: dict[int, Consumer] = {}
        self.named_consumers: dict[str, NamedConsumer] = {}
        self.tags: dict[str, int] = {}
        self.erasures: list[Erasure] = []
        # The values that the sequence has handed out.
        self.drawn: set[int] = set()
        # By step number.
        self.points: dict[int, Point] = {}

    @property
    def index(self) -> int:
        return next(reversed(self.points.values())).index

    def new_id(self) -> int:
        self.last_id += 1
        return self.last_id

    def live(self, branch: str) -> dict[str, Table]:
        return {it.name: it for it in self.tables if it.branch == branch and it.is_live}

    def live_events(self, branch: str) -> dict[str, Table]:
        return {it.name: it for it in self.event_tables if it.branch == branch and it.is_live}

    def listed(self, branch: str) -> dict[str, Table]:
        return self.live(branch) | self.live_events(branch)

    def followers(self, table: Table) -> list[NamedConsumer]:
        return [it for it in self.named_consumers.values() if table in it.tables]

    def stored(self) -> list[Table]:
        return [it for it in self.tables if not it.is_purged]

    def dropped(self, name: str) -> list[Table]:
        """Returns the tables of a name that can be undropped, in the order of their drops."""
        found = (it for it in self.stored() if it.name == name and not it.is_live)
        return sorted(found, key=lambda it: it.dropped_in)

    def named_at(self, branch: str, name: str, index: int) -> Table | None:
        for table in self.tables:
            then = table.at(index) if table.branch == branch else None
            if then and then.name == name and not then.is_dropped:
                return table
        return None

    def counterpart(self, table: Table, branch: str) -> Table | None:
        """Returns the live table that stands for a table of main on a branch."""
        return next((it for it in self.live(branch).values() if table in (it, it.origin)), None)

    def is_on_a_branch(self, table: Table) -> bool:
        """Returns whether it is a table of a branch, or views read one there in its place."""
        for branch in self.branches.keys() - {MAIN}:
            own = self.live(branch).get(table.name)
            if self.counterpart(table, branch) or (own and not (own.origin and own.origin.is_live)):
                return True
        return table.branch != MAIN

    def views_of(self, table: Table) -> list[View]:
        return [it for it in self.views.values() if it.table in (table, table.origin)]

    def breaks_view(self, table: Table, before: State, after: State, is_merge=False) -> bool:
        """Returns whether a change takes a column from a view, or gives it another type."""
        old, new = ({it.id: it for it in state.columns} for state in (before, after))
        for view in self.views_of(table):
            # A branch can lack a column of a later view. Its query must not read another instead.
            lacking = {it.id for it in view.columns} - old.keys()
            names = (it.name for it in view.table.now.columns if it.id in lacking)
            is_taken = any(after.column(name) and not before.column(name) for name in names)
            if is_taken and view.kind != "simple":
                return True
            for used in (old[it.id] for it in view.columns if it.id in old):
                kept = new.get(used.id)
                follows = not (self.is_on_a_branch(table) or view.kind == "changes" or is_merge)
                if not kept or (kept.name != used.name and not follows):
                    return True
                if kept.type != used.type and not view.allows_widening(used):
                    return True
                # These changes rewrite the column.
                is_shorter = kept.length and not (used.length and used.length <= kept.length)
                # Only a simple view refuses a rewrite that keeps the stored type.
                is_shorter = is_shorter and view.kind == "simple"
                is_checked = kept.type != used.type and before.is_checked(used)
                if is_converted(used, kept) or ((is_shorter or is_checked) and not is_merge):
                    return True
        return False

    def lacks_view_column(self, table: Table, state: State) -> bool:
        """Returns whether a branch lacks a name that a later view reads, and so may refuse DDL."""
        used = ((view, it.id) for view in self.views_of(table) for it in view.columns)
        names = (view.table.now.by_id(it).name for view, it in used if view.table is not table)
        return not all(map(state.column, names))

    def stands_in(self, branch: str, name: str) -> bool:
        """Returns whether views read a branch's table of this name for one that it lacks."""
        absent = (it.table for it in self.views.values() if not self.counterpart(it.table, branch))
        return name in self.live(branch) and any(table.name == name for table in absent)

    def schemas(self, branch: str) -> set[str]:
        known = self.branches[MAIN].schemas | self.branches[branch].schemas
        return {name for name, exists in known.items() if exists}

    def note_new_schema(self, branch: str, name: str) -> None:
        self.branches[branch].created.add(name)
        for other in self.branches.values() if branch == MAIN else []:
            other.created_on_main.add(name)

    def create(self, branch: str, state: State) -> Table:
        table_id = self.new_id()
        tables = self.event_tables if isinstance(state, EventState) else self.tables
        tables.append(Table(table_id, branch, state, family=table_id))
        return tables[-1]

    def clone(self, source: Table, branch: str, state: State) -> Table:
        clone = self.create(branch, state)
        clone.family, clone.has_retention = source.family, source.has_retention
        return clone

    def drop(self, table: Table, step_number: int, purges: bool = False) -> None:
        table.change(is_dropped=True)
        table.dropped_in, table.is_purged = step_number, purges or table.branch != MAIN

    def record(self, step_number: int, point: Point) -> None:
        self.points[step_number] = point
        for table in self.tables + self.event_tables:
            if not table.history or table.history[-1][1] != table.now:
                table.history.append((point.index, table.now))
