"""A session of CoordinationService that is renewed in the background. Shared by cron.py and leader.py."""
import contextlib
import os
import signal
import socket
import threading
import time
from typing import Iterator

from brokers import Brokers
from flotilla.v1 import coordination_pb2 as pb
from flotilla.v1.coordination_pb2_grpc import CoordinationServiceStub as Stub

TTL_S = 10


@contextlib.contextmanager
def session(addresses: str, path: str) -> Iterator[str]:
    """SIGALRM ends the program before the session can run out, and so before anybody else gets its locks."""
    done = threading.Event()

    def renew() -> None:
        sent = time.monotonic()
        brokers.call(lambda channel: Stub(channel).KeepAlive, pb.KeepAliveRequest(path=path, session=opened), 1)
        signal.setitimer(signal.ITIMER_REAL, max(sent + 0.9 * TTL_S - time.monotonic(), 0.001))

    def keep_renewing() -> None:
        while not done.wait(TTL_S / 5):
            renew()

    with Brokers(addresses) as brokers:
        request = pb.OpenSessionRequest(path=path, ttl_ms=TTL_S * 1000, owner=f"{socket.gethostname()}:{os.getpid()}")
        opened = brokers.call(lambda channel: Stub(channel).OpenSession, request).session
        renew()
        renewer = threading.Thread(target=keep_renewing)
        renewer.start()
        try:
            yield opened
        finally:
            done.set()
            renewer.join()
            brokers.call(lambda channel: Stub(channel).CloseSession, pb.CloseSessionRequest(path=path, session=opened))
            signal.setitimer(signal.ITIMER_REAL, 0)
