"""Every call of the API, by a caller without identity, with a wrong one, without permission, and with just enough."""
import importlib
import pkgutil

import grpc

import flotilla.v1
from access_scene import AccessScene
from brokers import error_of
from calls import TIMEOUT_S, reason_name
from flotilla.v1 import security_pb2, security_pb2_grpc
from scene import main

TOPIC = {"topic": {"name": "t"}}
PARTITION = {"partition": TOPIC}
GROUP = {"group": "g"}
MEMBER = {**GROUP, "topics": ["t"]}
QUEUE = {"queue": "q"}
DEAD_LETTERS = {"settings": {"dead_letter_topic": "d"}}
NODE = {"node_id": 99}
USER = {"user": "u"}
ITEM = {**TOPIC, "items": [{"batch": {"records": {"records": [{"value": b"v"}]}}}]}
ADMIN = "admin cluster"
LOOKS = "describe cluster, describe topic:*"
ALTERS = "alter cluster, describe topic:*"
ANY_USER = ""

# The grants that a call takes, and a request. What requests name does not exist, so that they change nothing.
CALLS = {
    "GetIdentity GetServerInfo ListTopics ListGroups ListQueues ListRoots ListTransactions ListUsers": (ANY_USER, {}),
    "InitProducer RaiseFence": ("write topic:t", TOPIC),
    "Produce": ("write topic:t", ITEM),
    "ProduceStream": ("write topic:t", {"correlation_id": 1, "request": ITEM}),
    "Fetch": ("read topic:t", {"partitions": [TOPIC]}),
    "Subscribe": ("read topic:t", {"topics": [TOPIC]}),
    "GrantCredit": ("read topic:t", {}),
    "ListOffsets": ("describe topic:t", {"items": [TOPIC]}),
    "Lookup Scan": ("read topic:t", TOPIC),
    "Poll JoinGroup": ("read group:g, read topic:t", MEMBER),
    "Consume": ("read group:g, read topic:t", {"start": MEMBER}),
    "ConsumerHeartbeat": ("read group:g, read topic:t", {**GROUP, "topics": {"names": ["t"]}}),
    "Heartbeat LeaveGroup JoinClassic SyncClassic": ("read group:g", GROUP),
    "CommitOffsets": ("read group:g, read topic:t", {**GROUP, "offsets": [TOPIC]}),
    "GetGroup": ("describe group:g", GROUP),
    "GetOffsets": ("describe group:g, describe topic:t", {**GROUP, **TOPIC}),
    "ResetOffsets DeleteOffsets": ("alter group:g, describe topic:t", {**GROUP, **TOPIC}),
    "DeleteGroup": ("delete group:g", GROUP),
    "Take CreateQueue": ("read queue:q, read topic:t, write topic:d", {**QUEUE, **DEAD_LETTERS, "topics": ["t"]}),
    "Settle": ("read queue:q", QUEUE),
    "GetQueue ExportQueue": ("describe queue:q", QUEUE),
    "AlterQueue": ("alter queue:q, write topic:d", {**QUEUE, **DEAD_LETTERS}),
    "RedriveQueue": ("alter queue:q", QUEUE),
    "DeleteQueue": ("delete queue:q", QUEUE),
    "ImportQueue": ("alter queue:q, read topic:t", {"state": {**QUEUE, "sources": [{"topic": "t"}]}}),
    "Commit": ("write topic:t, read group:g", {**GROUP, "writes": [ITEM]}),
    "InitTransactions Begin End": ("write transactional_id:x", {"transactional_id": "x"}),
    "GetTransaction": ("describe transactional_id:x", {"transactional_id": "x"}),
    "AbortTransaction": ("alter transactional_id:x", {"transactional_id": "x"}),
    "CreateTopic": ("create topic:t", {**TOPIC, "validate_only": True}),
    "GetTopic ListPartitions GetTopicUsage": ("describe topic:t", TOPIC),
    "DeleteTopic": ("delete topic:t", TOPIC),
    "UndeleteTopic": ("create topic:t, read topic:t, create topic:new", {**TOPIC, "new_name": "new"}),
    "SetReplicationFactor AddPartitions SetTopicMode": ("alter topic:t", TOPIC),
    "TrimPartition": ("delete topic:t", PARTITION),
    "MovePartition RebuildReplica CancelMove TransferLeadership": ("alter cluster, describe topic:t", PARTITION),
    "GetQuorum DescribeProducers": ("describe topic:t", PARTITION),
    "GetConfig": ("describe topic:t", {"resource": TOPIC}),
    "UpdateConfig": ("alter cluster", {"resource": {"cluster": True}}),
    "GetMetadata WatchMetadata": ("describe topic:t", {"topics": [{"name": "t"}]}),
    "ListMoves ListNodes GetHealth GetNode CheckSafeToStop": (LOOKS, {}),
    "DrainNode UndrainNode DecommissionNode RecommissionNode RemoveNode": (ALTERS, NODE),
    "StartBalance": (ALTERS, {"validate_only": True}),
    "GetBalance GetRackTraffic": ("describe cluster", {}),
    "CancelBalance": ("alter cluster", {}),
    "InitCluster RaiseFeatureLevel UnsafeRecoverPartition GetAuth UpdateAuth": (ADMIN, {}),
    "AddGrants RemoveGrants ListGrants SetQuota ListQuotas ListAuditEvents": (ADMIN, {}),
    "ExportAccess ImportAccess SetProvider DeleteProvider": (ADMIN, {}),
    "CreateUser": ("create user:u", {**USER, "password": "short"}),
    "UpdateUser CreateApiKey DeleteApiKey": ("alter user:u", USER),
    "DeleteUser": ("delete user:u", USER),
    "CheckAccess": ("describe user:u", USER),
    "Authenticate LoginScram": ("impersonate user:u", {}),
    "OpenSession KeepAlive KeepAliveStream CloseSession": ("write path:/p/l", {"path": "/p"}),
    "Lock Unlock Campaign Resign": ("write path:/p/l", {"name": "/p/l"}),
    "ForceUnlock": ("admin path:/p/l", {"name": "/p/l"}),
    "DescribeLock ObserveLeader": ("read path:/p/l", {"name": "/p/l"}),
    "ListLocks Range": ("read path:/p/*", {"prefix": "/p/"}),
    "Put Delete": ("write path:/p/k", {"key": "/p/k"}),
    "Get": ("read path:/p/k", {"key": "/p/k"}),
    "Watch": ("read path:/p/*", {"prefix": "/p/", "with_state": True}),
    "Transact": ("read path:/p/a, write path:/p/b", {"conditions": [{"key": "/p/a"}], "writes": [{"key": "/p/b"}]}),
}


