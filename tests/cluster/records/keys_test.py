"""Compacted topics: reading by key, conditions, and compaction while nodes are killed."""
import json
import random
import subprocess
import threading

import grpc

from brokers import error_of
from calls import TIMEOUT_S, failing, reason_name, text_of
from flotilla.v1 import admin_pb2, consume_pb2, produce_pb2, records_pb2
from looks import flotilla, metric, node_metrics
from nodes import cli, wait_until
from scene import ClusterTest, main


class KeysTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.cluster.heal()

    def create_table(self, partitions=1, **config):
        self.create_topic(partitions, config={"cleanup": "compact", **config})

    def put(self, key, value=None, node=None, **item):
        """One record; without a value it is a tombstone. Returns the ProduceResult."""
        record = records_pb2.Record(key=key, value=value)
        request = produce_pb2.ProduceRequest(
            topic={"name": self.topic},
            items=[produce_pb2.ProduceItem(batch=records_pb2.RecordBatch(records={"records": [record]}), **item)],
        )
        return (node or self.nodes[0]).client.produce.Produce(request, timeout=TIMEOUT_S).results[0]

    def lookup(self, *keys, node=None):
        """The values; None where there is none."""
        request = consume_pb2.LookupRequest(topic={"name": self.topic}, keys=keys)
        answer = (node or self.nodes[0]).client.consume.Lookup(request, timeout=TIMEOUT_S)
        for result in answer.results:
            self.assertFalse(result.HasField("error"), text_of(result.error))
        return [r.record.record.value if r.HasField("record") else None for r in answer.results]

    def scan(self, node=None, **request):
        """All pages: {key: value}."""
        found, token = {}, ""
        while True:
            answer = (node or self.nodes[0]).client.consume.Scan(
                consume_pb2.ScanRequest(topic={"name": self.topic}, page_token=token, **request), timeout=TIMEOUT_S
            )
            for stored in answer.records:
                self.assertNotIn(stored.record.key, found)
                found[stored.record.key] = stored.record.value
            token = answer.next_page_token
            if not token:
                return found

    def table(self):
        """The state that a consumer builds from all partitions, from the beginning."""
        found = {}
        for records in self.client.read(self.topic).values():
            for _, record in records:
                if record.HasField("value"):
                    found[record.key] = record.value
                else:
                    found.pop(record.key, None)
        return found

    def flotilla(self, *arguments, code=0, stdin=""):
        command = [cli(), "-b", self.cluster.addresses(), *arguments]
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    # --- through any node

    def test_the_page_token_of_another_topic_is_refused(self):
        for topic in ("scanned", "other"):
            self.flotilla("topic", "create", topic, "--set", "cleanup=compact", "--set", "compaction_lag_ms_min=1h")
            self.flotilla("produce", topic, "-K", "=", stdin="a=1\nb=2\n")
        page = self.client.consume.Scan(consume_pb2.ScanRequest(topic={"name": "scanned"}, page_size=1), timeout=TIMEOUT_S)
        with failing() as failure:
            self.client.consume.Scan(consume_pb2.ScanRequest(topic={"name": "other"}, page_token=page.next_page_token), timeout=TIMEOUT_S)
        self.assert_error(failure.error, "INVALID_ARGUMENT", text="another topic")

    def test_the_newest_record_of_a_key_is_found_through_any_node(self):
        self.create_table(partitions=5)
        for i in range(40):
            self.assert_written(self.put(b"user-%02d" % (i % 20), b"%d" % i, node=self.nodes[i % 3]))
        self.assert_written(self.put(b"user-03"))
        expected = {b"user-%02d" % i: b"%d" % (i + 20) for i in range(20) if i != 3}
        for node in self.nodes:
            self.assertEqual(self.lookup(b"user-04", b"user-03", b"nobody", node=node), [b"24", None, None])
            self.assertEqual(self.scan(node=node, page_size=7), expected)
            self.assertEqual(list(self.scan(node=node, key_prefix=b"user-1")), [b"user-%d" % i for i in range(10, 20)])
        self.assertEqual(self.table(), expected)

    def test_pages_are_full_however_the_keys_are_spread_over_the_partitions(self):
        self.create_table(partitions=8)
        self.flotilla("produce", self.topic, "--key-delimiter", "=", stdin="".join(f"{i:04}=v{i}\n" for i in range(2000)))
        written = {record.key: (partition, offset, record.value)
                   for partition, records in self.client.read(self.topic).items() for offset, record in records}
        # Among the keys below 1000, only those of one partition stay.
        deleted = [key for key, (partition, _, _) in written.items() if key < b"1000" and partition != 3]
        tombstones = [records_pb2.Record(key=key) for key in deleted]
        request = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[{"batch": {"records": {"records": tombstones}}}])
        self.assert_written(self.client.produce.Produce(request, timeout=TIMEOUT_S).results[0])
        expected = [(key, *written[key]) for key in sorted(written.keys() - deleted)]
        for node in self.nodes:
            request, pages = consume_pb2.ScanRequest(topic={"name": self.topic}, page_size=100), []
            while not pages or request.page_token:
                page = node.client.consume.Scan(request, timeout=TIMEOUT_S)
                pages.append([(stored.record.key, stored.partition, stored.offset, stored.record.value) for stored in page.records])
                request.page_token = page.next_page_token
            self.assertEqual(pages, [expected[i:i + 100] for i in range(0, len(expected), 100)])

    def test_a_key_is_changed_only_as_it_was_seen(self):
        self.create_table()
        first = self.assert_written(self.put(b"k", b"1", expected_key_absent=True))
        for node in self.nodes:
            lost = self.put(b"k", b"2", node=node, expected_key_absent=True)
            self.assert_error(lost.error, "KEY_CHANGED", expected="none", actual=first.base_offset)
            self.assertEqual(lost.placements[0].current.record.value, b"1")
            self.assertEqual(lost.placements[0].current.offset, first.base_offset)
        second = self.assert_written(self.put(b"k", b"2", expected_key_offset=first.base_offset))
        lost = self.put(b"k", b"3", expected_key_offset=first.base_offset)
        self.assert_error(lost.error, "KEY_CHANGED", expected=first.base_offset, actual=second.base_offset)
        # Many at a time count together, and none is lost.
        self.assert_written(self.put(b"sum", b"0"))

        def add(node):
            for _ in range(20):
                while True:
                    request = consume_pb2.LookupRequest(topic={"name": self.topic}, keys=[b"sum"])
                    stored = node.client.consume.Lookup(request, timeout=TIMEOUT_S).results[0].record
                    value = b"%d" % (int(stored.record.value) + 1)
                    if not self.put(b"sum", value, node=node, expected_key_offset=stored.offset).HasField("error"):
                        break

        threads = [threading.Thread(target=add, args=(node,)) for node in self.nodes]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(self.lookup(b"sum"), [b"60"])

    def test_what_does_not_fit_is_refused(self):
        self.create_table(partitions=3)
        self.assert_error(self.client.write(self.topic, b"without").error, "INVALID_ARGUMENT", "has no key")
        elsewhere = [p for p in range(3) if not self.put(b"abc", b"x", partition=p).HasField("error")]
        self.assertEqual(elsewhere, [0])  # where the partitioner puts this key
        both = self.put(b"abc", b"x", expected_key_absent=True, expected_key_offset=1)
        self.assert_error(both.error, "INVALID_ARGUMENT")
        ref = {"name": self.topic}
        with failing() as failure:
            self.client.admin.AddPartitions(admin_pb2.AddPartitionsRequest(topic=ref, partition_count=5), timeout=TIMEOUT_S)
        self.assert_error(failure.error, "INVALID_ARGUMENT", "keys would move")
        self.topic += "-plain"
        self.create_topic()
        self.assert_error(self.put(b"k", b"1", expected_key_absent=True).error, "UNSUPPORTED", "cleanup compact")
        with failing() as failure:
            self.lookup(b"k")
        self.assert_error(failure.error, "UNSUPPORTED", "--set cleanup=compact")

    def test_the_cli_gets_and_scans(self):
        self.flotilla("topic", "create", self.topic, "--set", "cleanup=compact")
        for key, value in ((b"color", b"red"), (b"color", b"blue"), (b"size", b"7")):
            self.assert_written(self.put(key, value))
        self.assertEqual(self.flotilla("get", self.topic, "color").stdout, "blue\n")
        found = json.loads(self.flotilla("get", self.topic, "size", "--json").stdout)
        self.assertEqual((found["key"], found["value"]), ("size", "7"))
        self.assertIn("KEY_NOT_FOUND", self.flotilla("get", self.topic, "shape", code=4).stderr)
        self.assertIn("TOPIC_NOT_FOUND", self.flotilla("get", "nothing-" + self.topic, "x", code=4).stderr)
        self.assertEqual(self.flotilla("scan", self.topic).stdout, "color\tblue\nsize\t7\n")
        self.assertEqual(self.flotilla("scan", self.topic, "--prefix", "s", "-f", "%k\\n").stdout, "size\n")

    # --- changing the cleanup policy

    def alter(self, setting, *more, code=0):
        return self.flotilla("topic", "alter", self.topic, "--set", setting, *more, code=code).stderr

    def test_compaction_is_enabled_and_disabled_again(self):
        self.create_topic(3)
        for value in (b"1", b"2"):
            self.assert_written(self.put(b"abc", value))
        self.assert_written(self.put(None, b"without a key", partition=0))
        self.assert_written(self.put(b"abc", b"astray", partition=1))
        self.assertIn("Older ones are deleted permanently", self.alter("cleanup=compact", "--dry-run"))
        self.assertRegex(self.alter("cleanup=compact", code=2), "(?s)another partition than its own.*add --yes")
        self.assertIn("UNSUPPORTED", self.flotilla("get", self.topic, "abc", code=1).stderr)

        self.alter("cleanup=compact", "--yes")
        wait_until("it is compacted", lambda: metric(self.cluster, "flotilla_cleanings_total", self.topic) == 3)
        self.assertEqual(self.scan(), {b"abc": b"2"})
        self.assert_written(self.put(b"abc", b"3", expected_key_offset=1))

        self.assertIn("Compaction stops", self.alter("cleanup=delete", "--yes"))
        self.flotilla("topic", "add-partitions", self.topic, "4")
        wait_until("it takes records without a key", lambda: not self.put(None, b"new", partition=3).HasField("error"))
        values = [record.value for records in self.client.read(self.topic).values() for _, record in records]
        self.assertCountEqual(values, [b"2", b"without a key", b"astray", b"3", b"new"])

    def records_compacted(self, node):
        """How many records the node's compactions have read since it started."""
        return node_metrics(node, "flotilla_cleaning_records_total", topic=self.topic)[0]

    def conversion_has_begun(self, leader):
        """A lookup is UNSUPPORTED until the conversion begins, and then waits while the keys are indexed."""
        try:
            request = consume_pb2.LookupRequest(topic={"name": self.topic}, keys=[b"7"])
            return reason_name(leader.client.consume.Lookup(request, timeout=0.05).results[0].error) != "UNSUPPORTED"
        except grpc.RpcError as failure:
            return failure.code() == grpc.StatusCode.DEADLINE_EXCEEDED

    def kill_the_leader_of_a_new_topic_during_its_conversion(self):
        """False: the first compaction was over before the kill."""
        self.topic += "-"
        self.create_topic(1, config={"compression": "zstd"})
        lines = "".join(f"{number % 30_000}={number:0100}\n" for number in range(150_000))
        flotilla(self.cluster, "produce", self.topic, "--key-delimiter", "=", stdin=lines)
        leader = self.cluster.leader_of(self.topic)
        self.alter("cleanup=compact", "--yes")
        wait_until("the conversion has begun", lambda: self.conversion_has_begun(leader))
        leader.kill()
        survivors = self.cluster.others(leader)
        wait_until(
            "it is compacted",
            lambda: [batch.base_offset for batch in survivors[0].client.fetch(self.topic).batches[:1]] == [120_000],
            timeout_s=120,
        )
        # Only a conversion that the old leader left unfinished has records for the new one to read.
        interrupted = any(map(self.records_compacted, survivors))
        self.cluster.heal()
        return interrupted

    def test_the_leader_is_killed_while_a_compressed_topic_is_converted_to_compacted(self):
        attempts = (self.kill_the_leader_of_a_new_topic_during_its_conversion() for _ in range(5))
        self.assertTrue(any(attempts), "no kill came while the conversion was running")
        expected = {b"%d" % (number % 30_000): b"%0100d" % number for number in range(120_000, 150_000)}
        self.assertTrue(self.scan(page_size=10_000) == self.table() == expected)
        self.assert_written(self.put(b"7", b"x" * 1000, expected_key_offset=120_007))

    def test_brief_batches_hold_the_same_records_in_fewer_bytes(self):
        self.create_table()
        self.assert_written(self.put(b"k", b"1"))
        ref = {"name": self.topic}
        whole = self.client.fetch(self.topic).batches[0]
        for node in self.nodes:
            consume = node.client.consume
            fetched = consume.Fetch(consume_pb2.FetchRequest(partitions=[{"topic": ref}], brief_batches=True), timeout=TIMEOUT_S)
            request = consume_pb2.SubscribeRequest(topics=[{"topic": ref}], until_end=True, brief_batches=True)
            streamed = [batch for event in consume.Subscribe(request, timeout=TIMEOUT_S) for batch in event.batches.batches]
            brief = records_pb2.RecordBatch(record_count=1, append_timestamp_ms=whole.append_timestamp_ms, records=whole.records)
            self.assertEqual([*fetched.partitions[0].batches, *streamed], [brief, brief])

    # --- compaction

    def test_the_size_of_a_compacted_topic_excludes_replaced_records(self):
        self.create_table()
        for _ in range(40):
            self.assert_written(self.put(b"k", b"x" * 500_000))
        request = admin_pb2.ListPartitionsRequest(topic={"name": self.topic})
        wait_until("it is small", lambda: 0 < self.client.admin.ListPartitions(request, timeout=TIMEOUT_S).partitions[0].size_bytes < 5e6)

    def wait_for_a_compacting_leader(self):
        """The leader, as soon as it has compacted more records. A compaction may be too short for a scrape to see it running."""
        before = {}

        def compacting():
            leader = self.cluster.leader_of(self.topic)
            records = self.records_compacted(leader)
            return records > before.setdefault(leader, records) and leader

        return wait_until("the leader compacts", compacting, timeout_s=120)

    def test_nodes_are_killed_during_compaction(self):
        """Many changes to four hundred keys: compaction removes some records, and retains the newest of each key."""
        self.create_table()
        truth, unclear, stop, problems = {}, {}, threading.Event(), []
        value = b"x" * 10_000

        def write():
            number = 0
            while not stop.is_set():
                keys = random.sample(range(400), 20)
                records = []
                for key in keys:
                    number += 1
                    deletes = number % 50 == 0
                    records.append(records_pb2.Record(key=b"%d" % key, value=None if deletes else b"%d|" % number + value))
                item = produce_pb2.ProduceItem(partition=0, batch=records_pb2.RecordBatch(records={"records": records}))
                request = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[item])
                node = random.choice([n for n in self.nodes if n.running] or self.nodes)
                known = False
                try:
                    result = node.client.produce.Produce(request, timeout=TIMEOUT_S).results[0]
                    known = not result.HasField("error")
                    if not known and result.error.retry == 3:  # never
                        problems.append(text_of(result.error))
                except grpc.RpcError as failure:
                    error_of(failure)
                for record in records:
                    new = record.value if record.HasField("value") else None
                    if known:
                        truth[record.key] = new
                    else:
                        unclear.setdefault(record.key, set()).add(new)

        writer = threading.Thread(target=write)
        writer.start()
        try:
            for _ in range(4):
                node = self.wait_for_a_compacting_leader()
                node.kill()
                self.cluster.leader_of(self.topic)  # another node leads
                node.start()
                self.cluster.wait_until_healthy()
            wait_until("enough is written", lambda: self.client.place(self.topic) > 2000)
        finally:
            stop.set()
            writer.join()
        self.assertEqual(problems, [])
        self.cluster.wait_until_healthy()

        def check(found):
            for key, new in truth.items():
                if found.get(key) != new:
                    self.assertIn(found.get(key), unclear.get(key, ()), key)

        tables = [self.scan(node=node, page_size=100) for node in self.nodes]
        check(tables[0])
        self.assertEqual(tables[0], self.table())
        self.assertEqual(tables[0], tables[1])
        self.assertEqual(tables[0], tables[2])
        written = self.client.place(self.topic)
        wait_until("old records are compacted away", lambda: len(self.client.read(self.topic)[0]) < written / 2)


if __name__ == "__main__":
    main()
