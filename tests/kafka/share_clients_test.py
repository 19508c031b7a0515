"""Share consumers of three Kafka clients, and Kafka's tools for share groups.

A worker in drivers/share/ gets the bootstrap servers, the name of its topic and group, and the acknowledgement mode. It prints
`got VALUE DELIVERY` for each record, and `confirmed VALUE` when its accept has succeeded. It rejects, releases once or renews a record
whose value begins with that word.
"""
import collections
import itertools
import subprocess
import threading

from engine_scene import ENGINE_TIMEOUT_S, HERE, JVM_OPTIONS, EngineScene, download_jars, main

import kafka_share as share
from client_matrix_test import python_with
from nodes import spawn, wait_until
from queue_scene import DONE, Queue

DRIVERS = HERE / "drivers/share"
PARTITIONS = 6
TOOLS = "org.apache.kafka.tools."


class ShareClientsTest(EngineScene):
    NODES, GATEWAYS = 3, 2

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        download_jars("broker", cls.folder / "libs")
        subprocess.run(["go", "build", "-buildvcs=false", "-o", cls.folder / "worker"], cwd=DRIVERS, check=True)
        cls.java = ["java", *JVM_OPTIONS.split(), "-Dlog4j2.level=OFF", "-cp", f"{cls.folder}/libs/*"]
        cls.workers = {"java": [*cls.java, DRIVERS / "Worker.java"], "franz-go": [cls.folder / "worker"],
                       "confluent-kafka": [*python_with(cls.folder / "python", "confluent-kafka==2.16.2"), DRIVERS / "worker.py"]}

    def start_group(self, name, **configs):
        self.client.create_topic(name, PARTITIONS)
        for config, value in {"share.auto.offset.reset": "earliest", **configs}.items():
            self.assertEqual(share.set_config(self.raw_connection(), name, config, value), 0)

    def start_worker(self, client, name, mode="explicit"):
        """Returns the process, and the list that its lines are appended to."""
        command = [*self.workers[client], self.client_config()["bootstrap.servers"], name, mode]
        process, lines = self.enterContext(spawn(command, stdout=subprocess.PIPE, text=True)), []
        self.addCleanup(process.kill)
        threading.Thread(target=lambda: [lines.append(tuple(line.split())) for line in process.stdout], daemon=True).start()
        return process, lines

    def tool(self, name, arguments):
        done = subprocess.run([*self.java, name, "--bootstrap-server", self.gateway.address, *arguments.split()], capture_output=True,
                              text=True, timeout=ENGINE_TIMEOUT_S)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def test_each_client_accepts_releases_rejects_and_renews(self):
        for client, mode in [*zip(self.workers, itertools.repeat("explicit")), ("java", "implicit"), ("confluent-kafka", "implicit")]:
            with self.subTest(client=client, mode=mode):
                name = f"{client}-{mode}"
                self.start_group(name)
                for partition, value in enumerate((b"accept", b"release", b"reject", b"renew")):
                    self.client.write(name, value, partition=partition)
                process, lines = self.start_worker(client, name, mode)
                expected = {("got", value, "1") for value in ("accept", "release", "reject", "renew")}
                expected |= {("confirmed", value) for value in ("accept", "release", "renew")}
                expected |= {("got", "release", "2") if mode == "explicit" else ("confirmed", "reject")}
                wait_until("the worker has finished", lambda: process.poll() is not None or set(lines) >= expected, ENGINE_TIMEOUT_S)
                Queue(self.client, name).await_counts(dead_total=int(mode == "explicit"), in_flight=0)
                process.kill()
                self.assertEqual(set(lines), expected)

    def test_no_job_is_lost_or_comes_again_after_a_confirmed_accept(self):
        self.addCleanup(self.cluster.heal)
        self.start_group(self.topic, **{"share.record.lock.duration.ms": "5000", "share.delivery.count.limit": "1000"})
        workers = {client: self.start_worker(client, self.topic) for client in self.workers}
        native = []
        written, stopping = [], threading.Event()
        producer = self.producer({"enable.idempotence": True, "socket.timeout.ms": 5000, "message.timeout.ms": 300_000})

        def write():
            while not stopping.wait(0.005):
                written.append(str(len(written)))
                producer.produce(self.topic, written[-1], partition=len(written) % PARTITIONS)

        def all_make_progress():
            before = {client: len(lines) for client, (_, lines) in workers.items()}
            for client, (process, lines) in workers.items():
                wait_until(f"{client} confirms records", lambda: process.poll() is None and
                           sum(line[0] == "confirmed" for line in lines[before[client]:]) >= 20, ENGINE_TIMEOUT_S)

        def queue():
            return Queue(self.client, self.topic, self.topic)

        def coordinator():
            return self.cluster.node_with_id(queue().describe().coordinator_node_id)

        writer = threading.Thread(target=write)
        writer.start()
        self.addCleanup(writer.join)
        self.addCleanup(stopping.set)
        all_make_progress()
        for fault, find in itertools.product(("kill", "pause"), (lambda: self.gateways[0], coordinator, lambda: self.gateways[1])):
            getattr(find(), fault)()
            all_make_progress()
            self.cluster.heal()
            [job] = queue().take_exactly(1)
            queue().settle(DONE, [job])
            native += [("got", job.value.decode(), job.delivery), ("confirmed", job.value.decode())]
        stopping.set()
        writer.join()
        self.assertEqual(producer.flush(ENGINE_TIMEOUT_S), 0)
        queue().await_counts(ENGINE_TIMEOUT_S, done_total=len(written), dead_total=0, lost_total=0)

        last, confirmed = {}, collections.defaultdict(list)  # deliveries by value
        for lines in [native, *(lines for _, lines in workers.values())]:
            own = {}
            for event, value, *delivery in list(lines):
                if event == "got":
                    own[value] = int(delivery[0])
                    last[value] = max(own[value], last.get(value, 0))
                else:
                    confirmed[value].append(own[value])
        print(f"{len(written)} jobs, {sum(delivery > 1 for delivery in last.values())} redelivered, {len(confirmed)} confirmed")
        self.assertEqual(set(last), set(written))
        self.assertEqual({value: deliveries for value, deliveries in confirmed.items() if set(deliveries) != {last[value]}}, {})

    def test_kafkas_tools_consume_describe_reset_and_delete(self):
        name, groups = self.topic, TOOLS + "consumer.group.ShareGroupCommand"
        self.create_topic()
        self.client.write(name, b"a", b"b", b"c")
        self.tool("kafka.admin.ConfigCommand", f"--group {name} --alter --add-config share.auto.offset.reset=earliest")
        self.assertIn("share.auto.offset.reset=earliest", self.tool("kafka.admin.ConfigCommand", f"--group {name} --describe"))
        self.assertEqual(self.tool(TOOLS + "consumer.ConsoleShareConsumer", f"--topic {name} --group {name} --max-messages 3"), "a\nb\nc\n")
        self.client.write(name, b"d")
        self.assertIn(name, self.tool(groups, "--list").split())
        self.assertRegex(self.tool(TOOLS + "GroupsCommand", "--list"), rf"{name} +Share +share")
        self.assertRegex(self.tool(groups, f"--describe --group {name}"), rf"{name} +0 +3 +1")
        self.assertRegex(self.tool(groups, f"--describe --group {name} --state"), r"Empty +0")
        self.tool(groups, f"--reset-offsets --group {name} --topic {name} --to-earliest --execute")
        self.assertRegex(self.tool(groups, f"--describe --group {name}"), rf"{name} +0 +0 +4")
        self.assertIn("Successful", self.tool(groups, f"--delete-offsets --group {name} --topic {name}"))
        self.assertIn("successful", self.tool(groups, f"--delete --group {name}"))
        self.assertNotIn(name, self.tool(groups, "--list").split())


if __name__ == "__main__":
    main("go")
