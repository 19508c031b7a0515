"""Mock brokers on loopback."""

import concurrent.futures
import queue
import threading
import time

import grpc

from flotilla.v1 import admin_pb2, admin_pb2_grpc, cluster_pb2, cluster_pb2_grpc, consume_pb2, consume_pb2_grpc, group_pb2, group_pb2_grpc
from flotilla.v1 import errors_pb2, produce_pb2, produce_pb2_grpc, security_pb2, security_pb2_grpc, transaction_pb2, transaction_pb2_grpc
from nodes import wait_until


class MockBroker(
    produce_pb2_grpc.ProduceServiceServicer, admin_pb2_grpc.AdminServiceServicer, transaction_pb2_grpc.TransactionServiceServicer
):
    """It takes records, stores none, and notes what it was sent.

    `refusals`: the error with which a batch is answered the first time, by its sequence. On a stream, that response waits
    until `in_flight` batches are unanswered.
    """

    def __init__(self, credentials=None, refusals=None, delay_s=0.0, in_flight=1, host="127.0.0.1", port=0):
        self.calls = []  # (name, the value of `authorization`)
        self.racks = set()  # the values of `flotilla-rack`
        self.arrivals = []  # (sequence, time, request)
        self.written = []  # sequences
        self.commits = []  # requests; the response to the first one is lost
        self.refused_at = None
        self.unanswered_most = 0
        self._refusals = dict(refusals or {})
        self._delay_s = delay_s
        self._in_flight = in_flight
        self._server = grpc.server(concurrent.futures.ThreadPoolExecutor(8))
        produce_pb2_grpc.add_ProduceServiceServicer_to_server(self, self._server)
        admin_pb2_grpc.add_AdminServiceServicer_to_server(self, self._server)
        transaction_pb2_grpc.add_TransactionServiceServicer_to_server(self, self._server)
        if credentials is None:
            port = self._server.add_insecure_port(f"{host}:{port}")
        else:
            port = self._server.add_secure_port(f"{host}:{port}", credentials)
        self.address = f"{host}:{port}"

    def __enter__(self):
        self._server.start()
        return self

    def __exit__(self, *_):
        self.stop()

    def stop(self, grace_s=None):
        self._server.stop(grace_s).wait()

    def GetConfig(self, request, context):
        self._note("GetConfig", context)
        return admin_pb2.GetConfigResponse()

    def InitProducer(self, request, context):
        self._note("InitProducer", context)
        return produce_pb2.InitProducerResponse(producer_id=2**53 + 1, partition_count=1)

    def Produce(self, request, context):
        self._note("Produce", context)
        self._arrive(request)
        return self._answer(request)

    def ProduceStream(self, requests, context):
        self._note("ProduceStream", context)
        waiting = queue.SimpleQueue()
        threading.Thread(target=self._read, args=[requests, waiting], daemon=True).start()
        for one in iter(waiting.get, None):
            if one.request.items[0].batch.base_sequence in self._refusals:
                wait_until(f"{self._in_flight} batches are in flight", lambda: 1 + waiting.qsize() >= self._in_flight)
            response = self._answer(one.request)
            self.unanswered_most = max(self.unanswered_most, 1 + waiting.qsize())
            yield produce_pb2.ProduceStreamResponse(heartbeat={})
            yield produce_pb2.ProduceStreamResponse(correlation_id=one.correlation_id, response=response)
            if response.results[0].HasField("error"):
                return

    def Commit(self, request, context):
        self.commits.append(request)
        if len(self.commits) == 1:
            context.abort(grpc.StatusCode.UNAVAILABLE, "the connection broke")
        return transaction_pb2.CommitResponse(committed=True)

    def _read(self, requests, waiting):
        try:
            for one in requests:
                self._arrive(one.request)
                waiting.put(one)
        except grpc.RpcError:
            pass  # the client has cancelled the stream
        waiting.put(None)

    def _note(self, name, context):
        self.calls.append((name, dict(context.invocation_metadata()).get("authorization")))
        self.racks.add(dict(context.invocation_metadata()).get("flotilla-rack"))

    def _arrive(self, request):
        self.arrivals.append((request.items[0].batch.base_sequence, time.monotonic(), request))

    def _answer(self, request):
        time.sleep(self._delay_s)
        sequence = request.items[0].batch.base_sequence
        if sequence in self._refusals:
            self.refused_at = time.monotonic()
            return produce_pb2.ProduceResponse(results=[{"error": self._refusals.pop(sequence)}])
        self.written.append(sequence)
        placement = {"base_offset": sequence, "record_count": len(request.items[0].batch.records.records)}
        return produce_pb2.ProduceResponse(results=[{"placements": [placement]}], partition_count=1)


