"""Denied and revoked permissions: ids do not bypass them, and open calls and memberships end. Also the ways to cause a lockout."""
import concurrent.futures
import json
import os
import queue
import subprocess
import threading

import grpc

from access_scene import AccessScene, outcome_of
from calls import TIMEOUT_S
from flotilla.v1 import consume_pb2, coordination_pb2, coordination_pb2_grpc, group_pb2, group_pb2_grpc, security_pb2, security_pb2_grpc
from nodes import cli, spawn, wait_until
from scene import main

LONG_SESSION = {"session_ms": 120_000, "max_wait_ms": 60_000}


class AccessRevokeTest(AccessScene):
    def assert_denied(self, call, *words):
        with self.assertRaises(grpc.RpcError) as raised:
            call()
        self.assertEqual(raised.exception.code(), grpc.StatusCode.PERMISSION_DENIED, raised.exception.details())
        for word in words:
            self.assertIn(word, raised.exception.details())
        return raised.exception.details()

    def groups_of(self, who, node=0):
        return group_pb2_grpc.GroupServiceStub(self.connect(who, self.nodes[node]).channel)

    def describe(self, group):
        return group_pb2_grpc.GroupServiceStub(self.client.channel).GetGroup(group_pb2.GetGroupRequest(group=group), timeout=TIMEOUT_S)

    # --- Ids

    def test_a_denied_topic_is_not_undeleted_by_its_id(self):
        self.client.create_topic("payroll")
        eve = self.make_user("eve", "read,create,delete topic:*", "--deny read topic:payroll")
        self.do("topic delete payroll --yes", eve)
        topic_id = json.loads(self.do("topic list --deleted -o json", eve))["topics"][0]["topic"]["topic_id"]
        self.assertEqual(self.attempt(f"topic undelete {topic_id} --as mine", eve).returncode, 6)
        self.do(f"topic undelete {topic_id}", self.make_user("clerk", "read,create topic:payroll"))

    def test_only_its_own_user_gives_a_subscription_credit(self):
        self.client.create_topic("credit")
        owner, other = (self.make_user(name, "read topic:credit") for name in ("owner", "other"))
        request = consume_pb2.SubscribeRequest(topics=[{"topic": {"name": "credit"}}], credit_bytes=1)
        stream = self.connect(owner).consume.Subscribe(request, timeout=60)
        grant = consume_pb2.GrantCreditRequest(subscription_id=next(stream).started.subscription_id, total_bytes=100)
        for node in self.nodes[:2]:
            for who, outcome in ((other, "SUBSCRIPTION_NOT_FOUND"), (owner, "OK")):
                self.assertEqual(outcome_of(lambda: self.connect(who, node).consume.GrantCredit(grant, timeout=TIMEOUT_S)), outcome)

    def test_a_poll_token_commits_nothing_in_a_topic_that_was_revoked(self):
        for topic in ("token.lost", "token.kept"):
            self.client.create_topic(topic)
        self.client.write("token.lost", b"v")
        groups = self.groups_of(self.make_user("bearer", "read group:token topic:token.lost topic:token.kept"))
        poll = group_pb2.PollRequest(group="token", member="m", topics=["token.lost"], start={"point": "START_POINT_EARLIEST"})

        def records():
            answer = groups.Poll(poll, timeout=TIMEOUT_S)
            poll.done = answer.token
            return answer.records

        wait_until("it has the record", records)
        self.do("acl revoke bearer read topic:token.lost")
        poll.topics[:] = ["token.kept"]
        self.assert_denied(records)
        leave = group_pb2.LeaveGroupRequest(group="token", member="m", done=poll.done)
        self.assert_denied(lambda: groups.LeaveGroup(leave, timeout=TIMEOUT_S))
        group = self.describe("token")
        self.assertEqual((len(group.members), [partition.offset for partition in group.partitions]), (0, [0]))

    # --- Groups and locks

    def test_heartbeats_do_not_keep_partitions_of_a_revoked_topic(self):
        self.client.create_topic("beat")
        groups = self.groups_of(self.make_user("beater", "read group:hearts topic:beat"))
        stranger = self.groups_of(self.make_user("stranger", "read group:hearts"))

        def heartbeat(stub, member):
            stub.Heartbeat(group_pb2.HeartbeatRequest(group="hearts", member=member), timeout=TIMEOUT_S)

        for member, session_ms in (("short", 5000), ("long", 120_000)):
            join = group_pb2.JoinGroupRequest(group="hearts", member=member, topics=["beat"], session_ms=session_ms, max_wait_ms=0)
            groups.JoinGroup(join, timeout=TIMEOUT_S)
        heartbeat(groups, "long")
        self.assertNotIn('"beat"', self.assert_denied(lambda: heartbeat(stranger, "long")))
        self.do("acl revoke beater read topic:beat")
        self.assert_denied(lambda: heartbeat(groups, "long"), 'read topic "beat"')
        wait_until("its session ends", lambda: outcome_of(lambda: heartbeat(groups, "short")) == "CONSUMER_GROUP_NOT_FOUND")

    def test_a_member_does_not_keep_a_revoked_partition_by_subscribing_to_another_topic(self):
        for topic in ("held.lost", "held.kept"):
            self.client.create_topic(topic)
        groups = self.groups_of(self.make_user("holder", "read group:held topic:held.lost topic:held.kept"))
        join = group_pb2.JoinGroupRequest(group="held", member="m", topics=["held.lost"])
        held = wait_until("it has the partition", lambda: groups.JoinGroup(join, timeout=TIMEOUT_S).partitions)[0]
        join.topics[:] = ["held.kept"]
        join.held.add(topic=held.topic, partition=held.partition, epoch=held.epoch)
        groups.JoinGroup(join, timeout=TIMEOUT_S)
        self.do("acl revoke holder read topic:held.lost")
        self.assert_denied(lambda: groups.JoinGroup(join, timeout=TIMEOUT_S))
        self.assert_denied(lambda: groups.Heartbeat(group_pb2.HeartbeatRequest(group="held", member="m"), timeout=TIMEOUT_S))

    def test_pending_calls_and_streams_of_members_end_with_the_grant(self):
        groups = self.groups_of(self.make_user("waiter", "read group:waits topic:waits.*"), node=1)
        member = {"group": "waits", "topics": ["waits.*"]}
        first = groups.Poll(group_pb2.PollRequest(member="poll", max_wait_ms=0, **member), timeout=TIMEOUT_S)
        requests = queue.Queue()
        self.addCleanup(requests.put, None)
        requests.put(group_pb2.ConsumeRequest(start={"member": "stream", **member}))
        stream = groups.Consume(iter(requests.get, None), timeout=100)
        join = groups.JoinGroup.future(group_pb2.JoinGroupRequest(member="join", **member, **LONG_SESSION), timeout=100)
        wait_until("all have joined", lambda: len(self.describe("waits").members) == 3)
        poll = groups.Poll.future(group_pb2.PollRequest(member="poll", done=first.token, **member, **LONG_SESSION), timeout=100)
        wait_until("the poll waits", lambda: all(m.session_left_ms > 60_000 for m in self.describe("waits").members if m.member == "poll"))
        self.do("acl revoke waiter read group:waits")
        # Long before their wait is over.
        for call in (lambda: join.result(timeout=20), lambda: poll.result(timeout=20), lambda: list(stream)):
            self.assert_denied(call, 'read group "waits"')

    def test_a_session_is_not_renewed_for_a_lock_or_key_that_was_revoked(self):
        who = self.make_user("locker", "write path:/app/lock path:/app/key path:/app/other")
        stub = coordination_pb2_grpc.CoordinationServiceStub(self.connect(who).channel)
        opening = coordination_pb2.OpenSessionRequest(path="/app", ttl_ms=60_000)
        lock, key, other = (stub.OpenSession(opening, timeout=TIMEOUT_S).session for _ in range(3))
        stub.Lock(coordination_pb2.LockRequest(name="/app/lock", session=lock), timeout=TIMEOUT_S)
        stub.Lock(coordination_pb2.LockRequest(name="/app/other", session=other), timeout=TIMEOUT_S)
        stub.Put(coordination_pb2.PutRequest(key="/app/key", session=key), timeout=TIMEOUT_S)
        renewals = queue.Queue()
        self.addCleanup(renewals.put, None)
        renewals.put(coordination_pb2.KeepAliveStreamRequest(path="/app", session=lock))
        stream = stub.KeepAliveStream(iter(renewals.get, None), timeout=60)
        next(stream)

        def renew(session):
            stub.KeepAlive(coordination_pb2.KeepAliveRequest(path="/app", session=session), timeout=TIMEOUT_S)

        self.do("acl revoke locker write path:/app/lock path:/app/key")
        self.assert_denied(lambda: renew(lock), 'write path "/app/lock"')
        self.assert_denied(lambda: renew(key), 'write path "/app/key"')
        renewals.put(coordination_pb2.KeepAliveStreamRequest())
        self.assert_denied(lambda: next(stream), 'write path "/app/lock"')
        renew(other)

    def test_lock_run_stops_its_command_and_says_why(self):
        who = self.make_user("runner", "write path:/run/job path:/run/other")
        environment = {"PATH": os.environ["PATH"], "FLOTILLA_PROFILE": "none", **who}
        command = [cli(), "-b", self.cluster.addresses(), "lock", "run", "/run/job", "--", "sh", "-c", "echo held; exec sleep 600"]
        with spawn(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as run:
            try:
                self.assertEqual(run.stdout.readline(), "held\n")
                self.do("acl revoke runner write path:/run/job")
                self.assertIn('may not write path "/run/job"', run.communicate(timeout=30)[1])
            finally:
                run.kill()
        self.assertNotEqual(run.returncode, 0)

    # --- What administrators are told

    def test_user_delete_names_what_remains_and_acl_list_marks_it(self):
        self.do("user create x")
        self.do("user create helpdesk")
        self.do("acl grant helpdesk alter user:x user:helpdesk topic:never")
        told = self.attempt("user delete x --yes").stderr
        self.assertIn("cert revoke", told)
        self.assertIn('"helpdesk" may alter user "x"', told)
        rows = [line.split(None, 4)[3:] for line in self.do("acl list helpdesk").splitlines()[1:]]
        self.assertEqual(rows, [["user:x", "no such user"], ["user:helpdesk", "-"], ["topic:never", "no such topic"]])
        self.assertIn('"helpdesk" may alter user "x"', json.loads(self.do("user create x -o json"))["warnings"][0])

    def test_a_grant_on_a_prefix_prints_its_matches(self):
        for topic in ("foo.a", "foobar"):
            self.client.create_topic(topic)
        self.do("user create fool")
        self.do("kv put /foo/a v")
        told = self.attempt("acl grant fool read,describe topic:foo* user:foo*").stderr
        for part in ("topic:foo* matches now: foo.a, foobar\n", "user:foo* matches now: fool\n", "topic:foo* ends inside a word"):
            self.assertEqual(told.count(part), 1, told)
        told = self.attempt("acl grant fool read topic:foo.* group:foo.* path:/foo/*").stderr.splitlines()
        self.assertEqual(told[1:], ["topic:foo.* matches now: foo.a", "group:foo.* matches nothing now", "path:/foo/* matches now: /foo/a"])

    def test_a_denial_for_everybody_warns_and_its_topic_stays_hidden(self):
        nosy = self.make_user("nosy")
        self.addCleanup(self.do, "acl revoke * --deny admin topic:layoffs")
        self.assertRegex(self.attempt("acl grant * --deny admin topic:layoffs").stderr, 'warning: .*`cluster health`.* from "root"')
        checked = self.attempt("acl check nosy read topic:*", nosy)
        self.assertEqual((checked.returncode, "layoffs" in checked.stdout), (6, False))
        self.assertIn("layoffs", self.attempt("acl check nosy read topic:*").stdout)

    # --- Who the caller is

    def test_certificate_rules_that_unmap_the_caller_need_a_key_or_force(self):
        rules = "auth set --certificate-rule uri:spiffe://example.org/*"
        self.assertIn("would lock out the caller", self.attempt(rules).stderr)
        keyed = self.make_user("keyed", "admin cluster")
        self.addCleanup(self.do, "auth set --certificate-rule cn:*", keyed)
        self.do(rules + " --force")
        self.assertEqual(self.attempt("auth whoami").returncode, 6)
        self.do("auth set --certificate-rule dns:*", keyed)

    def test_an_identity_on_the_command_line_outranks_the_environment(self):
        root, exported = self.secured.by_certificate("root"), self.make_user("exported")
        as_root = f"auth whoami --cert {root['FLOTILLA_CERT']} --key {root['FLOTILLA_KEY']}"
        self.assertEqual(self.do("auth whoami", {**root, **exported}), "exported\n")
        self.assertEqual(self.do(as_root, exported), "root\n")
        self.assertEqual(self.do(as_root, {**self.secured.anonymous, "FLOTILLA_USER": "exported", "FLOTILLA_PASSWORD": "wrong"}), "root\n")
        self.do("user create typed --new-password-file -", typed="correct horse")
        self.assertEqual(self.do("auth whoami --password-file -", {**exported, "FLOTILLA_USER": "typed"}, "correct horse"), "typed\n")

    def test_workers_with_an_old_password_do_not_block_another_user_at_their_address(self):
        self.do("user create fresh --new-password-file -", typed="correct horse")
        logins = security_pb2_grpc.LoginServiceStub(self.connect(self.secured.anonymous).channel)
        limited, done = threading.Event(), threading.Event()

        def login(user):
            return outcome_of(lambda: logins.Login(security_pb2.LoginRequest(user=user, password="correct horse"), timeout=30))

        def stale_worker():
            while not done.wait(0.02):
                if login("stale") == "OVERLOADED":
                    limited.set()

        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            for _ in range(12):
                pool.submit(stale_worker)
            try:
                self.assertTrue(limited.wait(60))
                self.assertEqual([login("fresh") for _ in range(20)], ["OK"] * 20)
            finally:
                done.set()

    def test_a_lower_default_retention_warns_of_topics_that_the_caller_may_not_describe(self):
        operator = self.make_user("operator", "alter cluster")
        command, warning = "cluster config --retention 1h --dry-run", "topics that you may not describe"
        self.assertIn(warning, self.attempt(command, operator).stderr)
        self.do("acl grant operator describe topic:*")
        wait_until("the warning ends", lambda: warning not in self.attempt(command, operator).stderr)


if __name__ == "__main__":
    main()
