"""PostgreSQL, MariaDB and Alluvium on loopback. Each dies with the test, and can be killed."""

import json
import os
import pwd
import shutil
import signal
import subprocess
import tempfile
import time
from pathlib import Path

import psycopg
import pymysql
from ports import free_port

WAIT_SECONDS = 120
# It has the characters that end the parts of a URL.
PASSWORD = "p@ss:w/rd?" + os.urandom(8).hex()


def wait_for(get, expected=True):
    """Polls until `get` returns `expected`."""
    deadline = time.monotonic() + WAIT_SECONDS
    while (found := get()) != expected:
        assert time.monotonic() < deadline, f"{found!r:.2000} is not {expected!r:.2000}"
        time.sleep(0.1)


class Process:
    crash_signal = signal.SIGKILL

    def __init__(self):
        self.directory = Path(tempfile.mkdtemp(prefix="alluvium-import-"))
        self.log = self.directory / "server.log"
        self.port = free_port()
        self.options = {"cwd": self.directory, "env": {"PATH": os.environ["PATH"]}}
        self.process = None

    def __enter__(self):
        try:
            self.create()
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.kill()
        shutil.rmtree(self.directory)

    def create(self):
        pass

    def run(self, *words):
        ended = subprocess.run(words, capture_output=True, check=False, **self.options)
        assert ended.returncode == 0, ended

    def start(self):
        words = ["setpriv", "--pdeathsig", self.crash_signal.name, *self.command()]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(words, stdout=log, stderr=log, **self.options)

        def is_up():
            assert self.process.poll() is None, self.log.read_text()[-4000:]
            return self.is_ready()

        wait_for(is_up)

    def kill(self):
        if self.process is not None:
            self.process.send_signal(self.crash_signal)
            self.process.wait()


class Database(Process):
    """A source with the database `shop`, whose user needs a password."""

    def __init__(self, settings=()):
        super().__init__()
        self.settings = list(settings)
        self.url = f"{self.scheme}://tester@127.0.0.1:{self.port}/shop"
        self.password_file = self.directory / "password"
        self.password_file.write_text(PASSWORD + "\n")
        self.certificate = self.directory / "server.pem"

    def make_certificate(self):
        words = "openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=source"
        words += " -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        self.run(*words.split(), "-keyout", "server.key", "-out", self.certificate)

    def is_ready(self):
        try:
            self.connect().close()
        except self.errors:
            return False
        return True

    def execute(self, *statements):
        """Runs statements on one connection, and returns the rows of the last."""
        with self.connect() as connection, connection.cursor() as cursor:
            for statement in statements:
                cursor.execute(statement)
            return [tuple(row) for row in cursor.fetchall()] if cursor.description else None

    def back_up(self):
        self.kill()
        self.run("cp", "-a", "data", "backup")
        self.start()

    def restore(self):
        self.kill()
        shutil.rmtree(self.directory / "data")
        (self.directory / "backup").rename(self.directory / "data")
        self.start()

    def flags(self, parameters=""):
        return ["--from", self.url + parameters, "--password-file", str(self.password_file)]


class Postgres(Database):
    scheme, schema = "postgresql", "public"
    errors = psycopg.OperationalError
    # The immediate shutdown: every process exits without a checkpoint.
    crash_signal = signal.SIGQUIT

    def find_programs(self):
        found = Path("/usr/lib/postgresql").glob("*/bin/initdb")
        newest = max(found, key=lambda path: float(path.parts[-3])).parent
        return Path(os.environ.get("PG_BIN", newest))

    def create(self):
        self.programs = self.find_programs()
        if os.geteuid() == 0:
            # PostgreSQL refuses to run as root.
            user = pwd.getpwnam("nobody")
            for path in (self.directory, self.password_file):
                os.chown(path, user.pw_uid, user.pw_gid)
            self.options |= {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}
        self.make_certificate()
        words = "-D data -U tester --pwfile=password --auth=scram-sha-256 -N -E UTF8 --locale=C"
        self.run(self.programs / "initdb", *words.split())
        single = [self.programs / "postgres", "--single", "-F", "-D", "data", "postgres"]
        create = b"CREATE DATABASE shop\n"
        subprocess.run(single, input=create, capture_output=True, check=True, **self.options)

    def command(self):
        settings = ["listen_addresses=127.0.0.1", f"port={self.port}", "unix_socket_directories="]
        settings += ["wal_level=logical", "fsync=off", "ssl=on", "ssl_key_file=../server.key"]
        settings += [f"ssl_cert_file={self.certificate}"]
        # An import must not depend on the defaults of a server.
        settings += ["TimeZone=Asia/Kolkata", "DateStyle=German", "extra_float_digits=-3"]
        settings += self.settings
        return [self.programs / "postgres", "-D", "data", *(f"--{it}" for it in settings)]

    def connect(self):
        return psycopg.connect(self.url, password=PASSWORD, autocommit=True, sslmode="disable")


