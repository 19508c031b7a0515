"""Locks, elections, fences, the key-value store and watches on a healthy cluster: by bare stubs, the CLI and the examples."""
import http.client
import json
import pathlib
import sys

import held
from flotilla.v1 import coordination_pb2 as pb, produce_pb2
from nodes import wait_until
from lock_scene import LockScene, stub
from scene import main


class LocksTest(LockScene):
    def test_waiters_at_different_nodes_are_served_in_order(self):
        sessions = [self.session(owner) for owner in "abc"]
        tokens = [self.acquire(sessions[0])]
        self.refuses("LOCK_HELD", "Lock", 'held by "a"', name=self.lock, session=sessions[2], try_once=True)
        self.refuses("LOCK_HELD", "Lock", name=self.lock, session=sessions[2], max_wait_ms=50)
        waiting = []
        for i in (1, 2):
            waiting.append(self.queue_up(sessions[i], self.nodes[i]))
            self.await_waiters(i)
        self.assertRegex(self.flotilla("lock", "describe", self.lock).stdout, r"holds .* a\nwaits .* b\nwaits .* c\n")
        self.assertRegex(self.flotilla("lock", "list").stdout, rf"{self.lock} +exclusive +1 +{tokens[0]} ")
        wait_until("the metrics tell of them", lambda: "\nflotilla_lock_waiters 2\n" in self.metrics(self.coordinator()))
        for session, successor in zip(sessions, waiting):
            self.assertTrue(self.call("Unlock", name=self.lock, session=session).released)
            tokens.append(successor.result().token)
        self.assertEqual(tokens, sorted(set(tokens)))

    def metrics(self, node):
        connection = http.client.HTTPConnection(node.place.host, node.http_port)
        self.addCleanup(connection.close)
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode()

    def test_a_cancelled_call_leaves_the_queue(self):
        holder = self.session()
        self.acquire(holder)
        waiting = self.queue_up(self.session())
        self.await_waiters(1)
        waiting.cancel()
        wait_until("the waiter has left the queue", lambda: not self.described().waiters, 5)

    def test_observers_follow_an_election(self):
        observer = self.stream("ObserveLeader", name=self.lock)
        self.assertFalse(next(observer).HasField("leader"))
        session = self.session("a")
        token = self.call("Campaign", name=self.lock, session=session, value=b"a:80").token
        leader = next(observer).leader
        self.assertEqual((leader.owner, leader.value, leader.token), ("a", b"a:80", token))
        self.assertTrue(self.call("Resign", name=self.lock, session=session, token=token).released)
        self.assertFalse(next(observer).HasField("leader"))

    def test_a_stream_answers_each_renewal(self):
        first = pb.KeepAliveStreamRequest(path=self.root, session=self.session(ttl_ms=7000))
        answers = stub(self.via).KeepAliveStream(iter([first, first, pb.KeepAliveStreamRequest()]), timeout=15)
        self.assertEqual([answer.ttl_ms for answer in answers], [7000] * 3)

    def test_a_fence_ends_the_write_and_not_the_producer(self):
        self.create_topic(partitions=2)
        producer = {"producer_id": self.client.produce.InitProducer(produce_pb2.InitProducerRequest()).producer_id}
        session = self.session()
        old = self.acquire(session)
        self.assert_error(self.append(old + 1000).error, "LOCK_FENCED")
        self.assert_written(self.append(old, **producer), 0)
        self.assert_written(self.append(old, partition=1))
        self.call("Unlock", name=self.lock, session=session)
        new = self.acquire(session)
        self.refuses("LOCK_FENCED", "RaiseFence", name=self.lock, token=old, topic={"name": self.topic})
        self.call("RaiseFence", name=self.lock, token=new, topic={"name": self.topic})
        for node in self.nodes:
            self.assert_error(self.append(old, 1, node).error, "LOCK_FENCED", name=self.lock, token=old)
        self.assertTrue(self.assert_written(self.append(old, **producer), 0).deduplicated)
        self.assert_error(self.append(old, base_sequence=1, **producer).error, "LOCK_FENCED")
        self.assert_written(self.append(new, base_sequence=1, **producer), 1)
        self.refuses("LOCK_FENCED", "Put", key=self.key, fence={"name": self.lock, "token": old})
        self.refuses("INVALID_ARGUMENT", "Put", "same first part", key="/other", fence={"name": self.lock, "token": new})

    def test_watches_at_every_node_see_each_change_once(self):
        watches = [self.stream("Watch", via=node, key=self.key) for node in self.nodes]
        begin = [next(watch).next_revision for watch in watches][0]
        session = self.session()
        for i, node in enumerate(self.nodes):
            self.call("Put", node, key=self.key, value=b"%d" % i, session=session)
            self.call("Put", node, key=self.key + "2")
        self.call("CloseSession", path=self.root, session=session)
        for watch in [*watches, self.stream("Watch", key=self.key, start_revision=begin)]:
            changes = (change.deleted or change.value for news in watch for change in news.changes)
            self.assertEqual([next(changes) for _ in range(4)], [b"0", b"1", b"2", True])

    def test_limits_are_named(self):
        self.call("Put", key=self.key, value=bytes(65536))
        self.refuses("LIMIT_EXCEEDED", "Put", 65536, key=self.key, value=bytes(65537))
        self.refuses("INVALID_ARGUMENT", "OpenSession", "5000 to 60000", path=self.root, ttl_ms=10)

    def test_kv_on_the_command_line(self):
        revision = str(json.loads(self.flotilla("kv", "put", self.key[1:], "[1,2]", "-o", "json").stdout)["revision"])
        self.assertEqual(self.flotilla("kv", "get", self.key).stdout, "[1,2]\n")
        self.flotilla("kv", "put", self.key, "x", "--if-absent", code=5)
        self.flotilla("kv", "put", self.key, "--if-revision", revision, given="a\nb")
        self.assertIn(r"a\x0ab", self.flotilla("kv", "list", self.root).stdout)
        self.flotilla("kv", "put", self.key, "", given="not read")
        self.flotilla("kv", "delete", self.key)
        self.flotilla("kv", "get", self.key, code=4)
        lines = self.flotilla("kv", "watch", self.root, "--from-revision", revision, "-n", "4", "-o", "json").stdout
        self.assertEqual([json.loads(line).get("value") for line in lines.splitlines()], ["[1,2]", "a\nb", "", None])

    def test_lock_run_passes_on_arguments_input_token_and_status(self):
        script = 'cat; printf "<%s>" "$@" "$FLOTILLA_LOCK_NAME"; [ "$FLOTILLA_LOCK_TOKEN" -gt 0 ] && exit 42'
        words = ["[a,b]", "", "--help", "list", "--", "-o"]
        ran = self.flotilla("lock", "run", self.lock[1:], "--", "sh", "-c", script, "sh", *words, given="in", code=42)
        self.assertEqual(ran.stdout, "in" + "".join(f"<{word}>" for word in [*words, self.lock]))
        self.assertIn("cannot run", self.flotilla("elect", self.lock, "--", "/no/such/program", code=127).stderr)
        self.assertIn("NAME -- COMMAND", self.flotilla("lock", "run", self.lock, "true", code=2).stderr)
        self.acquire(self.session("other"), try_once=True)
        self.assertIn('"other"', self.flotilla("lock", "run", self.lock, "--try", "--", "true", code=5).stderr)
        self.flotilla("lock", "release", self.lock, "--force", "--now")
        self.assertFalse(self.described().holders)

    def test_a_command_writes_under_its_lock(self):
        produce = self.command("produce", self.create_topic(), "--fenced")
        run = ["lock", "run", self.lock, "--raise-fence", self.topic, "--"]
        self.flotilla(*run, *produce, given="held\n")
        stale = self.flotilla(*run, "env", "FLOTILLA_LOCK_TOKEN=1", *produce, given="stale\n", code=5)
        self.assertIn("LOCK_FENCED", stale.stderr)
        self.assertEqual(self.client.values(self.topic), [b"held"])

    def test_the_examples(self):
        def example(name, *arguments):
            return self.start([sys.executable, pathlib.Path(held.__file__).with_name(name), self.via.address, *arguments])

        jobs = [example("cron.py"), example("cron.py")]
        leader, settings = example("leader.py", "one"), example("settings.py", self.root)
        self.assertIn("one leads with token", leader.line())
        self.assertEqual(settings.line(), "{}")
        self.call("Put", key=self.key, value=b"on")
        self.assertEqual(settings.line(1), str({self.key: b"on"}))
        self.assertEqual([job.end() for job in jobs], [0, 0])
        self.assertEqual([job.line() for job in jobs].count("done here"), 1)


if __name__ == "__main__":
    main()
