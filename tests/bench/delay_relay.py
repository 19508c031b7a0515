#!/usr/bin/python3
"""A long link on loopback: delay_relay.py LISTEN_PORT TARGET_PORT ROUND_TRIP_MS. It limits no bandwidth, and loses nothing."""
import contextlib
import queue
import socket
import sys
import threading
import time


def receive(source, pieces, delay_s):
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 20):
            pieces.put((time.monotonic() + delay_s, data))
    pieces.put((time.monotonic() + delay_s, b""))


def forward(source, target, delay_s):
    pieces = queue.SimpleQueue()
    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    threading.Thread(target=receive, args=(source, pieces, delay_s), daemon=True).start()
    with contextlib.suppress(OSError):
        while True:
            due, data = pieces.get()
            time.sleep(max(0, due - time.monotonic()))
            if not data:
                break
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


def main():
    listen_port, target_port, round_trip_ms = map(int, sys.argv[1:])
    listener = socket.create_server(("127.0.0.1", listen_port))
    print("ready", flush=True)
    while True:
        client, _ = listener.accept()
        try:
            server = socket.create_connection(("127.0.0.1", target_port))
        except OSError:
            client.close()
            continue
        for ends in ((client, server), (server, client)):
            threading.Thread(target=forward, args=(*ends, round_trip_ms / 2000), daemon=True).start()


if __name__ == "__main__":
    main()
