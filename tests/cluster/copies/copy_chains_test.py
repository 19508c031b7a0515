"""A random history is copied through a random chain of commands. Each result equals the model, or its command names the difference.

FLOTILLA_COPY_SEEDS=FIRST..LAST chooses the seeds. A gateway stands in for Kafka.
"""
import base64
import concurrent.futures
import contextlib
import copy
import json
import os
import pathlib
import random
import re
import shutil
import tempfile
import unittest

from backup_scene import contents
from copy_history import SETTING, History, Record, record_of
from flotilla.v1 import records_pb2
from mirror_scene import described
from nodes import wait_until
from parquet_pages import read_rows
from scene import long_scene, main
from secured import run_cli
from tier_scene import details_of, run, start_cluster, stored_paths, tier_settings

STEPS_MAX = 3
HOLE = re.compile(r"topic (\S+), partition (\d+): offsets? (\d+)(?: to (\d+))? w")
# For a command that an open transaction keeps from finishing.
SHORT_WAIT = "1s"


def named_offsets(text):
    return {(name, int(partition), offset) for name, partition, first, last in HOLE.findall(text)
            for offset in range(int(first), int(last or first) + 1)}


def bytes_of(field):
    return field.encode() if isinstance(field, str) else field and base64.b64decode(field["base64"])


def exported_records(file):
    """{(topic, partition, offset): Record}"""
    if file.suffix == ".parquet":
        rows = [(name.decode(), *row, json.loads(headers or "[]")) for name, *row, headers in read_rows(file)]
    else:
        rows = [(one["topic"], one["partition"], one["offset"], one["timestamp_ms"], bytes_of(one.get("key")), bytes_of(one.get("value")),
                 one.get("headers", [])) for one in map(json.loads, file.read_text().splitlines())]
    found = {row[:3]: Record(*row[3:6], tuple((one["key"], bytes_of(one["value"])) for one in row[6])) for row in rows}
    assert len(found) == len(rows), "a record was exported twice"
    return found


