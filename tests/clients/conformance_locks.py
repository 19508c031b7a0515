"""Locks, elections and fencing."""

import signal
import time

from conformance import SESSION_S, OnNodes, in_each_language
from calls import TIMEOUT_S
from flotilla.v1 import coordination_pb2, coordination_pb2_grpc
from nodes import wait_until


class LocksTest(OnNodes):
    def hold(self, how):
        holder = self.start(how)
        return holder, int(holder.hear())

    def queue(self, how):
        waiter = self.start(how)
        wait_until("it stands in the queue", lambda: self.state().waiters)
        return waiter

    @property
    def stub(self):
        return coordination_pb2_grpc.CoordinationServiceStub(self.client.channel)

    def state(self):
        return self.stub.DescribeLock(coordination_pb2.DescribeLockRequest(name=f"/{self.topic}/lock"), TIMEOUT_S).lock

    @in_each_language(but=["cpp"])
    def test_a_lock_is_renewed_until_its_scope_ends_and_who_gives_up_leaves_the_queue(self):
        self.create_topic()
        first, token = self.hold("lock")
        for wait_ms in (0, 1500):
            impatient = self.start("lock", wait_ms)
            self.assertEqual(impatient.end(), 1, f"the holder has said {first.lines}")
            self.assertIn("LOCK_HELD", impatient.errors())
            self.assertFalse(self.state().waiters)
        second = self.queue("lock")
        wait_until("a TTL has passed", lambda: self.state().waiters[0].age_ms > SESSION_S * 1200)
        self.assertEqual(second.lines, [])
        self.assertEqual(first.finish(), [str(token)])
        # Between two long polls of the waiter nobody holds the lock.
        self.assertNotIn(token, [holder.token for holder in self.state().holders])
        self.assertGreater(int(second.hear()), token)

    @in_each_language(but=["cpp"])
    def test_a_leader_that_was_frozen_is_told_and_cannot_write(self):
        self.create_topic()
        first, token = self.hold("elect")
        self.assertEqual([(one.owner, one.value) for one in self.state().holders], [("driver", b"here")])
        first.say("early")
        first.expect("written")
        second = self.queue("elect")
        first.process.send_signal(signal.SIGSTOP)
        self.assertGreater(int(second.hear()), token)
        first.process.send_signal(signal.SIGCONT)
        first.expect("lost")
        first.say("late")
        first.expect("LOCK_FENCED")
        second.say("new")
        second.expect("written")
        self.assertEqual(self.client.values(self.topic), [b"early", b"new"])

    @in_each_language(but=["cpp"])
    def test_a_release_by_force_is_told_and_a_waiter_whose_session_has_ended_queues_again(self):
        self.create_topic()
        holder, token = self.hold("lock")
        waiter = self.queue("lock")
        waiter.process.send_signal(signal.SIGSTOP)
        wait_until("the waiter's session has ended", lambda: not self.state().waiters)
        waiter.process.send_signal(signal.SIGCONT)
        self.assertEqual(holder.lines, [str(token)])
        self.stub.ForceUnlock(coordination_pb2.ForceUnlockRequest(name=f"/{self.topic}/lock"), TIMEOUT_S)
        holder.expect("lost")
        holder.finish()
        self.assertGreater(int(waiter.hear()), token)

    @in_each_language(but=["cpp"])
    def test_a_holder_outlives_any_frozen_node_and_knows_by_its_own_clock_when_all_are(self):
        self.addCleanup(self.cluster.heal)
        self.create_topic()
        holder, token = self.hold("lock")
        for node in self.nodes:
            node.pause()
            time.sleep(SESSION_S)
            self.cluster.heal()
        self.assertEqual(holder.lines, [str(token)])
        frozen_at = time.monotonic()
        for node in self.nodes:
            node.pause()
        holder.expect("lost")
        self.assertLess(time.monotonic() - frozen_at, SESSION_S)
