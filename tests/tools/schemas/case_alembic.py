"""Alembic: two upgrades, after which autogenerate finds no change, and a downgrade."""

import os
import shutil
import subprocess
from pathlib import Path

from common import execute, expect, expect_error, program, run, sqlalchemy_url
from psycopg import errors

TABLES = ["tools_migration_members", "tools_migration_teams", "tools_migration_version"]
ROWS = """INSERT INTO tools_migration_teams (name) VALUES ('red');
    INSERT INTO tools_migration_members (team_id, email, age, badge)
    SELECT id, 'ada@example.com', 36, '007' FROM tools_migration_teams"""


def check(urls, directory):
    execute(next(urls), *(f"DROP TABLE IF EXISTS {table}" for table in TABLES))
    shutil.copytree(Path(__file__).with_name("migrations"), directory / "migrations")
    (directory / "alembic.ini").write_text("[alembic]\nscript_location = migrations\n")

    def options():
        return {"cwd": directory, "env": os.environ | {"DATABASE_URL": sqlalchemy_url(next(urls))}}

    def alembic(*words):
        return run(program("alembic"), *words, **options())

    alembic("upgrade", "create")
    execute(next(urls), ROWS)
    alembic("upgrade", "head")
    # `check` runs autogenerate, and fails if that finds a change.
    assert "No new upgrade operations" in alembic("check").stdout
    members = "SELECT email, age, badge, role FROM tools_migration_members"
    expect(next(urls), members, [("ada@example.com", 36, 7, "member")])
    update = "UPDATE tools_migration_members SET"
    expect_error(next(urls), f"{update} email = NULL", errors.NotNullViolation)
    expect_error(next(urls), f"{update} age = -1", errors.CheckViolation)
    execute(next(urls), f"{update} age = NULL")

    # Autogenerate does see a difference when there is one.
    execute(next(urls), "ALTER TABLE tools_migration_teams DROP CONSTRAINT tools_team_name")
    words = [program("alembic"), "check"]
    ended = subprocess.run(words, capture_output=True, text=True, check=False, **options())
    assert ended.returncode != 0 and "add_constraint" in ended.stdout, ended

    execute(next(urls), f"{update} age = 37")
    alembic("downgrade", "base")
    left = "SELECT tablename FROM pg_tables WHERE tablename LIKE 'tools_migration%'"
    expect(next(urls), left, [("tools_migration_version",)])
