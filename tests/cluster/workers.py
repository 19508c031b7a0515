"""Members of a consumer group, written as group.proto says: some poll and commit with the next poll, some are
self-fetching (JoinGroup), and some take records from a stream."""
import collections
import queue
import threading
import uuid

import grpc

from brokers import error_of
from flotilla.v1 import consume_pb2, errors_pb2, group_pb2, group_pb2_grpc

SESSION_MS = 5000


class Member:
    """One member, in a thread of its own, at one node after the other."""

    def __init__(self, nodes, group, topic, **request):
        self.handled = []  # (partition, offset) in the order in which they were handled
        self.notices = []
        self.failure = None
        self.member = str(uuid.uuid4())
        self._nodes = list(nodes)
        self._request = {"group": group, "topics": [topic], "session_ms": SESSION_MS, "max_wait_ms": 1000, **request}
        self._end = threading.Event()
        self._leaves = True
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self):
        raise NotImplementedError

    def _stop_for(self, error):
        """Whether the error ends this member, as its `retry` says."""
        known = error_of(error)
        if known is None or known.retry != errors_pb2.RETRY_NEVER:
            return False
        self.failure = known
        return True

    def stop(self):
        self._end.set()
        self._thread.join()

    def die(self):
        """Stops without leaving the group or committing its delivered records."""
        self._leaves = False
        self._end.set()


class Worker(Member):
    """Polls."""

    def _run(self):
        done, at = b"", 0
        while not self._end.is_set():
            try:
                stub = group_pb2_grpc.GroupServiceStub(self._nodes[at % len(self._nodes)].client.channel)
                answer = stub.Poll(group_pb2.PollRequest(member=self.member, done=done, **self._request), timeout=15)
            except grpc.RpcError as error:
                if self._stop_for(error):
                    return
                at += 1
                self._end.wait(0.05)
                continue
            if self._end.is_set() and not self._leaves:
                return  # it died before committing these records
            self.handled += [(record.partition, record.offset) for record in answer.records]
            self.notices += answer.notices
            done = answer.token
        if self._leaves:
            stub = group_pb2_grpc.GroupServiceStub(self._nodes[at % len(self._nodes)].client.channel)
            stub.LeaveGroup(
                group_pb2.LeaveGroupRequest(group=self._request["group"], member=self.member, done=done), timeout=15
            )


class Reader(Member):
    """Joins, fetches from its partitions, and commits."""

    def _run(self):
        held, at = {}, 0  # (topic id, partition) -> [epoch, the next offset]
        while not self._end.is_set():
            client = self._nodes[at % len(self._nodes)].client
            try:
                self._join(client, held)
                self._read(client, held)
            except grpc.RpcError as error:
                if error_of(error) is not None and error_of(error).reason == errors_pb2.ERROR_REASON_FENCED:
                    held.clear()  # a partition was reassigned; JoinGroup returns what is left
                elif self._stop_for(error):
                    return
                at += 1
                self._end.wait(0.05)
        if self._leaves:
            groups = group_pb2_grpc.GroupServiceStub(self._nodes[at % len(self._nodes)].client.channel)
            groups.LeaveGroup(group_pb2.LeaveGroupRequest(group=self._request["group"], member=self.member), timeout=15)

    def _join(self, client, held):
        rows = [
            group_pb2.HeldPartition(topic={"topic_id": topic}, partition=partition, epoch=epoch)
            for (topic, partition), (epoch, _) in held.items()
        ]
        # Everything is committed at this point, so the member releases revoked partitions at once.
        request = {**self._request, "max_wait_ms": 0 if held else 1000}
        groups = group_pb2_grpc.GroupServiceStub(client.channel)
        answer = groups.JoinGroup(group_pb2.JoinGroupRequest(member=self.member, held=rows, **request), timeout=15)
        self.notices += answer.notices
        mine = {(row.topic.topic_id, row.partition): row for row in answer.partitions if not row.revoked}
        for key in set(held) - set(mine):
            del held[key]
        for key, row in mine.items():
            if key not in held or held[key][0] != row.epoch:
                held[key] = [row.epoch, row.offset]

    def _read(self, client, held):
        if not held:
            return
        positions = [
            consume_pb2.FetchPartition(topic={"topic_id": topic}, partition=partition, start={"offset": following})
            for (topic, partition), (_, following) in held.items()
        ]
        answer = client.consume.Fetch(consume_pb2.FetchRequest(partitions=positions, max_wait_ms=200), timeout=15)
        if self._end.is_set() and not self._leaves:
            return  # it died before committing these records
        commits = []
        for fetched in answer.partitions:
            key = (fetched.topic.topic_id, fetched.partition)
            if fetched.HasField("error") or fetched.next_offset == held[key][1]:
                continue
            self.handled += [(fetched.partition, offset) for offset in range(held[key][1], fetched.next_offset)]
            held[key][1] = fetched.next_offset
            commits.append(
                group_pb2.GroupOffset(
                    topic=fetched.topic, partition=fetched.partition, offset=fetched.next_offset, epoch=held[key][0]
                )
            )
        if commits:
            request = group_pb2.CommitOffsetsRequest(group=self._request["group"], member=self.member, offsets=commits)
            group_pb2_grpc.GroupServiceStub(client.channel).CommitOffsets(request, timeout=15)


