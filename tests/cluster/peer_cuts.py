"""Cuts a node off from the other nodes while its clients still reach it. Needs no rights: nodes talk through relays."""
import contextlib
import os
import pathlib
import socket
import threading
import time


class PeerCuts:
    """Make it before the nodes start. While `isolated` is a node, nothing passes between it and the others."""

    def __init__(self, nodes):
        self.isolated = None
        self._looking = threading.Lock()
        self._ports = {}  # by node: when they were looked up, and the ports of its sockets
        self._listeners = [socket.create_server(("127.0.0.1", 0)) for _ in nodes]
        relays = {node: f"127.0.0.1:{listener.getsockname()[1]}" for node, listener in zip(nodes, self._listeners)}
        for node, listener in zip(nodes, self._listeners):
            seeds, listen = node.config_file.read_text().split("listen:\n")
            for seed, relay in relays.items():
                seeds = seeds.replace(seed.peer_address, relay)
            node.config_file.write_text(f"{seeds}listen:\n  advertise_peer: {relays[node]}\n{listen}")
            threading.Thread(target=self._accept, args=(listener, node), daemon=True).start()

    def close(self):
        self.isolated = None
        for listener in self._listeners:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()

    def _accept(self, listener, node):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._relay, args=(listener.accept()[0], node), daemon=True).start()

    def _relay(self, inward, node):
        with contextlib.suppress(OSError), inward, socket.create_connection(("127.0.0.1", node.peer_port)) as onward:
            link = (node, inward.getpeername()[1], time.monotonic())
            back = threading.Thread(target=self._copy, args=(onward, inward, link), daemon=True)
            back.start()
            self._copy(inward, onward, link)
            back.join()

    def _copy(self, source, sink, link):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                while self._is_cut(*link):
                    time.sleep(0.1)
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def _is_cut(self, target, source_port, opened):
        node = self.isolated
        if node is None or node is target:
            return node is target
        with self._looking:
            if node not in self._ports or self._ports[node][0] < opened:
                self._ports[node] = (time.monotonic(), _ports_of(node.process.pid))
            return source_port in self._ports[node][1]


def _ports_of(pid):
    """Too slow to be asked for each new connection."""
    files = set()
    for descriptor in pathlib.Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(OSError):
            files.add(os.readlink(descriptor))
    rows = [row.split() for table in pathlib.Path("/proc/net").glob("tcp*") for row in table.read_text().splitlines()]
    return {int(row[1][-4:], 16) for row in rows if f"socket:[{row[9]}]" in files}
