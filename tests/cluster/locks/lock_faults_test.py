"""Locks, the key-value store and watches while nodes and holders die, freeze and are cut off."""
import concurrent.futures
import itertools
import math
import os
import random
import signal
import threading
import time

import grpc
from brokers import error_of
from calls import failing, reason_name
from linearizable import Call, is_linearizable
from looks import wait_until_calls_are_freed
from nodes import Cluster, wait_until
from operations import Operations
from lock_scene import LockScene
from peer_cuts import PeerCuts
from scene import main

HOLD = "echo holds; exec sleep 600"
# Prints the pid of a worker that has left the command's process group.
WORKER = "setsid sleep 600 & echo $!; wait"
DEAF_WORKER = "trap '' TERM; " + WORKER


class HoldersTest(LockScene):
    def test_no_process_of_a_command_is_left_when_the_next_one_begins(self):
        ends = {
            "force": (DEAF_WORKER, lambda _: self.flotilla("lock", "release", self.lock, "--force"), 5),
            "term": (WORKER, lambda process: process.terminate(), 128 + signal.SIGTERM),
            "kill": (DEAF_WORKER, lambda process: process.kill(), -signal.SIGKILL),
            "freeze": (DEAF_WORKER, lambda process: process.send_signal(signal.SIGSTOP), 5),
        }
        for name, (script, end, code) in ends.items():
            with self.subTest(name):
                holder = self.run_locked(script)
                successor = self.run_locked(f"test ! -e /proc/{holder.line()}")
                self.await_waiters(1)
                end(holder.process)
                self.assertEqual(successor.end(), 0)
                holder.process.send_signal(signal.SIGCONT)
                self.assertEqual(holder.end(), code)

    def test_a_leader_that_stops_slowly_leads_until_it_has_stopped(self):
        done = self.cluster.directory / "stopped"
        script = f"trap 'sleep 10; touch {done}; exit 0' TERM; {WORKER}"
        leader = self.start(self.command("elect", self.lock, "--ttl", "5s", "--", "sh", "-c", script))
        leader.line()
        successor = self.start(self.command("elect", self.lock, "--", "test", "-e", done))
        leader.process.terminate()
        self.assertEqual((successor.end(), leader.end()), (0, 0))

    def test_a_command_that_is_cut_off_is_gone_within_its_ttl(self):
        holder = self.run_locked(DEAF_WORKER)
        worker = holder.line()
        self.addCleanup(self.cluster.heal)
        for node in self.nodes:
            node.pause()
        wait_until("the worker is gone", lambda: not os.path.exists(f"/proc/{worker}"), 5)
        self.assertEqual(holder.end(), 5)

    def test_ten_thousand_callers_that_give_up_leave_nothing_behind(self):
        holder, impatient = self.session(), self.session()
        self.acquire(holder)

        def give_up(number):
            node, timeout_s = random.choice(self.nodes), random.uniform(0, 0.1)
            self.call("KeepAlive", path=self.root, session=(holder, impatient)[number % 2])
            if number % 2:
                with failing():
                    self.acquire(impatient, via=node, claim=str(number), timeout=timeout_s)
            else:
                waiting = self.queue_up(impatient, node, claim=str(number))
                time.sleep(timeout_s)
                waiting.cancel()

        with concurrent.futures.ThreadPoolExecutor(20) as pool:
            list(pool.map(give_up, range(10_000)))
        wait_until("nobody waits", lambda: not self.described().waiters, 3)
        wait_until_calls_are_freed(self.cluster)
        self.call("Unlock", name=self.lock, session=holder)
        self.acquire(self.session(), max_wait_ms=1000)

    def test_a_session_and_a_watch_keep_up_beside_a_reader_on_their_connection(self):
        self.client.write(self.create_topic(), *[bytes(100_000)] * 9)
        session, watch = self.session(ttl_ms=5000), self.stream("Watch", key=self.key)
        next(watch)
        until = time.monotonic() + 8

        def read():
            while time.monotonic() < until:
                self.client.fetch(self.topic)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            readers = [pool.submit(read) for _ in range(4)]
            while time.monotonic() < until:
                self.call("KeepAlive", path=self.root, session=session)
                revision, written = self.call("Put", key=self.key).revision, time.monotonic()
                self.assertEqual(next(watch).changes[0].revision, revision)
                self.assertLess(time.monotonic() - written, 1)
        for reader in readers:
            reader.result()