def all_methods():
    """{name: (descriptor, the module of its messages)}"""
    names = [module.name for module in pkgutil.iter_modules(flotilla.v1.__path__) if module.name.endswith("_pb2")]
    modules = [importlib.import_module(f"flotilla.v1.{name}") for name in names]
    services = [(service, module) for module in modules for service in module.DESCRIPTOR.services_by_name.values()]
    return {method.name: (method, module) for service, module in services for method in service.methods}


def grant_of(text):
    action, resource = text.split()
    kind, _, name = resource.partition(":")
    what = {"action": f"ACTION_{action.upper()}", "kind": f"RESOURCE_KIND_{kind.upper()}"}
    return security_pb2.Grant(name=name.rstrip("*"), prefix=name.endswith("*"), **what)


class AccessCallsTest(AccessScene):
    def setUp(self):
        super().setUp()
        self.methods = all_methods()
        self.channels = [self.connect(self.secured.anonymous, node).channel for node in self.nodes]
        self.keys = {}

    def key_with(self, grants):
        """The key of a user that has these grants and no others."""
        if tuple(grants) not in self.keys:
            stub, user = security_pb2_grpc.SecurityServiceStub(self.client.channel), f"user{len(self.keys)}"
            stub.CreateUser(security_pb2.CreateUserRequest(user=user), timeout=TIMEOUT_S)
            if grants:
                request = security_pb2.AddGrantsRequest(subject=user, grants=map(grant_of, grants))
                stub.AddGrants(request, timeout=TIMEOUT_S)
            made = stub.CreateApiKey(security_pb2.CreateApiKeyRequest(user=user), timeout=TIMEOUT_S)
            self.keys[tuple(grants)] = made.key
        return self.keys[tuple(grants)]

    def call(self, name, fields, key):
        """The reason of the error, wherever the first answer has it, or "OK". Nodes take turns."""
        method, module = self.methods[name]
        self.channels.append(self.channels.pop(0))
        stream = self.channels[0].unary_stream(f"/{method.containing_service.full_name}/{name}")(
            getattr(module, f"{name}Request")(**fields).SerializeToString(),
            metadata=[("authorization", f"Bearer {key}")] if key else None,
            timeout=TIMEOUT_S,
        )
        try:
            answer = getattr(module, f"{name}Response").FromString(next(stream, b""))
        except grpc.RpcError as failure:
            return reason_name(error_of(failure))
        finally:
            stream.cancel()
        if name == "Fetch":
            return reason_name(answer.partitions[0].error)
        return reason_name(answer.error) if name == "ProduceStream" else "OK"

    def test_the_table_has_every_call(self):
        self.assertCountEqual(" ".join(CALLS).split() + ["Login", "ListSignInProviders", "ExplainToken"], self.methods)

    def test_each_call_takes_its_grants_and_no_more(self):
        wrong_key = self.key_with([]).replace("user0", "root")
        for names, (text, fields) in CALLS.items():
            grants = text.split(", ") if text else []
            for name in names.split():
                with self.subTest(name):
                    self.assertEqual(self.call(name, fields, None), "UNAUTHENTICATED")
                    self.assertEqual(self.call(name, fields, wrong_key), "UNAUTHENTICATED")
                    for missing in grants:
                        too_few = [grant for grant in grants if grant != missing]
                        if not missing.startswith("describe"):
                            too_few.append("describe " + missing.split()[1])
                        self.assertEqual(self.call(name, fields, self.key_with(too_few)), "PERMISSION_DENIED", missing)
                    not_served = ("UNAUTHENTICATED", "PERMISSION_DENIED", "UNSUPPORTED", "UNSPECIFIED")
                    self.assertNotIn(self.call(name, fields, self.key_with(grants)), not_served)


if __name__ == "__main__":
    main()
