"""A TCP proxy on loopback that can be slow, frozen or down."""

import contextlib
import socket
import threading
import time


class Proxy:
    """Forwards to `target`, "HOST:PORT". `bytes_per_s` limits what comes back, and `upload_bytes_per_s` what goes
    there, over all connections together. `delay_s` holds up each piece of data, in both directions."""

    def __init__(self, target, host="127.0.0.1", port=0, bytes_per_s=None, upload_bytes_per_s=None, delay_s=0):
        self._listener = socket.create_server((host, port))
        self.address = f"{host}:{self._listener.getsockname()[1]}"
        self.accepted = 0  # connections
        self.ended = set()  # of these, by their numbers from 1
        self.refused = 0  # connections, while it was down
        self._target = target.rsplit(":", 1)
        self._bytes_per_s = bytes_per_s
        self._upload_bytes_per_s = upload_bytes_per_s
        self._delay_s = delay_s
        self._link = threading.Lock()
        self._sockets = []
        self._down = False
        self._flowing = threading.Event()
        self._flowing.set()

    def __enter__(self):
        threading.Thread(target=self._accept, daemon=True).start()
        return self

    def __exit__(self, *_):
        _shut_down(self._listener)
        self.cut()
        self._flowing.set()
        for one in [self._listener, *self._sockets]:
            one.close()

    def freeze(self):
        """As a stopped process: connections are accepted and stay open, and nothing is answered."""
        self._flowing.clear()

    def cut(self):
        """Ends all connections, and each new one."""
        self._down = True
        _shut_down(*self._sockets)

    def restore(self):
        self._down = False
        self._flowing.set()

    def _accept(self):
        with contextlib.suppress(OSError):  # the listener was closed
            while True:
                client, _ = self._listener.accept()
                if self._down:
                    self.refused += 1
                    client.close()
                    continue
                self.accepted += 1
                server = socket.create_connection(self._target)
                self._sockets += [client, server]
                for way in ((client, server, self._upload_bytes_per_s), (server, client, self._bytes_per_s)):
                    threading.Thread(target=self._copy, args=(self.accepted, *way), daemon=True).start()

    def _copy(self, number, source, sink, bytes_per_s):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(4096 if bytes_per_s else 65536):
                self._flowing.wait()
                time.sleep(self._delay_s)
                if bytes_per_s:
                    with self._link:
                        time.sleep(len(data) / bytes_per_s)
                sink.sendall(data)
        self.ended.add(number)
        _shut_down(source, sink)


def _shut_down(*sockets):
    for one in sockets:
        with contextlib.suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)