class Mariadb(Database):
    scheme, schema = "mysql", "shop"
    errors = (pymysql.OperationalError, pymysql.InterfaceError)

    def create(self):
        self.make_certificate()
        self.common = ["--no-defaults", f"--datadir={self.directory}/data", "--skip-name-resolve"]
        self.common += ["--innodb-log-file-size=16M", "--innodb-flush-log-at-trx-commit=2"]
        # A server that starts deletes all temporary tables in this directory, also another one's.
        self.common += [f"--tmpdir={self.directory}"]
        self.common += ["--user=root"] if os.geteuid() == 0 else []
        self.run("mariadb-install-db", *self.common, "--skip-test-db")
        (self.directory / "init.sql").write_text(
            "CREATE DATABASE IF NOT EXISTS shop CHARACTER SET utf8mb4;\n"
            f"GRANT ALL ON *.* TO tester@'127.0.0.1' IDENTIFIED BY '{PASSWORD}' "
            "WITH GRANT OPTION;\n"
        )

    def command(self):
        settings = ["bind-address=127.0.0.1", f"port={self.port}", "log-bin=binlog", "server-id=1"]
        settings += [f"socket={self.directory}/socket", f"init-file={self.directory}/init.sql"]
        settings += [f"ssl-cert={self.certificate}", f"ssl-key={self.directory}/server.key"]
        settings += ["binlog-format=ROW", "default-time-zone=+05:30", *self.settings]
        return ["/usr/sbin/mariadbd", *self.common, *(f"--{it}" for it in settings)]

    def connect(self):
        place = {"host": "127.0.0.1", "port": self.port, "database": "shop", "ssl_disabled": True}
        return pymysql.connect(user="tester", password=PASSWORD, autocommit=True, **place)


class Mysql(Mariadb):
    """The MySQL server in the directory MYSQL_BIN. Debian has none."""

    def create(self):
        self.make_certificate()
        self.program = Path(os.environ["MYSQL_BIN"]) / "mysqld"
        self.common = ["--no-defaults", f"--datadir={self.directory}/data", "--mysqlx=OFF"]
        self.common += ["--skip-name-resolve", f"--tmpdir={self.directory}"]
        self.common += ["--user=root"] if os.geteuid() == 0 else []
        self.run(self.program, *self.common, "--initialize-insecure")
        (self.directory / "init.sql").write_text(
            "CREATE DATABASE IF NOT EXISTS shop;\n"
            f"CREATE USER IF NOT EXISTS tester@'127.0.0.1' IDENTIFIED BY '{PASSWORD}';\n"
            "GRANT ALL ON *.* TO tester@'127.0.0.1' WITH GRANT OPTION;\n"
        )

    def command(self):
        return [self.program, *super().command()[1:]]

    def connect(self):
        place = {"host": "127.0.0.1", "port": self.port, "database": "shop"}
        place["ssl"] = {"check_hostname": False}
        return pymysql.connect(user="tester", password=PASSWORD, autocommit=True, **place)


class Node(Process):
    """An Alluvium server. With `peer` it can have other members, and joins `first`."""

    def __init__(self, binary, peer=False, first=None):
        super().__init__()
        self.binary = Path(binary).resolve()
        self.url = f"http://127.0.0.1:{self.port}"
        self.postgres = f"127.0.0.1:{free_port()}"
        self.postgres_url = f"postgresql://tester@{self.postgres}/alluvium"
        self.peer = f"127.0.0.1:{free_port()}" if peer else None
        self.first = first
        self.options["env"] |= {"HOME": str(self.directory), "USER": "tester"}

    def command(self):
        words = ["serve", "--data-dir", "data", "--listen", f"127.0.0.1:{self.port}"]
        words += ["--postgres", self.postgres, "--segment-bytes", "16MiB"]
        words += ["--peer", self.peer] if self.peer else []
        words += ["--join", self.first.peer] if self.first else []
        return [self.binary, *words]

    def is_ready(self):
        return self.attempt("sql", "SELECT 1").returncode == 0

    def attempt(self, *words):
        words = [self.binary, *words, "--connect", self.url, "-o", "json"]
        return subprocess.run(words, capture_output=True, text=True, check=False, **self.options)

    def cli(self, *words):
        ended = self.attempt(*words)
        assert ended.returncode == 0, ended.stderr
        # As text, so that no digit of a decimal is lost.
        return json.loads(ended.stdout, parse_float=str)

    def failure(self, *words):
        """Returns all that a command printed, which must fail."""
        ended = self.attempt(*words)
        assert ended.returncode != 0, ended.stdout
        return ended.stdout + ended.stderr

    def rows(self, query):
        return [tuple(row.values()) for row in self.cli("sql", query)["rows"]]

    def differences(self, prefix):
        """Returns the lines of its log that report a failed verification of some tables."""
        lines = self.log.read_text().splitlines()
        return [it for it in lines if "differs from its source" in it and prefix in it]
