"""One cluster under a steady load of every kind, with a fault every minute. Nothing may be lost, and no resource may keep growing.

    tests/torture/soak.py --minutes 90 --seed 7
"""
import argparse
import collections
import contextlib
import ctypes
import json
import os
import pathlib
import random
import signal
import sys
import tempfile
import time
import uuid

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parent / "cluster"), str(HERE.parents[1] / "client/python")]
os.environ.setdefault("FLOTILLA_CLUSTER_PATIENCE_S", "60")
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"

import kafka_share  # noqa: E402
from applications import PARTITIONS, KafkaProcessor, KafkaProducer  # noqa: E402
from calls import TIMEOUT_S  # noqa: E402
from flotilla.v1 import coordination_pb2, coordination_pb2_grpc  # noqa: E402
from gateway_scene import GatewayCluster  # noqa: E402
from growth import NOISE, Growth  # noqa: E402
from kafka_wire import KafkaConnection  # noqa: E402
from looks import flotilla, node_metrics  # noqa: E402
from mirror_scene import RunningCommand  # noqa: E402
from nemesis import Nemesis  # noqa: E402
from nodes import Cluster, wait_until  # noqa: E402
from soak_applications import EventConsumer, EventProducer, ShareConsumer, TableProducer  # noqa: E402
from tier_scene import details_of  # noqa: E402

ROUND_S = 60
# Caches and logs are small, so that they fill during the first third of this time.
GROWTH_MINUTES_MIN = 30
STORAGE = {"write_buffer": "16MiB", "wal_max": "64MiB", "block_cache": "8MiB", "tail_cache": "8MiB"}
TIER_CACHE_BYTES = 32 << 20  # the minimum
# tcmalloc's caches are small too. By default they take hours to fill at this load, and a leak could hide in them.
ALLOCATOR = {"TCMALLOC_MAX_TOTAL_THREAD_CACHE_BYTES": str(1 << 20), "TCMALLOC_AGGRESSIVE_DECOMMIT": "true"}
PR_SET_THP_DISABLE = 41
# More than a coordinator keeps of request ids, watch history and log (server/coordinator/locks/limits.h).
REPORTS_TO_FILL = 60_000
REPORTS_IN_FLIGHT = 200
RETENTION = "retention_ms=4m"
TOPICS = {
    "events": [RETENTION, "tiering=on", "local_retention_ms=20s", "upload_interval_ms=10s"],
    "orders": [RETENTION, "transactions=true"],
    "billed": [RETENTION, "transactions=true"],
    "table": ["cleanup=compact", "tombstone_retention_ms=2m"],
}
FAULTS = ["kill_one", "kill_two", "kill_again_and_again", "pause_one", "pause_two", "restart_one", "transfers", "drain",
          "kill_gateway", "pause_gateway", "pause_first_node"]


class SparingNemesis(Nemesis):
    """Never ends the first node or the first gateway, because a restart would hide their leaks."""

    def _draw(self, count=1):
        return self._random.sample(self._cluster.nodes[1:], count)

    def _trouble(self):
        return ""

    def kill_gateway(self):
        self._cluster.gateways[1].kill()
        self._last()
        return "gateway 2"

    def pause_gateway(self):
        gateway = self._random.choice(self._cluster.gateways)
        gateway.pause()
        self._last(1, 15)
        return f"gateway {gateway.number}"

    def pause_first_node(self):
        self._cluster.nodes[0].pause()
        self._last(1, 15)
        return "node 1"


