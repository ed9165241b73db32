"""dlt with its defaults: append, merge and replace, nested rows, a new column, and its state."""

from urllib.parse import urlsplit

import dlt
from common import drop_schemas, expect


def with_password(url):
    """dlt requires a password, even if the server does not ask for one."""
    return url if urlsplit(url).password else url.replace("@", ":unused@", 1)


def check(urls, directory):
    drop_schemas(next(urls), "tools_dlt", "tools_dlt_staging")

    def load(run, events, users, rates):
        @dlt.resource(name="events", write_disposition="append")
        def new_events(cursor=dlt.sources.incremental("id")):  # noqa: B008
            yield events

        # Each run starts without local files, so it reads the state from the destination.
        pipeline = dlt.pipeline(
            "shop",
            pipelines_dir=str(directory / run),
            destination=dlt.destinations.postgres(with_password(next(urls))),
            dataset_name="tools_dlt",
        )
        merged = dlt.resource(users, name="users", write_disposition="merge", primary_key="id")
        replaced = dlt.resource(rates, name="rates", write_disposition="replace")
        pipeline.run([new_events, merged, replaced]).raise_on_failed_jobs()

    events = [
        {"id": 1, "kind": "it's", "at": "2024-01-05T10:00:00Z"},
        {"id": 2, "kind": None, "at": "2024-02-11T11:30:00Z"},
    ]
    users = [{"id": 1, "name": "Ada", "tags": ["a", "b"]}, {"id": 2, "name": "Bo", "tags": ["c"]}]
    load("first", events, users, [{"code": "EUR", "rate": 1.5}, {"code": "SEK", "rate": 0.25}])
    events.append({"id": 3, "kind": "", "at": "2024-03-20T09:15:00Z"})
    users = [{"id": 1, "name": "Ada L", "tags": ["d"], "address": {"city": "Lyon"}}, {"id": 3}]
    load("second", events, users, [{"code": "EUR", "rate": 2.0}])

    expected = {
        "id, kind FROM tools_dlt.events": [(1, "it's"), (2, None), (3, "")],
        "id FROM tools_dlt.events WHERE at > '2024-03-01 00:00+00'": [(3,)],
        "id, name, address__city FROM tools_dlt.users": [
            (1, "Ada L", "Lyon"),
            (2, "Bo", None),
            (3, None, None),
        ],
        """u.id, t.value FROM tools_dlt.users__tags t
            LEFT JOIN tools_dlt.users u ON u._dlt_id = t._dlt_parent_id""": [(1, "d"), (2, "c")],
        "code, rate FROM tools_dlt.rates": [("EUR", 2.0)],
        "status FROM tools_dlt._dlt_loads": [(0,), (0,)],
    }
    for query, result in expected.items():
        expect(next(urls), f"SELECT {query}", result)
