"""A trial: one lake and one model, to which the same steps are applied."""

import pickle
import time
from collections import Counter
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

from lake import Lake, Mismatch, Refused
from model import MAIN, Model, Point, Table, User
from resolution import Past
from steps import Step, need


class Trial:
    def __init__(self, lake: Lake, directory: Path, counts: Counter):
        self.lake, self.directory, self.counts = lake, directory, counts
        self.model = Model()
        # The open streams of the model's consumers.
        self.streams = {}
        # The present backup location, and the pickled model at each step that it can restore.
        self.backups: Path | None = None
        self.restorable: dict[int, bytes] = {}
        # Whether all tables must be compared after this step, not only the changed ones.
        self.affects_all = False

    def expect(self, allowed: bool | None, request: Callable):
        """Sends a request that must succeed (True), must fail (False) or may do either (None).

        Returns its result, or True if it has none; False if it was refused.
        """
        try:
            result = request()
        except Refused as refusal:
            self.lake.log(f"-- refused: {refusal}")
            if allowed:
                raise Mismatch("wrongly refused", refusal) from None
            self.counts["outcomes", "refused"] += 1
            return False
        if allowed is False:
            raise Mismatch("wrongly accepted", result or "the last request")
        return result or True

    def execute(
        self, branch: str, text: str, allowed: bool | None = True, user: User | None = None
    ) -> bool:
        return self.expect(allowed, lambda: self.lake.execute(branch, text, user))

    def transact(self, branch: str, statements: list[str], end: str = "COMMIT") -> None:
        """Only a retention can make a transaction conflict here, and a client then retries."""
        tries = 5 if any(it.has_retention for it in self.model.stored()) else 1
        for left in reversed(range(tries)):
            try:
                self.lake.in_session(branch, ["BEGIN", *statements, end])
                return
            except Refused as refusal:
                if refusal.code != "40001" or not left:
                    raise

    def tables(self, step: Step) -> dict[str, Table]:
        need(step.branch in self.model.branches)
        return self.model.live(step.branch)

    def table(self, step: Step) -> Table:
        # The model has no rules for the columns of a table that stands in for another.
        need(not self.model.stands_in(step.branch, step.table))
        return need(self.tables(step).get(step.table))

    def user(self, step: Step) -> User | None:
        """Returns who sends a request: the step's user if it exists, or the administrator."""
        return None if step.one_in(3, "administrator") else self.model.users.get(step.user)

    def point(self, step: Step) -> Point:
        return need(self.model.points.get(step.at))

    def past(self, step: Step) -> Past:
        if step.form == "tag":
            return Past("tag", need(self.model.tags.get(step.tag)), f"TAG {step.tag}")
        point = self.point(step)
        text = f"TIMESTAMP '{point.time}'" if step.form == "timestamp" else str(point.index)
        return Past(step.form, point.index, text)

    def record(self, step_number: int) -> list[dict]:
        """Ends a step with a point, and returns the tables that main lists there."""
        listing = self.lake.get("/catalog/datasets", MAIN)
        now = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        # The next change must have a later millisecond.
        time.sleep(0.001)
        self.model.record(step_number, Point(listing["index"], now))
        self.lake.log(f"-- index {listing['index']}")
        if self.backups:
            self.restorable[step_number] = pickle.dumps(self.model)
        return listing["datasets"]
