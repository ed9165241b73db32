"""Three nodes that distribute every query that they can, with the tables in a shared bucket."""

import re
from contextlib import ExitStack
from pathlib import Path

from servers import Alluvium, free_port


def member_flags():
    return ("--peer", f"127.0.0.1:{free_port()}", "--distributed=on")


class Cluster(Alluvium):
    """The voter, which coordinates, and two learners."""

    def __init__(self, binary: Path):
        super().__init__(binary)
        self.flags, self.learners = member_flags(), ExitStack()

    def __enter__(self):
        super().__enter__()
        try:
            (self.directory / "shared").mkdir()
            place = {"url": (self.directory / "shared").as_uri()}
            self.post("/storage/buckets", {"name": "shared", "place": place})
            for _ in range(2):
                learner = Alluvium(self.binary)
                learner.flags = (*member_flags(), "--learner", "--join", self.flags[1])
                self.learners.enter_context(learner)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        with self.learners:
            super().__exit__()

    def execute(self, text):
        return super().execute(text + " WITH (bucket = 'shared')" * text.startswith("CREATE TABLE"))

    def events(self):
        """Returns the counts of distributed queries since the last start."""
        with self.http.open(self.url + "/metrics") as reply:
            found = re.findall(
                r'distributed_queries_total{event="(\w+)"} (\d+)', reply.read().decode()
            )
        return {event: int(count) for event, count in found}
