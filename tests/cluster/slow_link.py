"""A link between clients and nodes that can be slowed and cut. Needs no rights: nodes advertise relays."""
import contextlib
import queue
import socket
import threading
import time


class Relays:
    """One relay for each of these ports of loopback."""

    def __init__(self, ports):
        self.round_trip_s = 0.0
        self._up = threading.Event()
        self._up.set()
        self._listeners = {port: socket.create_server(("127.0.0.1", 0)) for port in ports}
        for port, listener in self._listeners.items():
            threading.Thread(target=self._accept, args=(listener, port), daemon=True).start()

    def address(self, port):
        return f"127.0.0.1:{self._listeners[port].getsockname()[1]}"

    def cut(self):
        """Connections stay open, and nothing arrives."""
        self._up.clear()

    def heal(self):
        self._up.set()

    def close(self):
        self.heal()
        for listener in self._listeners.values():
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()

    def _accept(self, listener, port):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._relay, args=(listener.accept()[0], port), daemon=True).start()

    def _relay(self, inward, port):
        with contextlib.suppress(OSError), inward, socket.create_connection(("127.0.0.1", port)) as onward:
            back = threading.Thread(target=self._carry, args=(onward, inward), daemon=True)
            back.start()
            self._carry(inward, onward)
            back.join()

    def _carry(self, source, sink):
        in_flight = queue.SimpleQueue()
        delivery = threading.Thread(target=self._deliver, args=(in_flight, sink), daemon=True)
        delivery.start()
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 18):
                in_flight.put((time.monotonic() + self.round_trip_s / 2, data))
        in_flight.put(None)
        delivery.join()

    def _deliver(self, in_flight, sink):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for due, data in iter(in_flight.get, None):
                time.sleep(max(0.0, due - time.monotonic()))
                self._up.wait()
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


class SlowLink(Relays):
    """Make it before the nodes start. A node's own `client` bypasses it."""

    def __init__(self, nodes):
        super().__init__([node.client_port for node in nodes])
        for node in nodes:
            before, after = node.config_file.read_text().split("listen:\n")
            node.config_file.write_text(f"{before}listen:\n  advertise_client: {self.addresses([node])}\n{after}")

    def addresses(self, nodes):
        return ",".join(self.address(node.client_port) for node in nodes)
