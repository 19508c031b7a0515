"""Listings that answer for many resources in one call: topic statistics, lag, roots, grants, and the newest audit events."""
import json

from access_scene import AccessScene
from calls import TIMEOUT_S
from flotilla.v1 import admin_pb2, coordination_pb2, coordination_pb2_grpc, group_pb2, group_pb2_grpc, security_pb2, security_pb2_grpc
from nodes import wait_until
from scene import main


def pages_of(call, request):
    pages = [call(request, timeout=TIMEOUT_S)]
    while pages[-1].next_page_token:
        request.page_token = pages[-1].next_page_token
        pages.append(call(request, timeout=TIMEOUT_S))
    return pages


class ListingsTest(AccessScene):
    def commit(self, group, *offsets):
        """`offsets` are (topic, partition, offset)."""
        rows = [{"topic": {"name": topic}, "partition": partition, "offset": offset} for topic, partition, offset in offsets]
        request = group_pb2.CommitOffsetsRequest(group=group, offsets=rows)
        group_pb2_grpc.GroupServiceStub(self.client.channel).CommitOffsets(request, timeout=TIMEOUT_S)

    def lags(self, prefix, client=None):
        """{group: (records or None, topics)}"""
        request = group_pb2.ListGroupsRequest(name_prefix=prefix, with_lag=True, page_size=1000)
        listed = group_pb2_grpc.GroupServiceStub((client or self.client).channel).ListGroups(request, timeout=TIMEOUT_S)
        known = {row.group for row in listed.groups if row.HasField("lag") and row.lag.partitions_unknown == 0}
        return {row.group: (row.lag.lag_records if row.group in known else None, list(row.topics)) for row in listed.groups}

    def test_topic_statistics_are_summed_over_the_leaders(self):
        self.client.create_topic("stats.busy", 3)
        self.client.create_topic("stats.idle", 1)
        for partition in range(3):
            self.assert_written(self.client.write("stats.busy", 100 * b"a", 100 * b"b", partition=partition))
        self.client.fetch("stats.busy")
        request = admin_pb2.ListTopicsRequest(name_prefix="stats.", with_stats=True)

        def stats():
            return self.client.admin.ListTopics(request, timeout=TIMEOUT_S).stats

        wait_until("all leaders answer", lambda: not any(row.partitions_unknown or row.partitions_under_replicated for row in stats()))
        busy, idle = stats()
        self.assertEqual((busy.high_watermark_sum, idle.high_watermark_sum, idle.appended_bytes), (6, 0, 0))
        self.assertGreaterEqual(min(busy.size_bytes, busy.appended_bytes), 600)
        self.assertTrue(200 <= busy.fetched_bytes < 400, busy)
        self.assertGreaterEqual(busy.leader_epoch_sum, 3)
        self.assertRegex(self.do("topic list --stats --prefix stats."), r"stats\.busy +3 +\S+ +6 ")
        request.with_stats = False
        self.assertFalse(stats())

    def test_the_lag_covers_only_the_topics_that_the_caller_may_describe(self):
        for topic in ("lag.open", "lag.secret"):
            self.client.create_topic(topic)
            self.assert_written(self.client.write(topic, *5 * [b"v"]))
        self.commit("lagging", ("lag.open", 0, 3), ("lag.secret", 0, 1))
        wait_until("the lag is measured", lambda: self.lags("lagging") == {"lagging": (6, ["lag.open", "lag.secret"])})
        viewer = self.connect(self.make_user("viewer", "describe group:lagging topic:lag.open"))
        wait_until("the viewer sees its part", lambda: self.lags("lagging", viewer) == {"lagging": (2, ["lag.open"])})
        self.assertRegex(self.do("group list --lag --prefix lagging"), r" 6 +\S+ +lag\.open,lag\.secret")

    def test_the_lag_is_listed_beyond_the_limit_of_the_metrics(self):
        self.client.create_topic("wide", 16, replication_factor=1)
        self.assert_written(self.client.write("wide", b"v", partition=15))
        groups = [f"many{number}" for number in range(200)]  # more than 1,000 committed offsets for one of the three nodes
        for group in groups:
            self.commit(group, *[("wide", partition, 0) for partition in range(16)])
        wait_until("all are measured", lambda: self.lags("many") == {group: (1, ["wide"]) for group in groups})

    def test_roots_are_listed_by_name_in_pages_and_only_if_readable(self):
        stub = coordination_pb2_grpc.CoordinationServiceStub(self.client.channel)
        roots = ["/a", "/a-b", "/a0", *[f"/r{number:02}" for number in range(20)]]
        for key in [f"{root}/{name}" for root in roots for name in "xy"]:
            stub.Put(coordination_pb2.PutRequest(key=key, value=b"v"), timeout=TIMEOUT_S)
        for size in (1, 7):
            pages = pages_of(stub.ListRoots, coordination_pb2.ListRootsRequest(page_size=size))
            self.assertEqual([list(page.roots) for page in pages], [roots[at:at + size] for at in range(0, len(roots), size)])
        reader = self.make_user("reader", "read path:/a/x path:/r1* path:/r02/absent path:/r03/z/*",
                                "--deny read path:/r11*", "write path:/a0/*")
        readable = ["/a", "/r10", *[f"/r{number}" for number in range(12, 20)]]
        wait_until("the reader sees its roots", lambda: json.loads(self.do("kv roots -o json", reader)).get("roots") == readable)

    def test_an_identity_has_each_grant_once_and_no_denial_of_a_hidden_resource(self):
        who = self.make_user("grantee", "read topic:own", "--deny write topic:own topic:hidden")
        self.do("acl grant * read topic:own topic:public")
        grants = json.loads(self.do("auth whoami -o json", who))["grants"]
        self.assertCountEqual([(grant["action"], grant["name"], grant.get("deny", False)) for grant in grants],
                              [("ACTION_READ", "own", False), ("ACTION_WRITE", "own", True), ("ACTION_READ", "public", False)])

    def test_the_audit_log_is_listed_newest_first_back_to_a_time(self):
        for number in range(5):
            self.client.create_topic(f"audited{number}", replication_factor=1)
        wait_until("they are audited", lambda: len(self.audited(detail="audited")) == 5)
        call = security_pb2_grpc.SecurityServiceStub(self.client.channel).ListAuditEvents

        def events(**fields):
            return [event for page in pages_of(call, security_pb2.ListAuditEventsRequest(**fields)) for event in page.events]

        for since_ms in (0, events()[-3].time_ms, 2**62):
            newest_first = {"since_ms": since_ms, "newest_first": True, "page_size": 2}
            wait_until("both orders agree", lambda: events(**newest_first) == events(since_ms=since_ms)[::-1])


if __name__ == "__main__":
    main()