class Chain:
    """Each step copies `self.cluster`, and checks the result against `self.topics`. It returns the cluster to continue with, if any."""

    def __init__(self, test, seed, context):
        self.test, self.chance, self.context = test, random.Random(seed), context
        self.folder = pathlib.Path(context(tempfile.TemporaryDirectory(prefix="flotilla_chain_")))
        self.log = []
        self.cluster = self.new_cluster()
        self.history = History(self.chance, self.cluster)
        self.topics = self.history.topics
        self.damaged = False  # a file of this step or an earlier one
        self.lost = set()  # the offsets that commands have named

    def run(self):
        self.history.generate(self.chance.randint(5, 40))
        for _ in range(STEPS_MAX):
            steps = [self.mirror, self.back_up_and_restore, self.export]
            steps += [] if self.lost else [self.mirror_from_kafka]  # Kafka's protocol has no holes
            steps += [self.through_store] * 4 if self.tiered_names() else []
            self.cluster = self.chance.choice(steps)()
            if self.cluster is None:
                return

    # --- Steps

    def mirror(self, source=None, *options):
        source, copied = source or self.cluster.addresses(), self.new_cluster()
        ends = ["--from", source, "--to", copied.addresses(), *self.selection()]
        with concurrent.futures.ThreadPoolExecutor() as background:
            running = background.submit(self.cli, None, "mirror", "run", *ends, "--until-end", *options)
            if self.has_open_transaction():
                wait_until("the mirror has reported", lambda: "copying" in run_cli("mirror", "status", "--to", copied.addresses()).stdout)
                self.test.assertFalse(running.done(), "the mirror waits for the transaction")
                self.history.end_transaction(commit=self.chance.random() < 0.5)
            done = running.result()
        self.check_cluster(copied, done, 9)
        self.agree(done, self.cli(None, "mirror", "verify", *ends))
        self.agree(done, self.cli(None, "mirror", "status", "--to", copied.addresses()))
        return copied

    def mirror_from_kafka(self):
        gateway = self.cluster.add_gateway()
        gateway.start()
        return self.mirror(f"kafka://{gateway.address}")

    def back_up_and_restore(self):
        place = self.new_folder()
        create = ["backup", "create", place, *self.selection()]
        if self.has_open_transaction():
            self.test.assertIn("transaction", self.cli(self.cluster, *create, "--wait", SHORT_WAIT).stderr)
            self.history.end_transaction(commit=self.chance.random() < 0.5)
        self.test.assertEqual(self.cli(self.cluster, *create).returncode, 8 if self.lost else 0)
        restored, options = self.new_cluster(), []
        newest = max(place.glob("manifests/*")).stem
        if (files := sorted(place.glob(f"data/{newest}/*"))) and self.chance.random() < 0.4:
            self.damage(self.chance.choice(files))
            self.test.assertEqual(self.cli(restored, "backup", "restore", place).returncode, 1)
            options = ["--skip-damaged"]
        done = self.cli(restored, "backup", "restore", place, *options)
        self.check_cluster(restored, done, 8)
        self.agree(done, self.cli(None, "backup", "verify", place))
        return restored

    def export(self, *source):
        file = self.new_folder() / self.chance.choice(["export.jsonl", "export.parquet"])
        wait = ["--timeout", SHORT_WAIT] if self.has_open_transaction() else []
        done = self.cli(self.cluster, "export", *self.topics, "--to", file, *source, *wait)
        self.check_records(exported_records(file), done, 8)

    def through_store(self):
        store = self.snapshot_of_store()
        # The store alone does not show that a partition's newest object is missing.
        objects = [path for folder in sorted(store.glob("*/*/*")) for path in sorted(folder.glob("*.log"))[:-1]]
        if objects and self.chance.random() < 0.5:
            self.damage(self.chance.choice(objects))
        verified = self.cli(None, "tier", "verify", store, *self.selection())
        copied = self.chance.choice([lambda: self.restore_store(store), lambda: self.mirror(str(store), "--skip-holes"),
                                     lambda: self.export("--from", store)])()
        self.test.assertEqual(named_offsets(verified.stderr), self.lost)
        self.test.assertEqual(verified.returncode, 1 if self.lost else 0)
        return copied

    def restore_store(self, store):
        restored = self.new_cluster()
        self.check_cluster(restored, self.cli(restored, "tier", "restore", store, *self.selection()), 8)
        return restored

    # --- Checks

    def check_cluster(self, cluster, done, incomplete_code):
        found = {}
        for name, topic in self.topics.items():
            partitions = contents(cluster, name)
            self.test.assertEqual([end for _, end, _ in partitions.values()], [one.end for one in topic.partitions], name)
            self.test.assertEqual(described(cluster.nodes[0].client, name).config[SETTING], topic.setting, name)
            for number, (_, _, records) in partitions.items():
                found |= {(name, number, at): record_of(records_pb2.Record.FromString(record)) for at, _, record in records}
        self.check_records(found, done, incomplete_code)

    def check_records(self, found, done, incomplete_code):
        for (name, number, offset), record in found.items():
            self.test.assertTrue(record == self.topics[name].partitions[number].records.get(offset), f"{name}/{number} at {offset}")
        required = {(name, number, offset) for name, topic in self.topics.items() for number in range(len(topic.partitions))
                    for offset in topic.required_offsets(number)}
        named = named_offsets(done.stderr) if done.returncode else set()
        self.test.assertEqual(required - found.keys() - named, set(), "these records are missing, and not named")
        self.test.assertEqual(self.lost - named, set(), "these holes are forgotten")
        self.test.assertEqual(named & found.keys(), set(), "these records are named, and not missing")
        self.test.assertEqual(done.returncode, incomplete_code if named else 0)
        self.test.assertTrue(self.damaged or self.has_open_transaction() or not named, "holes without a cause")
        self.lost = named

    def agree(self, copied, verified):
        self.test.assertEqual(verified.returncode == 0, copied.returncode == 0)

    # --- Helpers

    def cli(self, cluster, *arguments):
        done = run_cli(*(["-b", cluster.addresses()] if cluster else []), *arguments)
        self.log.append(f"$ flotilla {' '.join(map(str, arguments))}\n{done.stdout[:2000]}{done.stderr}exit code {done.returncode}")
        return done

    def has_open_transaction(self):
        return any(one.open_from is not None for topic in self.topics.values() for one in topic.partitions)

    def new_folder(self):
        return pathlib.Path(tempfile.mkdtemp(dir=self.folder))

    def new_cluster(self):
        store = self.new_folder()
        cluster = start_cluster(self.context, 1, tier_settings(store))
        cluster.store = store
        return cluster

    def selection(self):
        return ["--topics", ",".join(self.topics)]

    def tiered_names(self):
        return [name for name in self.topics if described(self.cluster.nodes[0].client, name).config.get("tiering") == "on"]

    def damage(self, file):
        self.log.append(f"damaging {file}")
        self.damaged = True
        content = bytearray(file.read_bytes())
        content[self.chance.randrange(8, len(content))] ^= 0x10
        file.unlink()
        if self.chance.random() < 0.5:
            file.write_bytes(content)

    def snapshot_of_store(self):
        """Copies the store once it is current, and reduces the model to what was uploaded."""
        self.topics = {name: copy.deepcopy(self.topics[name]) for name in self.tiered_names()}
        self.lost = {one for one in self.lost if one[0] in self.topics}
        for name, topic in self.topics.items():
            run(self.cluster, "topic", "alter", name, "--yes", "--set=upload_interval_ms=1000")  # Kafka's protocol lacks the setting
            for number, partition in enumerate(topic.partitions):
                partition.end, partition.open_from = partition.stable_end, None
                if self.cluster is not self.history.cluster:  # a gap at the end of a copy is uploaded with the next record
                    partition.end = max([partition.start, *(at + 1 for at in partition.records if (name, number, at) not in self.lost)])
                partition.records = {at: record for at, record in partition.records.items() if at < partition.end}
        store = self.new_folder()

        def is_current():
            shutil.rmtree(store)
            with contextlib.suppress(shutil.Error):  # an object was deleted meanwhile
                shutil.copytree(self.cluster.store, store)
                return all(self.is_stored(store, name) for name in self.topics)

        wait_until("the store is current", is_current)
        return store

    def is_stored(self, store, name):
        client, topic = self.cluster.nodes[0].client, self.topics[name]
        listed = json.loads(run_cli("tier", "list", store, "--topics", name, "-o", "json").stdout or "{}").get("partitions", [])
        starts = [one.log_start_offset for one in details_of(client, name)]
        ranges = [(one["topic"], one["start_offset"], one["end_offset"]) for one in listed]
        folders = [folder for number in range(len(starts))
                   for folder in stored_paths(store, f"*/{described(client, name).topic.topic_id}/{number}")]
        descriptions = [max(folder.glob("topic/[0-9]*"), default=None) for folder in folders]
        return (ranges == [(name, start, one.end) for start, one in zip(starts, topic.partitions)] and len(folders) == len(starts)
                and all(path and name.encode() in path.read_bytes() and topic.setting.encode() in path.read_bytes()
                        for path in descriptions))


class CopyChainsTest(unittest.TestCase):
    def run_seeds(self, default):
        first, last = map(int, os.environ.get("FLOTILLA_COPY_SEEDS", default).split(".."))
        for seed in range(first, last + 1):
            with self.subTest(seed=seed), contextlib.ExitStack() as stack:
                chain = Chain(self, seed, stack.enter_context)
                try:
                    chain.run()
                except Exception:
                    print(f"--- seed {seed}", *chain.log, sep="\n", flush=True)
                    raise

    def test_quick_seeds(self):
        self.run_seeds("1..8")

    @long_scene
    def test_more_seeds(self):
        self.run_seeds("9..50")


if __name__ == "__main__":
    main()
