"""A reader that stops at the end of a compacted topic has every key, however slowly it reads."""
import subprocess

from calls import TIMEOUT_S
from flotilla.v1 import consume_pb2, produce_pb2
from nodes import cli, spawn, wait_until
from scene import ClusterTest, main


class UntilEndTest(ClusterTest):
    def write_keys(self, count, version):
        for first in range(0, count, 200):
            records = [{"key": b"%d" % key, "value": b"%d %d " % (key, version) + b"x" * 10_000} for key in range(first, first + 200)]
            request = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[{"batch": {"records": {"records": records}}}])
            self.assert_written(self.client.produce.Produce(request, timeout=TIMEOUT_S).results[0])

    def replace_keys_until_compacted(self, count):
        """Afterwards no record is left of those that were there before."""
        end = self.client.place(self.topic)

        def compacted():
            self.write_keys(count, 2)
            return self.client.fetch(self.topic).batches[0].base_offset >= end

        wait_until("compaction has removed the first records", compacted, timeout_s=120)

    def subscribe_stalled(self, node):
        """The stream, which sends one message and waits for credit; and a function that gives it."""
        request = consume_pb2.SubscribeRequest(topics=[{"topic": {"name": self.topic}}], until_end=True, credit_bytes=1)
        stream = node.client.consume.Subscribe(request, timeout=300)
        grant = consume_pb2.GrantCreditRequest(subscription_id=next(stream).started.subscription_id, total_bytes=1 << 40)
        return stream, lambda: node.client.consume.GrantCredit(grant, timeout=TIMEOUT_S)

    @staticmethod
    def records_of(stream):
        return [record for event in stream for batch in event.batches.batches for record in batch.records.records]

    def test_the_end_moves_when_compaction_overtakes_the_reader(self):
        self.create_topic(config={"cleanup": "compact"})
        self.write_keys(600, 1)
        readers = [self.subscribe_stalled(node) for node in self.nodes]  # at the leader, and forwarded
        self.replace_keys_until_compacted(600)
        for stream, grant in readers:
            grant()
            self.assertEqual(len({record.key for record in self.records_of(stream)}), 600)

    def test_the_cli_prints_every_key_into_a_stalled_pipe(self):
        keys = 4000  # more than the CLI and gRPC read ahead
        self.create_topic(replication_factor=1, config={"cleanup": "compact"})
        self.write_keys(keys, 1)
        with spawn([cli(), "-b", self.cluster.addresses(), "consume", self.topic, "--until-end"], stdout=subprocess.PIPE) as reader:
            self.addCleanup(reader.kill)
            first = reader.stdout.readline()
            self.replace_keys_until_compacted(keys)
            self.assertEqual(len({line.split()[0] for line in [first, *reader.stdout]}), keys)
        self.assertEqual(reader.returncode, 0)


if __name__ == "__main__":
    main()
