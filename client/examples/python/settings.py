#!/usr/bin/python3
"""Settings that are always up to date: ./settings.py ADDRESSES PREFIX. Change them with flotilla kv put."""
import sys

import grpc
from brokers import Brokers, error_of
from flotilla.v1 import coordination_pb2 as pb, coordination_pb2_grpc


def follow(brokers: Brokers, prefix: str) -> None:
    entries: dict[str, pb.KeyValue] = {}
    request = pb.WatchRequest(prefix=prefix, with_state=True)
    while True:
        try:
            for news in coordination_pb2_grpc.CoordinationServiceStub(brokers.channel).Watch(request):
                brokers.succeeded()
                known = {} if news.starts_over else entries
                known.update((entry.key, entry) for entry in [*news.state, *news.changes])
                entries = {key: entry for key, entry in known.items() if not entry.deleted}
                request.start_revision = news.next_revision  # 0 until the state is complete
                if news.next_revision and (news.starts_over or news.state or news.changes):
                    print({key: entry.value for key, entry in entries.items()}, flush=True)
        except grpc.RpcError as error:
            brokers.failed(error_of(error))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    follow(Brokers(sys.argv[1]), sys.argv[2])
