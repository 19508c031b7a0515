"""Consumers in a group: loops that are left, shutdown, batches, manual commits, rebalances, static membership."""

import signal

from conformance import OnNodes, in_each_language
from calls import TIMEOUT_S
from flotilla.v1 import group_pb2
from nodes import wait_until


def lines(offsets, partition=0):
    """What drivers print for records whose values are their offsets."""
    return [f"{partition} {offset} {offset}" for offset in offsets]


class LoopsTest(OnNodes):
    NODES = 1

    @in_each_language()
    def test_a_handler_that_fails_releases_its_partitions_at_once(self):
        self.fill(*range(10))
        handled = self.start("retry", 5, 9).finish()  # sooner than the session timeout
        self.assertEqual(list(dict.fromkeys(handled)), list("0123456789"))
        self.assertEqual(handled.count("5"), 2)

    def serve(self, *values):
        self.fill(*values)
        self.client.create_topic(f"{self.topic}.out", 1, 1)
        return self.start("serve")

    @in_each_language()
    def test_closing_the_client_lets_a_running_handler_send(self):
        server = self.serve(*range(100))
        server.expect("0")
        server.say("close")
        handled = server.finish()
        self.assertEqual([value.decode() for value in self.client.values(f"{self.topic}.out")], handled)
        self.assertEqual((self.committed(), self.members()), ([len(handled)], 0))

    @in_each_language()
    def test_a_record_that_no_handler_saw_is_no_lost_delivery(self):
        server = self.serve("first")
        server.expect("first")
        wait_until("it waits for more", lambda: self.committed() == [1])
        server.say("close")
        self.write("second")  # answers the poll that is in flight
        handled = server.finish()
        (partition,) = self.group().partitions
        self.assertEqual((partition.offset, partition.lost_deliveries), (len(handled), 0))

    @in_each_language()
    def test_the_session_timeout_is_30_seconds_and_a_member_logs_what_it_waits_for(self):
        owner = self.serve("first")
        owner.expect("first")
        wait_until("the session is fresh", lambda: 20_000 < self.group().members[0].session_left_ms <= 30_000)
        idle = self.start("consume")
        wait_until("one of them says why it is idle", lambda: "waiting for" in owner.errors() + idle.errors())


class CommitsTest(OnNodes):
    NODES = 1

    @in_each_language()
    def test_a_batch_comes_again_unless_it_was_committed(self):
        self.fill(*range(35))
        *done, left = (line.split() for line in self.start("batches", 25).finish())
        done = [value for batch in done for value in batch]
        self.assertEqual(done + left, [str(i) for i in range(len(done + left))])
        self.assertEqual((len(left), self.committed(), self.members()), (10, [len(done)], 0))
        self.assertEqual(self.start("batches", 34).finish()[0].split(), left)

    @in_each_language()
    def test_without_auto_commit_only_commit_commits(self):
        self.fill(*range(30))
        member = self.talk_to("member", "manual")
        self.assertEqual(member.poll(20), lines(range(20)))
        self.assertEqual(self.committed(), [0])
        member.ask("commit")
        self.assertEqual(self.committed(), [20])
        self.assertEqual(member.poll(10), lines(range(20, 30)))
        self.assertEqual(member.ask("poll"), [])
        member.driver.finish()
        self.assertEqual((self.committed(), self.members()), ([20], 0))

    @in_each_language()
    def test_auto_commit_commits_a_batch_after_the_next_poll_and_commit_does_at_once(self):
        self.fill(*range(10))
        member = self.talk_to("member", "auto")
        self.assertEqual(member.poll(10), lines(range(10)))
        self.assertEqual(self.committed(), [0])
        member.poll_until("the batch is committed", lambda _: self.committed() == [10])
        self.write(*range(10, 30))
        self.assertEqual(member.poll(10), lines(range(10, 20)))
        member.ask("commit")
        self.assertEqual(self.committed(), [20])
        self.assertEqual(member.poll(10), lines(range(20, 30)))
        member.poll_until("the last batch is committed", lambda _: self.committed() == [30])

    @in_each_language()
    def test_a_member_seeks_back_and_forward(self):
        self.fill(*range(50))
        member = self.talk_to("member", "auto")
        self.assertEqual(member.poll(10), lines(range(10)))
        member.ask("seek 0 3")
        self.assertEqual(member.poll(1)[:1], lines([3]))
        member.ask("seek 0 45")
        self.assertEqual(member.poll(5), lines(range(45, 50)))
        member.poll_until("the end is committed", lambda _: self.committed() == [50])
        self.assertEqual(member.attempt("seek 7 0"), ([], "PARTITION_NOT_FOUND"))

    @in_each_language()
    def test_commit_after_a_seek_back_stops_at_that_offset(self):
        self.fill(*range(10))
        member = self.talk_to("member", "manual")
        member.poll(10)
        member.ask("seek 0 6")
        member.ask("commit")
        self.assertEqual(self.committed(), [6])
        self.assertEqual(member.poll(4), lines(range(6, 10)))
        member.ask("pause 0")
        member.ask("poll")  # the batch is processed now
        member.ask("seek 0 8")
        member.ask("commit")
        self.assertEqual(self.committed(), [8])

    @in_each_language()
    def test_auto_commit_after_a_seek_back_stops_at_that_offset(self):
        self.fill(*range(10))
        member = self.talk_to("member", "auto")
        member.poll(10)
        member.ask("seek 0 3")
        member.ask("pause 0")
        member.poll_until("it has committed", lambda _: self.committed() != [0])
        self.assertEqual(self.committed(), [3])

    @in_each_language(but=["cpp"])
    def test_a_seek_before_the_first_poll_joins_the_group(self):
        self.fill(*range(10))
        for mode, events in (("manual", ["assigned 0"]), ("auto", [])):
            member = self.talk_to("member", mode)
            member.ask("seek 0 7")
            self.assertEqual((member.poll(3), member.events), (lines(range(7, 10)), events))
            member.driver.finish()

    @in_each_language()
    def test_a_paused_partition_waits_while_others_go_on(self):
        self.fill(*range(25), partitions=2)
        member = self.talk_to("member", "auto")
        self.assertEqual(member.poll(10), lines(range(10)))
        member.ask("pause 0")
        self.write(0, 1, partition=1)
        self.assertEqual(member.poll(2) + member.ask("poll"), lines([0, 1], partition=1))
        member.ask("resume 0")
        self.assertEqual(member.poll(15), lines(range(10, 25)))


