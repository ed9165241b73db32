"""The persistence module, under the test cases that come with the library `eventsourcing`.

`-k quick` selects the one for the short test run.
"""

import os
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import pytest
from alluvium import eventsourcing as module
from conftest import command
from eventsourcing.application import Application
from eventsourcing.domain import Aggregate
from eventsourcing.persistence import InfrastructureFactoryError, IntegrityError, StoredEvent
from eventsourcing.tests import application, persistence, projection
from eventsourcing.utils import Environment


@pytest.fixture(autouse=True)
def environment(lake, monkeypatch):
    """Points applications at the lake, and drops their tables afterwards."""
    monkeypatch.setenv("PERSISTENCE_MODULE", "alluvium.eventsourcing")
    monkeypatch.setenv("ALLUVIUM_CONNECT", lake.url)
    monkeypatch.setenv("ALLUVIUM_TOKEN", lake.token)
    yield
    for table in lake.tables():
        lake.sql(f"DROP TABLE {table}")


def factory(**settings):
    return module.Factory(Environment("Test", {**os.environ, **settings}))


class TestAggregateRecorder(persistence.AggregateRecorderTestCase):
    def create_recorder(self):
        return factory().aggregate_recorder()


class TestSnapshotRecorder(persistence.AggregateRecorderTestCase):
    def create_recorder(self):
        return factory().aggregate_recorder("snapshots")


class TestTextIds(persistence.AggregateRecorderTestCase):
    def new_originator_id(self):
        return f"it's {uuid4()}"

    def create_recorder(self):
        return factory(ORIGINATOR_ID_TYPE="text").aggregate_recorder()


class TestApplicationRecorder(persistence.ApplicationRecorderTestCase):
    def create_recorder(self):
        return factory().application_recorder()

    def test_insert_subscribe(self):
        self.optional_test_insert_subscribe()


class TestTrackingRecorder(persistence.TrackingRecorderTestCase):
    def create_recorder(self):
        return factory().tracking_recorder()


class TestProcessRecorder(persistence.ProcessRecorderTestCase):
    def create_recorder(self):
        return factory().process_recorder()


class TestNonInterleavingIds(persistence.NonInterleavingNotificationIDsBaseCase):
    def create_recorder(self):
        return factory().application_recorder()


class Counters(module.TrackingRecorder, projection.EventCountersView):
    def create_table_statements(self):
        own = "CREATE TABLE IF NOT EXISTS counted (kind TEXT)"
        return [*super().create_table_statements(), own]

    def count(self, kind):
        return self.lake.sql("SELECT count(*) FROM counted WHERE kind = $1", [kind]).scalar()

    def add(self, kind, tracking):
        with self.transaction(tracking) as tx:
            tx.sql("INSERT INTO counted VALUES ($1)", [kind])

    def get_created_event_counter(self):
        return self.count("created")

    def get_subsequent_event_counter(self):
        return self.count("subsequent")

    def incr_created_event_counter(self, tracking):
        self.add("created", tracking)

    def incr_subsequent_event_counter(self, tracking):
        self.add("subsequent", tracking)


class TestFactory(persistence.InfrastructureFactoryTestCase):
    def setUp(self):
        self.env = Environment("Test", os.environ)
        super().setUp()

    def expected_factory_class(self):
        return module.Factory

    def expected_aggregate_recorder_class(self):
        return module.AggregateRecorder

    def expected_application_recorder_class(self):
        return module.ApplicationRecorder

    def expected_tracking_recorder_class(self):
        return module.TrackingRecorder

    def tracking_recorder_subclass(self):
        return Counters

    def expected_process_recorder_class(self):
        return module.ProcessRecorder


class TestQuickExampleApplication(application.ExampleApplicationTestCase):
    expected_factory_topic = "alluvium.eventsourcing:Factory"


class TestApplication(application.ApplicationTestCase):
    def test_resolve_persistence_topics(self):
        # It sets the older names of this variable, which apply only without it.
        del os.environ["PERSISTENCE_MODULE"]
        super().test_resolve_persistence_topics()


