#!/usr/bin/python3
"""A service of which one instance works while the others stand by: ./leader.py ADDRESSES NAME"""
import sys
import time

import grpc
from brokers import Brokers, error_of
from flotilla.v1 import coordination_pb2 as pb
from flotilla.v1.coordination_pb2_grpc import CoordinationServiceStub as Stub
from held import session


def serve(addresses: str, name: str) -> None:
    with session(addresses, "/service") as ours, Brokers(addresses) as brokers:
        request = pb.CampaignRequest(name="/service/leader", session=ours, value=name.encode(), keep_place=True)
        token = 0
        while not token:
            try:
                token = Stub(brokers.channel).Campaign(request, timeout=3).token
            except grpc.RpcError as error:  # ABORTED: another one still leads
                brokers.succeeded() if error.code() == grpc.StatusCode.ABORTED else brokers.failed(error_of(error))
        while True:
            print(f"{name} leads with token {token}", flush=True)
            time.sleep(1)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    serve(*sys.argv[1:])
