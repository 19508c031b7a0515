// A TCP relay on loopback in front of a node, which a test can freeze, deafen or close.
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

export class Relay {
  /** Nothing passes. */
  frozen = false;
  /** Responses are discarded. */
  deaf = false;
  connections = 0;
  #sockets = new Set();

  /** Closed when the test ends. */
  static async open(t, target) {
    const relay = new Relay();
    relay.target = target;
    relay.server = createServer((client) => relay.#accept(client)).listen(0, "127.0.0.1");
    await once(relay.server, "listening");
    relay.address = `127.0.0.1:${relay.server.address().port}`;
    t.after(() => relay.close());
    return relay;
  }

  disconnect() {
    for (const socket of this.#sockets) socket.destroy();
  }

  close() {
    this.server.close();
    this.disconnect();
  }

  #accept(client) {
    ++this.connections;
    const node = connect(Number(this.target.split(":")[1]), "127.0.0.1");
    const end = () => [client, node].forEach((socket) => (socket.destroy(), this.#sockets.delete(socket)));
    for (const socket of [client, node]) this.#sockets.add(socket.setNoDelay().on("error", end));
    this.#copy(client, node, () => false).then(end, end);
    this.#copy(node, client, () => this.deaf).then(end, end);
  }

  async #copy(from, to, discards) {
    for await (const chunk of from) {
      while (this.frozen && !from.destroyed) await sleep(20);
      if (!discards()) to.write(chunk);
    }
  }
}
