"""The generator of steps. It mixes single steps with scenarios, which are rare by chance alone."""

from random import Random

from model import MAIN, Model
from steps import COLUMNS, FORMS, KEYS, KINDS, TABLES, TAGS, TOPICS, USERS, VIEWS, Step

# The factor on the weights of a seed's two topics.
FAVOR = 4
EDIT = "insert|update|delete|upsert|transaction|add_column|drop_column|rename_column|set_default"
EDIT += "|comment|rename|exchange_names|rebuild|drop|create|expire|restore_table|add_generated"
LIMIT = "change_key|convert_column|set_length|set_or_drop_not_null|add_constraint|drop_constraint"
LIMIT += "|set_or_reset_ttl"
WRITE = "insert|update|upsert|load"
MOVE = "rename|exchange_names|rebuild"
APPEND = "append_events|append_events_in_transaction"
STORE = "seal_events|expire_events|alter_events|erase_events|run_ttl|restart"

# A weight, a topic, and steps that mostly use the same table, column, view, user and tag.
# `a|b` is either kind, and `@` marks a step on a branch. A step that does not apply is left out.
SCENARIOS = [
    (2, "branches", f"create_branch @{EDIT} {EDIT} merge_branch"),
    (1, "branches", f"create_branch @{EDIT} @{EDIT} {EDIT} @{EDIT} merge_branch"),
    (0.5, "columns", "create_branch @update|insert|add_column drop_column|insert merge_branch"),
    (0.4, "columns", "create_branch @insert|add_generated add_generated|insert merge_branch"),
    (0.4, "columns", "add_generated rename_column|drop_column restore_table|clone update"),
    (0.5, "users", f"create_user grant create_branch @{MOVE} merge_branch"),
    (0.5, "users", f"create_user grant_or_revoke_schema {MOVE} insert_as_user"),
    (0.5, "users", "create_user grant drop create_user undrop"),
    (0.5, "users", "create_user create_view grant change_role|create_user change_role"),
    (1, "views", f"create_tag {MOVE}|rename_column create_view create_user grant {MOVE}"),
    (0.5, "views", "create_view rename_column create_branch rename_column @update"),
    (1, "views", f"create_materialized_view {WRITE} {EDIT}|{LIMIT} seal expire {WRITE}"),
    (0.4, "erasure", f"create_materialized_view {WRITE} seal create_tag erase {WRITE}"),
    (1.5, "feed", f"follow {MOVE} insert|update resume"),
    (0.5, "feed", "follow drop create|undrop insert resume"),
    (1, "history", f"create_tag update|delete {MOVE}|drop undrop restore_table|clone"),
    (0.4, "erasure", f"create_tag {MOVE}|drop|clone create erase"),
    (0.2, "erasure", f"set_lance read_lance {MOVE} restart erase"),
    (0.4, "files", f"set_lance read_lance {MOVE} read_lance"),
    (0.4, "files", f"read_delta {MOVE} read_delta"),
    (1, "limits", f"create_branch @{LIMIT} {WRITE}|{LIMIT} merge_branch {WRITE}"),
    (1, "limits", f"create_branch @{WRITE} {LIMIT} merge_branch"),
    (0.5, "limits", f"switch_dialect set_length {WRITE} create_branch @set_length merge_branch"),
    (0.7, "limits", f"{WRITE} create_tag delete {LIMIT} clone|restore_table {WRITE}"),
    (0.3, "limits", "add_date_column insert set_or_reset_ttl clone|create_branch run_ttl"),
    (0.5, "keys", "create_branch @change_key|insert change_key|insert merge_branch insert"),
    (0.4, "keys", "update clone|create_branch change_key|convert_column erase"),
    (0.3, "keys", "change_key update|insert change_key erase"),
    (0.7, "views", "convert_column|widen_column create_view convert_column|widen_column"),
    (0.1, "history", f"back_up {EDIT} {MOVE} restore_backup"),
    (1, "streams", f"create_events {APPEND} seal_events {APPEND} {STORE} {APPEND} {STORE}"),
    (0.4, "streams", f"{APPEND} erase_events|run_ttl|alter_events {APPEND}"),
    (0.4, "streams", f"{APPEND} clone_events|create_branch {APPEND} seal_events erase_events"),
    (0.4, "streams", f"create_branch @{APPEND}|rewrite_events {APPEND} merge_branch"),
    (0.5, "streams", f"create_events {APPEND} seal_events {APPEND} switch_stream {APPEND}"),
    (0.3, "streams", f"switch_stream rewrite_events switch_stream switch_stream {APPEND}"),
    (0.1, "streams", f"{APPEND} back_up {APPEND} restore_backup {APPEND}"),
    (1, "consumers", f"create_consumer {EDIT} {APPEND} {EDIT} advance_consumer advance_consumer"),
    (0.5, "consumers", f"create_consumer {WRITE} seal expire advance_consumer expire"),
    (0.4, "consumers", f"create_consumer {LIMIT}|{MOVE} {WRITE} advance_consumer"),
    (0.3, "consumers", f"create_consumer {WRITE} erase|erase_events advance_consumer"),
    (0.2, "consumers", "create_consumer create_branch @drop merge_branch"),
]