class ClusterBroker(MockBroker, cluster_pb2_grpc.ClusterServiceServicer):
    """It advertises `addresses`, after it has answered GetMetadata `failures` times with a transient error."""

    def __init__(self, addresses=(), failures=0):
        super().__init__()
        self.advertised = threading.Event()
        self._nodes = [{"client_address": address} for address in (self.address, *addresses)]
        self._failures = failures
        cluster_pb2_grpc.add_ClusterServiceServicer_to_server(self, self._server)

    def GetServerInfo(self, request, context):
        return cluster_pb2.GetServerInfoResponse(cluster_id="one")

    def GetMetadata(self, request, context):
        if self._failures:
            self._failures -= 1
            context.abort(grpc.StatusCode.UNAVAILABLE, "not now")
        self.advertised.set()
        return cluster_pb2.GetMetadataResponse(cluster_id="one", nodes=self._nodes)


class LoginBroker(MockBroker, security_pb2_grpc.LoginServiceServicer):
    """It issues token-1, token-2 and so on for any JWT that does not start with `expired`. Other calls need a valid token.

    `revoke_at`: sequences at which a stream revokes all tokens, and whether it reports that in a `response` or in its `status`.
    """

    def __init__(self, credentials, lifetime_ms=600_000, revoke_at=None):
        super().__init__(credentials)
        self.logins = []  # requests
        self.refusals = []  # the reasons for the next logins; None accepts one
        self.valid = set()  # values of `authorization`
        self._lifetime_ms = lifetime_ms
        self._revoke_at = dict(revoke_at or {})
        security_pb2_grpc.add_LoginServiceServicer_to_server(self, self._server)

    def Login(self, request, context):
        super()._note("Login", context)
        self.logins.append(request)
        if self.refusals and (reason := self.refusals.pop(0)):
            self._abort(context, reason, "not now")
        if request.provider_token.startswith("expired"):
            self._abort(context, "UNAUTHENTICATED", "the JWT has expired")
        token = f"token-{len(self.logins)}"
        self.valid.add(f"Bearer {token}")
        return security_pb2.LoginResponse(token=token, lifetime_ms=self._lifetime_ms)

    def ProduceStream(self, requests, context):
        self._note("ProduceStream", context)
        for one in requests:
            if report := self._revoke_at.pop(one.request.items[0].batch.base_sequence, None):
                self.valid.clear()
            if report == "status":
                self._note("ProduceStream", context)
            outcome = {"response": self._answer(one.request)} if self._is_valid(context) else {"error": self._error("UNAUTHENTICATED")}
            yield produce_pb2.ProduceStreamResponse(correlation_id=one.correlation_id, **outcome)

    def _is_valid(self, context):
        return dict(context.invocation_metadata()).get("authorization") in self.valid

    def _note(self, name, context):
        super()._note(name, context)
        if not self._is_valid(context):
            self._abort(context, "UNAUTHENTICATED")

    def _error(self, reason, message="the token has expired"):
        code, retry = (16, "RETRY_NEVER") if reason == "UNAUTHENTICATED" else (14, "RETRY_SAFE")
        return errors_pb2.Error(code=code, reason=f"ERROR_REASON_{reason}", retry=retry, message=message)

    def _abort(self, context, *cause):
        error = self._error(*cause)
        context.set_trailing_metadata([("flotilla-error-bin", error.SerializeToString())])
        context.abort(next(code for code in grpc.StatusCode if code.value[0] == error.code), error.message)


class CompactingBroker(MockBroker, consume_pb2_grpc.ConsumeServiceServicer, group_pb2_grpc.GroupServiceServicer):
    """It assigns one partition, whose values are their offsets, and removes a tombstone after the first record was fetched.
    A real broker waits a minute for that."""

    READ_SINCE_MS = 1_700_000_000_000

    def __init__(self, topic):
        super().__init__()
        self._topic = {"name": topic, "topic_id": "0" * 32}
        consume_pb2_grpc.add_ConsumeServiceServicer_to_server(self, self._server)
        group_pb2_grpc.add_GroupServiceServicer_to_server(self, self._server)

    def JoinGroup(self, request, context):
        return group_pb2.JoinGroupResponse(partitions=[{"topic": self._topic, "epoch": 1}])

    def Heartbeat(self, request, context):
        return group_pb2.HeartbeatResponse()

    def LeaveGroup(self, request, context):
        return group_pb2.LeaveGroupResponse()

    def Fetch(self, request, context):
        (wanted,) = request.partitions
        if wanted.read_since_ms == self.READ_SINCE_MS:
            error = {"reason": "ERROR_REASON_READ_TOO_LONG", "retry": "RETRY_NEVER", "message": "tombstones were removed"}
            return consume_pb2.FetchResponse(partitions=[{"topic": self._topic, "error": error}])
        offset = wanted.start.offset
        batch = {"base_offset": offset, "record_count": 1, "records": {"records": [{"value": b"%d" % offset}]}}
        fetched = {"start_offset": offset, "batches": [batch], "next_offset": offset + 1, "read_since_ms": self.READ_SINCE_MS + offset}
        return consume_pb2.FetchResponse(partitions=[{"topic": self._topic, **fetched}])
