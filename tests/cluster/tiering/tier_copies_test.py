"""What reads the object store without its cluster: `tier restore`, `mirror run` and `export`."""
import base64
import json
import os
import pathlib
import subprocess
import sys

from backup_scene import contents
from flotilla.v1 import produce_pb2
from kafka_records import raw_produce, record_batch
from nodes import Cluster, cli, spawn, wait_until
from scene import long_scene, main
from tier_scene import TierScene, some_values, start_cluster, stored_paths, wait_until_evicted

READERS = ["duckdb==2.0.1", "pyarrow==27.0.0"]
READ_WITH_BOTH = """
import base64, json, sys, duckdb, pyarrow.json, pyarrow.parquet
def text(value): return None if value is None else base64.b64encode(value).decode()
parquet, lines, base64_lines = sys.argv[1:]
table = pyarrow.parquet.read_table(parquet)
table = table.set_column(3, "timestamp", table["timestamp"].cast("int64"))
query = 'select topic, partition, "offset", epoch_ms(timestamp), key, value, headers from read_parquet(?)'
both = ([list(row.values()) for row in table.to_pylist()], duckdb.execute(query, [parquet]).fetchall())
rows = [[[*row[:4], text(row[4]), text(row[5]), row[6] and json.loads(row[6])] for row in one] for one in both]
late = duckdb.execute('select count(*) from read_parquet(?) where "offset" >= 20000', [parquet]).fetchone()[0]
duckdb.execute("set TimeZone = 'America/New_York'")
early = "select count(*) from read_parquet(?) where timestamp < timestamptz '1970-01-01 00:00:00Z'"
ranges = "select stats_min_value, stats_max_value from parquet_metadata(?) where path_in_schema = 'offset' and row_group_id = 1"
statistics = pyarrow.parquet.read_metadata(parquet).row_group(0).column(3).statistics
facts = [duckdb.execute(early, [parquet]).fetchone()[0], duckdb.execute(ranges, [parquet]).fetchone()[1], statistics.min_raw]
typed = pyarrow.json.read_json(base64_lines, pyarrow.json.ReadOptions(use_threads=False))
one_type = [[row[name] and row[name]["base64"] for name in ("key", "value")] for row in typed.to_pylist()]
print(json.dumps([*rows, late, duckdb.execute("select count(*) from read_json(?)", [lines]).fetchone()[0], facts, one_type]))
"""