class TestView(projection.EventCountersViewTestCase):
    def construct_event_counters_view(self):
        return factory().tracking_recorder(Counters)


class TestProjection(projection.AggregateEventCountersProjectionTestCase):
    view_class = Counters


class TestEventSourcedProjection(projection.EventSourcedProjectionTestCase):
    pass


@pytest.mark.parametrize("size", [1, 300_000, 2_000_000])
@pytest.mark.parametrize("tracking", [None, persistence.Tracking("upstream", 1)])
def test_the_returned_ids_are_those_of_interleaved_aggregates(size, tracking):
    recorder, ids = factory().process_recorder(), sorted((uuid4() for _ in range(3)), reverse=True)
    events = [StoredEvent(it, version, "topic", bytes(size)) for version in (1, 2) for it in ids]
    returned = recorder.insert_events(events, tracking=tracking)
    found = recorder.select_notifications(None, 10)
    assert [(it.id, it.originator_id, it.originator_version) for it in found] == [
        (number, it.originator_id, it.originator_version)
        for number, it in zip(returned, events, strict=True)
    ]


def test_a_gap_is_refused():
    recorder, aggregate = factory().application_recorder(), uuid4()
    recorder.insert_events([StoredEvent(aggregate, 1, "topic", b"")])
    with pytest.raises(IntegrityError):
        recorder.insert_events([StoredEvent(aggregate, 3, "topic", b"")])


def test_a_subscription_pages_then_follows_and_is_stopped_by_another_thread(monkeypatch):
    monkeypatch.setattr(module, "PAGE_EVENTS", 2)
    recorder = factory().application_recorder()

    def insert():
        recorder.insert_events([StoredEvent(uuid4(), 1, it, b"") for it in ["it's", "other"] * 3])

    insert()
    with ThreadPoolExecutor(1) as pool, recorder.subscribe(topics=["it's"]) as subscription:
        assert [next(subscription).id for _ in range(3)] == [1, 3, 5]
        insert()
        assert [next(subscription).id for _ in range(3)] == [7, 9, 11]
        waiting = pool.submit(list, subscription)
        with pytest.raises(TimeoutError):
            waiting.result(0.2)
    assert waiting.result() == []


def test_the_erasure_of_an_aggregate_takes_its_snapshots(lake):
    erased, kept = Aggregate(), Aggregate()
    with Application() as app:
        app.save(erased, kept)
    with Application({"IS_SNAPSHOTTING_ENABLED": "y"}) as app:
        assert sorted(lake.tables()) == ["application_events", "application_snapshots"]
        assert lake.sql("SELECT count(*) FROM application_snapshots").scalar() == 0
        app.take_snapshot(erased.id)
        app.take_snapshot(kept.id)
        # It finds the lake by the same variables.
        done = command("erase", "application_events", "--key", str(erased.id))
        assert done.returncode == 0, done.stderr
        assert erased.id not in app.repository
        left = lake.sql("SELECT originator_id FROM application_snapshots").to_list()
        assert left == [{"originator_id": str(kept.id)}]


@pytest.mark.parametrize(("table", "fault"), [("events", "stream table"), ("snapshots", "clone")])
def test_a_table_from_a_dump_is_refused(lake, table, fault):
    lake.sql(f"CREATE TABLE application_{table} (originator_id UUID)")
    with pytest.raises(InfrastructureFactoryError, match=f"application_{table}' is not a {fault}"):
        Application({"IS_SNAPSHOTTING_ENABLED": "y"})


def test_a_directory_keeps_the_events(tmp_path, monkeypatch):
    env = {"ALLUVIUM_DATA_DIR": str(tmp_path)}
    with pytest.raises(InfrastructureFactoryError, match="one of"):
        Application(env)
    monkeypatch.delenv("ALLUVIUM_CONNECT")
    monkeypatch.delenv("ALLUVIUM_TOKEN")
    with Application(env) as app:
        app.save(aggregate := Aggregate())
    with Application(env) as app:
        assert app.repository.get(aggregate.id) == aggregate