class NodesTest(LockScene):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster()
        cls.cuts = PeerCuts(cls.cluster.nodes)
        cls.addClassCleanup(cls.cuts.close)
        cls.cluster.__enter__()

    def tearDown(self):
        super().tearDown()
        self.heal()

    def heal(self):
        self.cuts.isolated = None
        self.cluster.heal()

    def cut(self, node):
        self.cuts.isolated = node

    def watch(self, via=None):
        watch = self.start(self.command("kv", "watch", self.root, "--state", via=via))
        self.assertEqual(watch.line(), "reset")
        return watch

    def wait_until_held_for_another_ttl(self, token):
        """By the coordinator's clock, which stands still during elections: the holder must have renewed its session meanwhile."""

        def age_ms():
            holders = self.described().holders
            self.assertEqual([holder.token for holder in holders], [token])
            return holders[0].age_ms

        before_ms = wait_until("the coordinator answers", age_ms)
        wait_until("the lock is held for another TTL", lambda: age_ms() > before_ms + 5000)

    def test_a_queue_position_outlives_the_node_that_the_client_called(self):
        for end in ("kill", "stop"):
            holder, first, second = (self.session() for _ in range(3))
            self.acquire(holder)
            node = self.coordinator()
            broken = self.queue_up(first, node)
            self.await_waiters(1)
            behind = self.queue_up(second)
            self.await_waiters(2)
            getattr(node, end)()
            self.assertEqual(broken.code(), grpc.StatusCode.UNAVAILABLE)
            self.call("CloseSession", path=self.root, session=holder)
            token = self.acquire(first)
            self.call("CloseSession", path=self.root, session=first)
            self.assertGreater(behind.result().token, token)
            self.call("CloseSession", path=self.root, session=second)
            self.heal()

    def test_a_session_and_a_watch_outlive_a_coordinator_that_is_frozen_or_cut_off(self):
        for number, hurt in enumerate((lambda node: node.pause(), self.cut)):
            self.use_root(f"/outlive-{number}")
            node = self.coordinator()
            holder, watch = self.run_locked(HOLD, node), self.watch(node)
            holder.line()
            token = self.described().holders[0].token
            hurt(node)
            self.wait_until_held_for_another_ttl(token)
            self.call("Put", key=self.key, value=b"meanwhile")
            self.assertIn("meanwhile", watch.line(1))
            with failing():
                self.call("Get", node, timeout=1, key=self.key)
            self.heal()
            self.wait_until_held_for_another_ttl(token)
            self.assertIsNone(holder.process.poll())

    def test_the_lock_of_a_dead_client_is_free_however_many_elections_there_are(self):
        self.acquire(self.session(ttl_ms=10_000))

        def left_ms():
            return sum(holder.expires_in_ms for holder in self.described().holders)

        for kill_at_ms in (7000, 5000, 3000, 1000):
            wait_until(f"{kill_at_ms} ms of the TTL are left", lambda: left_ms() <= kill_at_ms)
            node = self.coordinator()
            node.kill()
            node.start()
            self.coordinator()
            # A new coordinator goes on from the last clock record, and those are written twice a second.
            self.assertLess(left_ms(), kill_at_ms + 2000, "the election has renewed the session")
            self.cluster.wait_until_healthy()
        wait_until("the lock is free", lambda: not self.described().holders)

    def test_a_node_without_a_majority_answers_stale_reads(self):
        self.call("Put", key=self.key, value=b"known")
        self.coordinator()
        self.cluster.wait_until_healthy()
        wait_until("the follower has applied it", lambda: self.call("Get", key=self.key, stale_ok=True).entry.value == b"known")
        for node in self.cluster.others(self.via):
            node.kill()
        self.assertEqual(self.flotilla("kv", "get", self.key, "--stale").stdout, "known\n")

    def test_a_trimmed_log_keeps_the_keys_and_restarts_an_old_watch(self):
        first = self.call("Put", key=self.root + "/resting", value=b"still here").revision
        for i in range(500):
            self.call("Put", key=f"{self.key}{i % 40}", value=bytes(65536))
        self.assertGreater(self.coordinator_log().log_start_offset, 0)
        for node in self.nodes:
            node.kill()
        self.heal()
        watch = self.stream("Watch", prefix=self.root, start_revision=first)
        pages = [next(watch)]
        while not pages[-1].next_revision:
            pages.append(next(watch))
        self.assertEqual([page.compacted for page in pages], [True, False, False])
        self.assertEqual([entry.value for page in pages for entry in page.state][40:], [b"still here"])

    def test_histories_are_linearizable_under_kills_freezes_and_cuts(self):
        watch = self.watch()
        histories = {f"{self.key}{i}": [] for i in range(4)}
        acknowledged, over = set(), threading.Event()

        def wait_for_writes():
            # Far more than can have been in flight before, so they need a coordinator that works now.
            enough = len(acknowledged) + 50
            wait_until("50 more writes are acknowledged", lambda: len(acknowledged) >= enough)

        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            clients = [pool.submit(self.use_keys, number, histories, acknowledged, over) for number in range(6)]
            try:
                for hurt in [lambda node: node.kill(), lambda node: node.pause(), self.cut] * 2:
                    wait_for_writes()
                    hurt(self.coordinator())
                    wait_for_writes()
                    self.heal()
            finally:
                over.set()
        for client in clients:
            client.result()
        print(f"{sum(map(len, histories.values()))} calls, {len(acknowledged)} acknowledged writes")
        self.call("Put", key=self.key, value=b"last", request_id="last")
        wait_until("the watch has caught up", lambda: any(line.endswith("last") for line in watch.lines()))
        changes = [line.split("\t") for line in watch.lines()[1:]]
        revisions, values = [int(change[1]) for change in changes], {change[3].encode() for change in changes}
        self.assertEqual(revisions, sorted(set(revisions)))
        self.assertEqual(len(values), len(changes))
        self.assertLessEqual(acknowledged, set(revisions))
        for key, history in histories.items():
            # Unanswered writes that the watch has not seen did not happen. That is stricter, and keeps the search short.
            happened = [call for call in history if call.ended != math.inf or call.wrote in values]
            self.assertTrue(is_linearizable(happened, b""), key)

    def use_keys(self, number, histories, acknowledged, over):
        node, read = self.nodes[number % 3], {}
        for count in itertools.takewhile(lambda _: not over.wait(0.01), itertools.count()):
            key, value = random.choice(list(histories)), f"{number}.{count}"
            call, fields = Call(time.monotonic(), math.inf), {}
            try:
                if random.random() < 0.5:
                    read[key] = self.call("Get", node, timeout=5, key=key).entry
                    call = call._replace(found=read[key].value)
                else:
                    if key in read and random.random() < 0.5:
                        call, fields = call._replace(found=read[key].value), {"expected_revision": read[key].revision}
                    call = call._replace(wrote=value.encode())
                    fields.update(key=key, value=call.wrote, request_id=random.choice(["", value]))
                    acknowledged.add(self.call("Put", node, timeout=5, **fields).revision)
                call = call._replace(ended=time.monotonic())
            except grpc.RpcError as failure:
                if reason_name(error_of(failure)) == "REVISION_MISMATCH":
                    call = Call(call.began, time.monotonic(), not_found=call.found)
                else:
                    over.wait(0.1)
            histories[key].append(call)


class LossTest(LockScene):
    def test_tokens_and_revisions_grow_across_the_loss_of_every_copy(self):
        self.flotilla("cluster", "config", "--set", "default_replication_factor=1")
        self.create_topic()
        old = self.acquire(self.session())
        self.assert_written(self.append(old))
        revision = self.call("Put", key=self.key).revision
        lost, place = self.coordinator(), self.coordinator_log().partition
        watch = self.start(self.command("kv", "watch", self.root, "--from-revision", str(revision)))
        watch.line()
        lost.kill()
        Operations(self.cluster).wait_until_dead(place.replicas[0].node_id)
        anew = ("--begin-anew", "--i-accept-data-loss")
        self.flotilla("partition", "unsafe-recover", f"system/coordinators/{place.partition}", *anew)
        new = self.acquire(self.session())
        self.assertGreater(new, max(old, revision))
        self.assert_written(self.append(new))
        self.assert_error(self.append(old).error, "LOCK_FENCED")
        self.assertEqual(watch.line(1), "reset")


if __name__ == "__main__":
    main()