class RebalanceTest(OnNodes):
    NODES = 1

    @staticmethod
    def owned(member):
        """The partitions that it has, by its callbacks."""
        owned = set()
        for kind, *partitions in map(str.split, member.events):
            assert owned.isdisjoint(partitions) if kind == "assigned" else owned >= set(partitions), member.events
            owned ^= set(partitions)
        return owned

    @in_each_language()
    def test_callbacks_report_the_partitions_that_move(self):
        self.fill(partitions=2)
        first = self.talk_to("member", "manual")
        first.poll_until("it has both partitions", lambda _: self.owned(first) == {"0", "1"})
        second = self.talk_to("member", "manual")
        second.poll_until("it has one", lambda _: not first.ask("poll") and self.owned(second))
        (moved,) = self.owned(second)
        self.assertEqual((first.events[-1], second.events), (f"revoked {moved}", [f"assigned {moved}"]))
        self.assertEqual(second.driver.finish()[-1], f"revoked {moved}")
        first.poll_until("it has both again", lambda _: self.owned(first) == {"0", "1"})

    @in_each_language(but=["cpp"])  # its GroupConsumer never uses Poll
    def test_the_first_commit_keeps_a_partition_during_a_rebalance(self):
        self.fill(*range(5), partitions=2)
        self.write(*range(5), partition=1)
        first, second = self.talk_to("member", "auto"), self.talk_to("member", "manual")
        self.assertEqual(sorted(first.poll(10)), lines(range(5)) + lines(range(5), partition=1))
        self.assertEqual(second.poll_until("it has joined", lambda _: self.members() == 2), [])
        first.ask("commit")  # switches from Poll to self-fetching
        self.assertEqual(self.committed(), [5, 5])
        self.assertEqual(second.poll_until("it has one", lambda _: not first.ask("poll") and self.owned(second)), [])
        (moved,) = map(int, self.owned(second))
        self.write(5, partition=moved)
        self.assertEqual(second.poll(1), lines([5], partition=moved))

    @in_each_language()
    def test_a_member_whose_session_has_expired_cannot_commit(self):
        self.fill(*range(10))
        member = self.talk_to("member", "manual")
        self.assertEqual(member.poll(10), lines(range(10)))
        member.driver.process.send_signal(signal.SIGSTOP)
        wait_until("its session has expired", lambda: not self.members())
        member.driver.process.send_signal(signal.SIGCONT)
        self.assertEqual(member.attempt("commit"), ([], "FENCED"))
        self.assertEqual(member.poll(10), lines(range(10)))
        self.assertEqual(member.events, ["assigned 0", "lost 0", "assigned 0"])

    @in_each_language()
    def test_a_member_follows_a_reset_of_the_offsets(self):
        self.fill(*range(10))
        member = self.talk_to("member", "manual")
        member.poll(10)
        member.ask("commit")
        reset = group_pb2.ResetOffsetsRequest(
            group=self.topic, topic={"name": self.topic}, partitions=[0], position={"offset": 4}, force=True
        )
        self.groups.ResetOffsets(reset, TIMEOUT_S)
        self.assertEqual(member.poll(6), lines(range(4, 10)))

    @in_each_language()
    def test_a_static_member_restarts_without_a_rebalance(self):
        self.fill()
        joined_at = None
        for offset, mode in enumerate(("auto", "auto", "manual")):
            self.write(offset)
            member = self.talk_to("member", mode, "worker-1")
            self.assertEqual(member.poll(1), lines([offset]))
            member.ask("commit" if mode == "manual" else "poll")
            member.driver.finish()
            group = self.group()
            joined_at = joined_at or group.last_change_time_ms
            self.assertEqual([one.instance for one in group.members], ["worker-1"])
            self.assertEqual((group.partitions[0].offset, group.last_change_time_ms), (offset + 1, joined_at))