class Soak:
    def __init__(self, context, seed):
        self._random = random.Random(seed)
        self.growth = Growth()
        self._start_servers(context)
        self._fill_the_copys_coordinator()
        self._start_applications()

    def _start_servers(self, context):
        self._store = context(tempfile.TemporaryDirectory(prefix="flotilla_soak_store_"))
        tier = {"location": self._store, "object_size": "1MiB", "delete_delay": "10s", "cache": f"{TIER_CACHE_BYTES}B"}
        self.cluster = cluster = GatewayCluster(3, settings={"storage": STORAGE, "tier": tier})
        for node in cluster.nodes:
            node.configure({"node": {"rack": f"rack-{node.number}"}})
        context(cluster)
        flotilla(cluster, "cluster", "config", "--set", "disk_warn_percent=100")
        for topic, settings in TOPICS.items():
            flotilla(cluster, "topic", "create", topic, "-p", str(PARTITIONS), *(f"--set={setting}" for setting in settings))
        for number in (1, 2):
            cluster.add_gateway({"kafka": {"rack": f"rack-{number}"}}).start()
        cluster.wait_until_gateways_agree()
        self._nemesis = SparingNemesis(cluster, None, self._random, dict.fromkeys(TOPICS, PARTITIONS))
        self._copy = context(Cluster(1, settings={"storage": STORAGE}))
        self._mirror = RunningCommand(cluster.directory, ["mirror", "run", "--from", cluster.addresses(), "--to", self._copy.addresses()])
        context(contextlib.ExitStack()).callback(self._mirror.kill)
        wait_until("the mirror has created the topics", lambda: set(TOPICS) <= set(flotilla(self._copy, "topic", "list").split()))

    def _fill_the_copys_coordinator(self):
        """Repeats a report of the mirror. At the mirror's own rate, the coordinator would reach its limits only after three hours."""
        keys = coordination_pb2_grpc.CoordinationServiceStub(self._copy.nodes[0].client.channel)
        reports = coordination_pb2.RangeRequest(prefix="/flotilla.mirror/")
        report = wait_until("the mirror has stored a report", lambda: keys.Range(reports, timeout=TIMEOUT_S).entries)[0]
        for _ in range(REPORTS_TO_FILL // REPORTS_IN_FLIGHT):
            requests = [coordination_pb2.PutRequest(key=report.key, value=report.value, request_id=uuid.uuid4().hex)
                        for _ in range(REPORTS_IN_FLIGHT)]
            for call in [keys.Put.future(request, timeout=TIMEOUT_S) for request in requests]:
                call.result()

    def _create_share_group(self):
        with KafkaConnection(self.cluster.gateways[0].address) as connection:
            assert kafka_share.set_config(connection, "mailer", "share.auto.offset.reset", "earliest") == 0
            coordinator = kafka_share.coordinator_of(connection, "mailer")
        with KafkaConnection(next(gateway.address for gateway in self.cluster.gateways if gateway.broker_id == coordinator)) as connection:
            kafka_share.ShareMember(connection, "mailer", "orders").join()

    def _start_applications(self):
        addresses, gateways = self.cluster.addresses(), [gateway.address for gateway in self.cluster.gateways]
        kafka = {"bootstrap.servers": ",".join(gateways), "client.rack": "rack-1", "log_level": 0}
        self._create_share_group()
        self._events, self._orders, self._table = EventProducer(addresses), KafkaProducer(kafka), TableProducer(kafka)
        self._processor = KafkaProcessor(kafka)
        self._consumers = [EventConsumer(addresses, "audit", "rack-1"), EventConsumer(self._copy.addresses(), "audit-of-the-copy")]
        self._delivered, accepted = set(), {}
        self._share_consumers = [ShareConsumer(address, self._delivered, accepted) for address in gateways]
        self._applications = [self._events, self._orders, self._table, self._processor, *self._consumers, *self._share_consumers]
        for application in self._applications:
            application.start()
        self._checked = {topic: collections.defaultdict(list) for topic in ("orders", "billed")}

    def run_round(self):
        what = self._nemesis.strike(self._random.choice(FAULTS))
        self._nemesis.heal()
        self.cluster.heal()
        self._nemesis.wait_until_healthy()
        assert not self._nemesis.crashes, self._nemesis.crashes
        for application in self._applications:
            application.wait_for_more(10)
        self._read_retained_events()
        self._read_transactions()
        return what

    def sample(self):
        self.cluster.check_alive()
        assert self._mirror.process.poll() is None, self._mirror.log()
        copy = self._copy.nodes[0]
        # It fills and empties as leaderships move, by much more than the growth that fails a run.
        tier_cache_bytes, = node_metrics(self.cluster.nodes[0], "flotilla_tier_cache_bytes")
        assert tier_cache_bytes <= TIER_CACHE_BYTES, f"the tier cache of node 1 has {tier_cache_bytes} bytes"
        self.growth.sample_process("node 1", self.cluster.nodes[0].process.pid, excluded_bytes=tier_cache_bytes)
        for owner, service in (("gateway 1", self.cluster.gateways[0]), ("mirror", self._mirror), ("copy's node", copy)):
            self.growth.sample_process(owner, service.process.pid)
        for node in self.cluster.nodes:
            self.growth.sample_directory(f"node {node.number}", node.data_dir / "db")
        self.growth.sample_directory("copy's node", copy.data_dir / "db")
        self.growth.sample_directory("object store", self._store)

    def keep_evidence(self):
        self.cluster.keep_evidence("soak")
        self._copy.keep_evidence("soak_copy")

    @staticmethod
    def _read(cluster, topic, fields):
        """The retained records. Each is a partition, an offset, and the text of `fields`."""
        lines = flotilla(cluster, "consume", topic, "--until-end", "--skip-trimmed", "-f", f"%p %o {fields}\\n").splitlines()
        return [(int(partition), int(offset), text) for partition, offset, text in (line.split(" ", 2) for line in lines)]

    def _read_retained_events(self):
        """Most of them come from the object store. Only retention may take records from under the reader."""
        acknowledged, offsets = self._events.ends(), collections.defaultdict(set)
        for partition, offset, key in self._read(self.cluster, "events", "%k"):
            assert int(key) == offset, f"events/{partition} has key {key} at offset {offset}"
            offsets[partition].add(offset)
        for partition, end in enumerate(acknowledged):
            start = self.cluster.nodes[0].client.place("events", "start", partition)
            missing = set(range(start, end)) - offsets[partition]
            assert not missing, f"events/{partition} lacks {len(missing)} records, from offset {min(missing)}"

    def _read_transactions(self):
        """Collects the committed records before retention deletes them."""
        for topic, partitions in self._checked.items():
            for partition, offset, value in self._read(self.cluster, topic, "%v"):
                if not partitions[partition] or offset > partitions[partition][-1][0]:
                    partitions[partition].append((offset, value.encode()))

    def finish(self):
        """Returns the number of records that were checked."""
        for producer in (self._events, self._orders, self._table):
            producer.stop()
        for consumer in self._consumers:
            consumer.wait_until("has read all events", lambda: consumer.ends == self._events.ends())
        details = details_of(self.cluster.nodes[0].client, "events")
        assert all(partition.tier.local_start_offset > 0 for partition in details), "no event was evicted"
        self._check_transactions()
        self._check_share_group()
        table = sorted(f"{key}\t{value}" for key, value in self._table.table.items() if value is not None)
        for cluster in (self.cluster, self._copy):
            wait_until("the table has the last value of each key", lambda: sorted(flotilla(cluster, "scan", "table").splitlines()) == table)
        for application in self._applications:
            application.stop()
        return sum(self._events.ends()) + 2 * len(self._orders.done) + len(self._table.done)

    def _check_transactions(self):
        orders = self._orders.done
        self._processor.wait_until("has copied all orders", lambda: len(self._processor.done) >= len(orders))
        committed = sorted(orders, key=lambda order: order[0])

        def stored(topic):
            self._read_transactions()
            return [(partition, value) for partition, records in sorted(self._checked[topic].items()) for _, value in records]

        for topic in self._checked:
            wait_until(f"{topic} has each committed order once, in order", lambda: stored(topic) == committed)

    def _check_share_group(self):
        committed = {value for _, value in self._orders.done}
        self._share_consumers[0].wait_until("has got exactly the committed orders", lambda: self._delivered == committed)

        def finished():
            counts = json.loads(flotilla(self.cluster, "-o", "json", "queue", "describe", "mailer"))["counts"]
            return int(counts["done_total"]) == len(committed)

        wait_until("the share group has accepted each order once", finished)


def disable_huge_pages():
    """Child processes inherit it. The kernel refills the released parts of a huge page, so freed memory would look like a leak."""
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_THP_DISABLE, *map(ctypes.c_ulong, (1, 0, 0, 0))) != 0:
        raise OSError(ctypes.get_errno(), "cannot disable huge pages")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=int, default=90, help=f"at least 3; growth fails a run of {GROWTH_MINUTES_MIN} or more")
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000))
    options = parser.parse_args()
    if options.minutes < 3:
        parser.error("--minutes must be at least 3")
    print(f"seed {options.seed}", flush=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # so that the stack cleans up
    os.environ.update(ALLOCATOR)
    disable_huge_pages()
    with contextlib.ExitStack() as stack:
        soak = Soak(stack.enter_context, options.seed)
        try:
            for minute in range(1, options.minutes + 1):
                began = time.monotonic()
                what = soak.run_round()
                time.sleep(max(0, began + ROUND_S - time.monotonic()))
                soak.sample()
                print(f"minute {minute}: {what}", *(f"{kind}: {soak.growth.latest(kind)}" for kind in NOISE), sep=" | ", flush=True)
            records = soak.finish()
            print(soak.growth, flush=True)
            assert options.minutes < GROWTH_MINUTES_MIN or not soak.growth.growing(), soak.growth.growing()
        except Exception:
            soak.keep_evidence()
            raise
    print(f"{options.minutes} faults, {records} records, none lost (seed {options.seed})")


if __name__ == "__main__":
    main()