class Generator:
    def __init__(self, seed: int, skipped: list[str]):
        self.random, self.skipped, self.number = Random(seed), skipped, 0
        # Any len(TOPICS) consecutive seeds favor every topic.
        self.topics = {TOPICS[seed % len(TOPICS)], self.random.choice(TOPICS)}
        # The rest of the present scenario, and the fields that its steps share.
        self.planned: list[str] = []
        self.shared: dict[str, str] = {}
        self.is_on_branch = False

    def choose(self, options: list[tuple[float, tuple[str, ...], str]]) -> str:
        weights = [it[0] * (FAVOR if self.topics.intersection(it[1]) else 1) for it in options]
        return self.random.choices(options, weights)[0][2]

    def kinds(self, is_comparison: bool) -> list[tuple[float, tuple[str, ...], str]]:
        return [
            (kind.weight, kind.topics, name)
            for name, kind in sorted(KINDS.items())
            if kind.is_comparison == is_comparison and name not in self.skipped
        ]

    def next_comparison(self) -> str:
        return self.choose(self.kinds(is_comparison=True))

    def next_kinds(self, model: Model) -> list[str]:
        """Returns the kinds to try for the next step, in order."""
        if not self.planned:
            self.shared = {}
            if len(model.live(MAIN)) < 2:
                return ["create"]
            scenarios = [(weight, (topic,), text) for weight, topic, text in SCENARIOS]
            self.planned = self.choose(self.kinds(is_comparison=False) + scenarios).split()
            if len(self.planned) > 1:
                names = {"table": sorted(model.live(MAIN)), "column": COLUMNS[:2], "tag": TAGS}
                names |= {"view": VIEWS, "user": USERS}
                self.shared = {field: self.random.choice(it) for field, it in names.items()}
        text = self.planned.pop(0)
        self.is_on_branch = text.startswith("@")
        kinds = [it for it in text.removeprefix("@").split("|") if it not in self.skipped]
        return self.random.sample(kinds, len(kinds))

    def step(self, kind: str, model: Model, recent: list[tuple[str, str]]) -> Step:
        """Many steps use a table of `recent`, which is given by its branch and name."""
        random, choice = self.random, self.random.choice
        branch = choice([MAIN, *model.branches])
        table = choice([*model.live(branch)] * 3 + TABLES)
        if recent and random.random() < (0.9 if self.shared else 0.5):
            branch, table = choice(recent)
        self.number += 1
        fields = {
            "branch": branch,
            "table": table,
            "other": choice(TABLES),
            "column": choice(COLUMNS),
            "keys": random.choices(KEYS, k=random.randint(1, 3)),
            "view": choice(VIEWS),
            "user": choice(USERS),
            "tag": choice(TAGS),
            "at": choice(list(model.points)[-choice([4, 12, 100]) :]),
            "form": choice(FORMS),
            "flag": random.random() < 0.5,
            "pick": random.randrange(10**6),
        }
        if self.shared:
            fields |= self.shared | {"branch": list(model.branches)[-self.is_on_branch]}
            if random.random() < 0.25:
                fields["table"] = table
        return Step(self.number, kind, **fields)