class Streamer(Member):
    """Takes records from a stream, and opens it again at the next node when it breaks."""

    def __init__(self, *arguments, **request):
        self.assigned = 0  # partitions, ever
        self._said = queue.Queue()
        super().__init__(*arguments, **request)

    def _words(self):
        """Yields the client's messages and heartbeats."""
        said = self._said
        while said is self._said:
            try:
                word = said.get(timeout=SESSION_MS / 4000)
            except queue.Empty:
                word = group_pb2.ConsumeRequest()
            if word is None:
                return
            yield word

    def _run(self):
        start = {key: value for key, value in self._request.items() if key != "max_wait_ms"}
        at = 0
        while not self._end.is_set():
            self._said = queue.Queue()
            self._said.put(group_pb2.ConsumeRequest(start=group_pb2.ConsumeStart(member=self.member, **start)))
            groups = group_pb2_grpc.GroupServiceStub(self._nodes[at % len(self._nodes)].client.channel)
            call = groups.Consume(self._words())
            epochs = {}
            try:
                for event in call:
                    if self._end.is_set() and not self._leaves:
                        call.cancel()
                        return
                    self._hear(event, epochs)
            except grpc.RpcError as error:
                if self._stop_for(error):
                    return
            at += 1
            self._end.wait(0.05)

    def _hear(self, event, epochs):
        kind = event.WhichOneof("event")
        if kind == "assigned":
            self.assigned += 1
            epochs[event.assigned.partition] = event.assigned.epoch
        elif kind == "revoked":  # all that came before it was committed
            row = event.revoked
            held = group_pb2.HeldPartition(topic=row.topic, partition=row.partition, epoch=row.epoch)
            self._said.put(group_pb2.ConsumeRequest(released=[held]))
        elif kind == "batches":
            fetched = event.batches
            self.handled += [(fetched.partition, offset) for offset in range(fetched.start_offset, fetched.next_offset)]
            commit = group_pb2.GroupOffset(
                topic=fetched.topic,
                partition=fetched.partition,
                offset=fetched.next_offset,
                epoch=epochs[fetched.partition],
            )
            self._said.put(group_pb2.ConsumeRequest(commits=[commit]))
        elif kind == "notice":
            self.notices.append(event.notice)

    def stop(self):
        self._end.set()
        self._said.put(group_pb2.ConsumeRequest(leave=True))
        self._thread.join()


def times_handled(workers):
    return collections.Counter(key for worker in workers for key in list(worker.handled))