class TierCopiesTest(TierScene):
    def test_a_restore_has_the_offsets_and_records_and_can_be_repeated(self):
        self.create_tiered(3, retention_ms="1h")
        self.write(some_values(100, seed=2), partition=1)
        self.write_and_evict()
        self.run_on(self.cluster, "topic", "trim", self.topic, "-p", 0, "--before", 50, "--yes")
        self.write_and_evict(10)
        new = start_cluster(self.enterContext, 1, self.settings)
        restore = ["tier", "restore", self.place, "--topics", self.topic, "--cluster-id", self.objects()[0].parts[-4]]
        for _ in range(2):
            self.run_on(new, *restore)
            wait_until_evicted(new.nodes[0].client, self.topic)
            self.assertEqual(contents(new, self.topic), contents(self.cluster, self.topic))
        self.assert_written(new.nodes[0].client.write(self.topic, b"new"), base_offset=210)
        self.assertIn("--cluster-id", self.run_on(None, "tier", "list", self.place, code=2))
        self.run_on(new, "topic", "delete", self.topic, "--now", "--yes")
        wait_until("the store has one cluster again", lambda: len({path.parts[-4] for path in stored_paths(self.place, "*/*/*/*")}) == 1)
        self.run_on(new, "topic", "create", self.topic)
        self.assertIn("these topics exist", self.run_on(new, *restore, code=5))

    def test_compressed_kafka_batches_are_read_from_the_store(self):
        self.create_tiered()
        values = [b"%d " % number * 100 for number in range(20)]
        connection = self.raw_connection(self.extra_gateway())
        self.assertEqual(raw_produce(connection, self.topic, record_batch(*values, compressed=True)).error, 0)
        wait_until_evicted(self.client, self.topic)
        self.assertEqual(self.client.values(self.topic), values)
        exported = self.run_on(None, "export", self.topic, "--from", self.place)
        self.assertEqual([json.loads(line)["value"].encode() for line in exported.splitlines()], values)
        new = self.enterContext(Cluster(1))
        self.run_on(new, "tier", "restore", self.place, "--topics", self.topic)
        self.assertEqual(new.nodes[0].client.values(self.topic), values)

    def test_a_lost_object_makes_a_restore_and_an_export_incomplete(self):
        self.create_tiered()
        values = self.write_and_evict()
        lost = self.objects()[1]
        first, end = map(int, lost.name.split("-")[:2])
        lost.unlink()
        new = self.enterContext(Cluster(1))
        for cluster, code, *command in ((None, 1, "tier", "verify", self.place, "--topics", self.topic),
                                        (None, 8, "export", self.topic, "--from", self.place),
                                        (new, 8, "tier", "restore", self.place, "--topics", self.topic)):
            self.assertIn(f"offsets {first} to {end - 1}", self.run_on(cluster, *command, code=code))
        self.assertEqual(new.nodes[0].client.values(self.topic), values[:first] + values[end:])

    def test_a_mirror_follows_the_store_while_the_origin_is_down(self):
        self.create_tiered()
        values = self.write_and_evict()
        replica = self.enterContext(Cluster(1))
        command = [cli(), "mirror", "run", "--from", self.place, "--to", replica.addresses(), "--topics", self.topic]
        self.addCleanup(self.enterContext(spawn(command)).kill)
        wait_until("the replica has the records", lambda: replica.nodes[0].client.values(self.topic) == values)
        values += self.write_and_evict(30)
        self.nodes[0].kill()
        self.addCleanup(self.cluster.heal)
        wait_until("the replica has the new records", lambda: replica.nodes[0].client.values(self.topic) == values)
        self.run_on(replica, "mirror", "verify", "--from", self.place, "--topics", self.topic)
        self.cluster.heal()

    def write_records(self, records):
        item = {"partition": 0, "batch": {"records": {"records": records}}}
        request = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[item])
        self.assert_written(self.client.produce.Produce(request, timeout=10).results[0])

    def test_export_selects_by_timestamp_also_among_late_records(self):
        self.create_tiered()
        base_ms = 1_700_000_000_000
        for seconds in (1, 5, 2, 9, 3, 4):
            self.write_records([{"value": b"x" * 70_000, "timestamp_ms": base_ms + 1000 * seconds}])
        wait_until_evicted(self.client, self.topic)
        for source in ([], ["--from", self.place]):
            lines = self.run_on(self.cluster, "export", self.topic, "--since", base_ms + 3000, "--until", base_ms + 9000, *source)
            self.assertEqual([json.loads(line)["offset"] for line in lines.splitlines()], [1, 4, 5])
        file = self.folder / "exists.jsonl"
        file.write_text("mine")
        self.assertIn("--yes", self.run_on(self.cluster, "export", self.topic, "--to", file, code=2))
        self.assertEqual(file.read_text(), "mine")
        file.chmod(0o600)
        self.run_on(self.cluster, "export", self.topic, "--to", file, "--yes")
        self.assertEqual((file.stat().st_mode & 0o777, len(file.read_text().splitlines())), (0o600, 6))
        self.assertIn(".parquet", self.run_on(self.cluster, "export", self.topic, "--to", self.folder / "wrong.csv", code=2))
        self.assertIn("no topic matches", self.run_on(self.cluster, "export", self.topic, "typo", code=4))

    @long_scene
    def test_duckdb_and_pyarrow_read_an_export(self):
        readers = pathlib.Path(os.environ.get("FLOTILLA_CLUSTER_EVIDENCE", self.folder)) / "-".join(READERS)
        install = [sys.executable, "-m", "pip", "install", "-q", "--target", readers, *READERS]
        if not readers.exists() and subprocess.run(install).returncode != 0:
            self.skipTest("pip cannot install duckdb and pyarrow")
        self.create_tiered()
        header = {"key": "trace", "value": b"1"}
        records = [{"key": b"", "value": b"\0\xff", "headers": [header]}, {"key": b"k"}, {"value": b""}]
        records += [{"value": value} for value in some_values(20_000)]  # two row groups
        for at in range(0, len(records), 1000):
            self.write_records([{**record, "timestamp_ms": 2 * (at + i) - 10} for i, record in enumerate(records[at:at + 1000])])
        files = [self.folder / "all.parquet", self.folder / "all.jsonl", self.folder / "base64.jsonl"]
        for file, options in zip(files, ([], [], ["--base64"])):
            self.run_on(self.cluster, "export", self.topic, "--to", file, *options)
        printed = subprocess.check_output([sys.executable, "-c", READ_WITH_BOTH, *files], env={"PYTHONPATH": readers})
        by_pyarrow, by_duckdb, late_rows, lines, facts, one_type = json.loads(printed)

        def text(value):
            return None if value is None else base64.b64encode(value).decode()

        expected = [[self.topic, 0, i, 2 * i - 10, text(one.get("key")), text(one.get("value")), None] for i, one in enumerate(records)]
        expected[0][6] = [{"key": "trace", "value": "1"}]
        self.assertTrue(by_pyarrow == expected and by_duckdb == expected)
        self.assertEqual((late_rows, lines), (3, len(records)))
        self.assertEqual(facts, [5, str(len(records) - 1), -10])  # rows before 1970, the last offset, the first timestamp
        self.assertTrue(one_type == [row[4:6] for row in expected])


if __name__ == "__main__":
    main()
