"""Debezium streams the changes of a PostgreSQL table into a topic."""
import collections
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

import grpc

from connect_scene import ConnectScene
from engine_scene import ENGINE_TIMEOUT_S, download_jars, free_ports, main
from nodes import wait_until

# Debian keeps the server's programs off the PATH.
INITDB = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=pathlib.Path("/usr/lib/postgresql/VERSION/bin/initdb"))
TOPIC = "bank.public.account"


class Postgres:
    """A server with logical replication, on a free port."""

    def __init__(self, folder):
        self.port = free_ports(1)[0]
        # PostgreSQL does not run as root.
        user = ["--reuid=postgres", "--regid=postgres", "--clear-groups"] if os.geteuid() == 0 else []
        if user:
            shutil.chown(folder, "postgres")
        launcher = ["setpriv", *user, "--pdeathsig", "QUIT"]
        subprocess.run([*launcher, INITDB, "--no-sync", "--auth=trust", "--username=bank", "--encoding=UTF8", "--no-locale", folder],
                       cwd=folder, check=True, stdout=subprocess.DEVNULL)
        settings = [f"--port={self.port}", "--listen_addresses=127.0.0.1", "--unix_socket_directories=", "--wal_level=logical"]
        self._process = subprocess.Popen([*launcher, INITDB.with_name("postgres"), "-D", folder, *settings], cwd=folder)

    def wait_until_ready(self):
        command = [INITDB.with_name("pg_isready"), "--quiet", "--host=127.0.0.1", f"--port={self.port}", "--username=bank", "-dpostgres"]
        wait_until("PostgreSQL accepts connections", lambda: subprocess.run(command).returncode == 0)

    def run(self, statement):
        """The rows, as tuples of text."""
        url = f"postgresql://bank@127.0.0.1:{self.port}/postgres"
        command = [INITDB.with_name("psql"), "--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--command", statement, url]
        return [tuple(line.split("|")) for line in subprocess.check_output(command, text=True).splitlines()]

    def close(self):
        self._process.send_signal(signal.SIGQUIT)
        self._process.wait(timeout=ENGINE_TIMEOUT_S)


class DebeziumTest(ConnectScene):
    def events(self):
        """The topic's records through the gRPC API, as (account, change). A tombstone has no change."""
        try:
            records = [record for _, record in self.client.read(TOPIC).get(0, [])]
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.NOT_FOUND:
                raise
            return []  # the connector's first Metadata request creates the topic
        return [(json.loads(record.key)["id"], json.loads(record.value) if record.HasField("value") else None) for record in records]

    def test_the_topic_rebuilds_the_table(self):
        download_jars("debezium", self.folder / "plugins/debezium")
        database = Postgres(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_postgres_")))
        self.addCleanup(database.close)
        database.wait_until_ready()
        database.run("CREATE TABLE account (id integer PRIMARY KEY, balance integer NOT NULL)")
        database.run("INSERT INTO account SELECT id, 100 FROM generate_series(1, 200) AS id")

        worker = self.start_worker("org.apache.kafka.connect.json.JsonConverter", {
            "plugin.path": self.folder / "plugins",
            "key.converter.schemas.enable": "false",
            "value.converter.schemas.enable": "false",
        })
        worker.create_connector("bank", {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "topic.prefix": "bank",
            "plugin.name": "pgoutput",
            "database.hostname": "127.0.0.1",
            "database.port": database.port,
            "database.user": "bank",
            "database.dbname": "postgres",
        })
        worker.wait_until("the snapshot is in the topic", lambda: len(self.events()) >= 200)
        database.run("INSERT INTO account SELECT id, 0 FROM generate_series(201, 500) AS id")
        database.run("UPDATE account SET balance = balance + id WHERE id BETWEEN 151 AND 270")
        database.run("DELETE FROM account WHERE id BETWEEN 181 AND 220")
        expected = {"r": 200, "c": 300, "u": 120, "d": 40, "tombstone": 40}
        worker.wait_until("the changes are in the topic", lambda: len(self.events()) >= sum(expected.values()))

        events = self.events()
        self.assertEqual(collections.Counter(change["op"] if change else "tombstone" for _, change in events), expected)
        rebuilt = [(str(account), str(change["after"]["balance"])) for account, change in dict(events).items() if change]
        self.assertCountEqual(rebuilt, database.run("SELECT id, balance FROM account"))


if __name__ == "__main__":
    main(INITDB)
