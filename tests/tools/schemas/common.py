"""What the cases share: running programs and statements, and a PostgreSQL 18 server."""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from urllib.parse import quote

import psycopg
from servers import PASSWORD, Postgres


def run(*words, **options):
    ended = subprocess.run(words, capture_output=True, text=True, check=False, **options)
    assert ended.returncode == 0, ended.stdout[-4000:] + ended.stderr[-4000:]
    return ended


def program(name):
    """Returns a program of this Python environment."""
    return Path(sys.executable).with_name(name)


def execute(url, *statements):
    with psycopg.connect(url, autocommit=True) as connection:
        for statement in statements:
            connection.execute(statement)


def rows(url, query):
    with psycopg.connect(url, autocommit=True) as connection:
        return sorted(connection.execute(query).fetchall(), key=repr)


def expect(url, query, expected):
    """Checks the rows of a query, in any order."""
    found = rows(url, query)
    assert found == sorted(expected, key=repr), f"{query}\nfound {found}\nexpected {expected}"


def expect_error(url, statement, error):
    try:
        execute(url, statement)
    except error:
        return
    raise AssertionError(f"no {error.__name__}: {statement}")


def drop_schemas(url, *names):
    execute(url, *(f"DROP SCHEMA IF EXISTS {name} CASCADE" for name in names))


def sqlalchemy_url(url):
    return url.replace("postgresql:", "postgresql+psycopg:", 1)


def copy_installation(source, target):
    """Copies PostgreSQL to a path that is no longer, and which every user can read."""
    target.chmod(0o755)
    for part in ("bin", "lib", "share"):
        shutil.copytree(source / part, target / part, symlinks=True)
    # conda-forge's binaries contain the path of their installation. Slashes keep its length.
    old, new = bytes(source), bytes(target)
    assert len(new) <= len(old), (source, target)
    for binary in (target / "bin/initdb", target / "bin/postgres"):
        binary.write_bytes(binary.read_bytes().replace(old, new.rjust(len(old), b"/")))


class Postgres18(Postgres):
    package, variable = "postgresql", "ALLUVIUM_TEST_POSTGRES"

    def __init__(self):
        super().__init__(["TimeZone=UTC", "DateStyle=ISO", "extra_float_digits=1"])
        self.url = self.url.replace("@", f":{quote(PASSWORD, safe='')}@")
        self.copy = None

    def find_programs(self):
        # xtask's cache directory has both `venv/schemas` and `postgresql`.
        installed = Path(sys.prefix).parent.parent / self.package / "bin/postgres"
        programs = Path(os.environ.get(self.variable, installed)).resolve().parent
        version = run(programs / "postgres", "--version").stdout
        assert "(PostgreSQL) 18" in version, version
        if os.geteuid() != 0 or all(it.stat().st_mode & 0o001 for it in programs.parents):
            return programs
        # The server runs as `nobody`, who cannot enter root's home directory.
        self.copy = tempfile.TemporaryDirectory(prefix="pg", dir="/tmp")
        copy_installation(programs.parent, Path(self.copy.name))
        return Path(self.copy.name) / "bin"

    def __exit__(self, *_):
        super().__exit__()
        if self.copy is not None:
            self.copy.cleanup()
