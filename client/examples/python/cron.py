#!/usr/bin/python3
"""A daily job in the crontab of every machine, done by one of them: ./cron.py ADDRESS"""
import sys
import time

import grpc
from brokers import connect
from flotilla.v1 import coordination_pb2 as pb, coordination_pb2_grpc
from held import session

JOB = "/cron/report"  # the lock, and the key that says when it was last done


def run_once(address: str, today: bytes) -> str:
    stub = coordination_pb2_grpc.CoordinationServiceStub(connect(address))
    with session(address, JOB) as ours:
        try:
            token = stub.Lock(pb.LockRequest(name=JOB, session=ours, try_once=True)).token
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.ABORTED:
                raise
            return "another machine is at it"
        if stub.Get(pb.GetRequest(key=JOB)).entry.value == today:
            return "done already"
        time.sleep(1)  # the work
        stub.Put(pb.PutRequest(key=JOB, value=today, fence={"name": JOB, "token": token}))
        return "done here"


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    print(run_once(sys.argv[1], time.strftime("%F", time.gmtime()).encode()))
