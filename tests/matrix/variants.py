"""The check that each kind of definition change in `crates/types` has a row in the matrix."""

import re
from pathlib import Path

from changes import CHANGES

TYPES = Path(__file__).parents[2] / "crates" / "types" / "src"
ENUMS = ["SchemaChange", "ColumnChange", "Property", "ConstraintKind", "Definition"]
ENUMS += ["StreamChange", "ConsumerChange", "ConsumerAction"]

CONDITION = "a condition of a transaction, which changes nothing"
OF_A_VIEW = "defines or drops a view; the features `view` and `restricted_user` do that"
OF_A_CONSUMER = "changes no table; the feature `consumer` does that"

# The variants that need no row, each with the reason.
EXEMPT = {
    "ColumnChange::MaybeComputed": "only a merge across the upgrade from format 14 writes it",
    "Definition::ExpectTable": CONDITION,
    "Definition::ExpectView": CONDITION,
    "Definition::ExpectSchema": CONDITION,
    "Definition::PutView": OF_A_VIEW,
    "Definition::PutQueryView": OF_A_VIEW,
    "Definition::DropView": OF_A_VIEW,
    "Definition::DropViewIfExists": OF_A_VIEW,
    "Definition::CommentSchema": "no read of a table depends on the comment of its schema",
    "Definition::EnforceKeysByDefault": "changes no existing table",
    "Definition::SetDialect": "changes the whole cluster; the history model switches it",
    "StreamChange::FreeStart": "affects only later streams; the history model switches it",
    "StreamChange::Append": "a write, which every cell makes while its table is a stream table",
    "StreamChange::Expire": "a write of the TTL job, which the history model runs",
    "ConsumerChange::Create": OF_A_CONSUMER,
    "ConsumerChange::Alter": OF_A_CONSUMER,
    "ConsumerAction::Advance": OF_A_CONSUMER,
    "ConsumerAction::SetHold": OF_A_CONSUMER,
    "ConsumerAction::Drop": OF_A_CONSUMER,
}


def declared() -> set[str]:
    source, found = "\n".join(it.read_text() for it in sorted(TYPES.rglob("*.rs"))), set()
    for enum in ENUMS:
        (body,) = re.findall(rf"^pub enum {enum} {{$(.*?)^}}", source, re.MULTILINE | re.DOTALL)
        found |= {f"{enum}::{it}" for it in re.findall(r"^    ([A-Z]\w*)", body, re.MULTILINE)}
    return found


def problems() -> list[str]:
    covered = {variant for it in CHANGES.values() for variant in it.covers.split()}
    variants, listed = declared(), covered | EXEMPT.keys()
    advice = "add a row to tests/matrix/changes.py, or a reason to tests/matrix/variants.py"
    return [
        *(f"{it} is not in the matrix: {advice}" for it in sorted(variants - listed)),
        *(f"{it} is in the matrix, but not in crates/types" for it in sorted(listed - variants)),
        *(f"{it} has a row, so it needs no reason" for it in sorted(covered & EXEMPT.keys())),
    ]
