"""What reads the object store reports each offset that it cannot deliver, and sees changes that no record has followed."""
import json
import pathlib
import shutil
import tempfile

from backup_scene import commit, committed, contents
from gateway_scene import GatewayCluster
from http_api_test import HTTP
from mirror_scene import RunningCommand, described
from nodes import Cluster, wait_until
from open_transactions import TransactionalProducer
from scene import main
from schema_scene import ORDER, RegistryCalls, avro_order, framed, json_lines
from secured import run_cli
from tier_scene import EVICT_AT_ONCE, TierScene, details_of, some_values, start_cluster, tier_settings, wait_until_evicted, with_flipped_bit


def offsets_of(path):
    first, end = map(int, path.name.split("-")[:2])
    return first, end


class AccountScene(TierScene):
    def listed(self, topics=None):
        """[(topic, start offset, end offset)], by partition."""
        done = run_cli("tier", "list", self.place, "--topics", topics or self.topic, "-o", "json")
        return [(one["topic"], one["start_offset"], one["end_offset"]) for one in json.loads(done.stdout or "{}").get("partitions", [])]

    def on_store(self, cluster, verb, *options, code=0):
        return self.run_on(cluster, "tier", verb, self.place, "--topics", self.topic + "*", *options, code=code)


class StoredTopicsTest(AccountScene):
    def test_an_undeleted_topic_and_its_successor_are_both_verified_and_restored(self):
        self.create_tiered()
        values, damaged, old = self.write_and_evict(), self.objects()[0], self.topic + "-old"
        self.run_on(self.cluster, "topic", "delete", self.topic, "--yes")
        self.create_tiered()
        self.write_and_evict(1)
        self.run_on(self.cluster, "topic", "undelete", self.topic, "--as", old)
        wait_until("both have their names", lambda: self.listed(self.topic + "*") == [(self.topic, 0, 1), (old, 0, 200)])
        new = self.enterContext(Cluster(1))
        self.on_store(new, "restore")
        self.assertEqual(new.nodes[0].client.values(old), values)
        damaged.write_bytes(with_flipped_bit(damaged.read_bytes()))
        self.assertIn(damaged.name, self.on_store(None, "verify", code=1))

    def test_added_partitions_and_a_wholly_trimmed_log_are_restored_without_a_new_record(self):
        self.create_tiered()
        self.write_and_evict(20)
        self.run_on(self.cluster, "topic", "trim", self.topic, "-p", 0, "--before", 20, "--yes")
        self.run_on(self.cluster, "topic", "add-partitions", self.topic, 4, "--yes")
        wait_until("the store knows", lambda: self.listed() == [(self.topic, 20, 20), *[(self.topic, 0, 0)] * 3] and not self.objects())
        new = self.enterContext(Cluster(1))
        self.on_store(new, "restore")
        self.assertEqual(described(new.nodes[0].client, self.topic).partition_count, 4)
        self.assert_written(new.nodes[0].client.write(self.topic, b"next"), base_offset=20)

    def test_verify_finds_a_missing_folder_and_with_the_cluster_a_missing_newest_object(self):
        self.create_tiered(2)
        self.write(some_values(5), partition=1)
        self.write_and_evict()
        self.on_store(self.cluster, "verify", "--cluster")
        newest = self.objects()[-1]
        newest.unlink()
        self.assertIn(f"offsets {offsets_of(newest)[0]} to 199", self.on_store(self.cluster, "verify", "--cluster", code=1))
        shutil.rmtree(self.objects(1)[0].parent)
        self.assertIn("partition 1: its folder is missing", self.on_store(None, "verify", code=1))
        new = self.enterContext(Cluster(1))
        self.on_store(new, "restore", code=8)
        self.assertIn("partition 1: its folder is missing", self.run_on(new, "export", self.topic, code=8))

    def test_verify_does_not_vouch_for_a_leaderless_partition_even_of_a_deleted_topic(self):
        self.place = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=self.folder)))
        cluster = start_cluster(self.enterContext, 3, tier_settings(self.place))
        settings = [f"--set={name}={value}" for name, value in EVICT_AT_ONCE.items()]
        self.run_on(cluster, "topic", "create", self.topic, "-p", 1, "-r", 1, *settings)
        leader = cluster.leader_of(self.topic)
        self.assert_written(leader.client.write(self.topic, b"record"))
        wait_until_evicted(leader.client, self.topic)
        self.on_store(cluster, "verify", "--cluster")
        leader.stop()
        self.assertIn("partition 0: its leader has not answered", self.on_store(cluster, "verify", "--cluster", code=1))
        self.run_on(cluster, "topic", "delete", self.topic, "--yes")
        self.assertIn("partition 0: its leader has not answered", self.on_store(cluster, "verify", "--cluster", code=1))
        cluster.heal()
        self.on_store(cluster, "verify", "--cluster")

    def test_copies_of_a_cluster_pass_its_lost_object_and_a_later_backup_has_it_once_it_is_back(self):
        self.create_tiered()
        values, lost, backups = self.write_and_evict(), self.objects()[1], self.folder / "backups"
        away = lost.rename(self.folder / lost.name)
        first, end = offsets_of(lost)
        hole, new = f"offsets {first} to {end - 1} were in no file", self.enterContext(Cluster(1))
        mirror = ("mirror", "run", "--from", self.cluster.addresses(), "--to", new.addresses(), "--topics", self.topic, "--until-end")
        self.assertIn(lost.name, self.run_on(self.cluster, "export", self.topic, code=1))
        self.assertIn(hole, self.run_on(self.cluster, "backup", "create", backups, "--topics", self.topic, code=8))
        self.assertIn(hole, self.run_on(new, "backup", "restore", backups, "--as", "partly", code=8))
        self.assertIn(hole, self.run_on(None, *mirror, code=9))
        self.assertIn(hole, self.run_on(None, *mirror, "--skip-holes", code=9))
        for topic in ("partly", self.topic):
            self.assertEqual(new.nodes[0].client.values(topic), values[:first] + values[end:])
        away.rename(lost)
        wait_until("it is whole", lambda: run_cli("-b", self.cluster.addresses(), "export", self.topic).returncode == 0)
        self.run_on(self.cluster, "backup", "create", backups, "--topics", self.topic)
        self.run_on(new, "backup", "restore", backups, "--as", "whole")
        self.assertEqual(new.nodes[0].client.values("whole"), values)

    def test_a_backup_with_a_hole_neither_replaces_a_whole_one_nor_counts_as_a_success(self):
        self.create_tiered()
        self.write_and_evict(20)
        backups, metrics = self.folder / "backups", self.folder / "backup.prom"
        create = ("backup", "create", backups, "--topics", self.topic, "--full")
        self.run_on(self.cluster, *create)
        self.write_and_evict()
        self.objects()[-1].unlink()
        self.run_on(self.cluster, *create, "--metrics-file", metrics, code=8)
        self.assertFalse(metrics.exists())
        self.assertIn("were in no file", self.run_on(None, "backup", "prune", backups, "--keep", 1, "--yes", code=9))
        self.assertEqual(len(json.loads(self.run_on(None, "backup", "list", backups, "-o", "json"))["backups"]), 2)

    def test_an_unfinished_restore_is_not_exported_or_backed_up_as_complete(self):
        self.create_topic()
        self.write([b"record"] * 100)
        backups, new = self.folder / "backups", self.enterContext(Cluster(1))
        self.run_on(self.cluster, "backup", "create", backups, "--topics", self.topic)
        for file in backups.glob("data/*/*"):
            file.write_bytes(with_flipped_bit(file.read_bytes()))
        self.run_on(new, "backup", "restore", backups, code=1)
        for command in (("export", self.topic), ("backup", "create", self.folder / "second")):
            self.assertIn("unfinished restore", self.run_on(new, *command, code=8))

    def test_an_export_waits_for_an_open_transaction_or_names_what_is_behind_it(self):
        self.create_topic(config={"transactions": "true"})
        self.write([b"before"] * 10)
        producer = TransactionalProducer(self.client, self.topic)
        producer.begin()
        self.assert_written(producer.write(self.topic, b"open"))
        self.write([b"behind"] * 100)
        self.assertIn("offsets 10 to 110 were behind an open", self.run_on(self.cluster, "export", self.topic, "--timeout", "1s", code=8))
        file = self.folder / "waited.jsonl"
        export = RunningCommand(self.folder, ["-b", self.cluster.addresses(), "export", self.topic, "--to", file])
        self.addCleanup(export.kill)
        export.wait_for_log("waiting for open transactions")
        producer.end(commit=False)
        self.assertEqual((export.process.wait(60), len(file.read_text().splitlines())), (0, 110))


class ReadReplicaTest(AccountScene):
    def setUp(self):
        super().setUp()
        self.replica = self.enterContext(Cluster(1))
        self.copy = self.replica.nodes[0].client

    def mirror(self, *arguments, code=0):
        return self.run_on(None, "mirror", *arguments, "--to", self.replica.addresses(), "--topics", self.topic, code=code)

    def catch_up(self, *options, code=0):
        return self.mirror("run", "--from", self.place, "--until-end", *options, code=code)

    def test_it_follows_a_retention_that_no_record_has_followed(self):
        self.create_tiered(retention_ms="1h")
        self.write_and_evict(20)
        self.alter("retention_ms=-1")
        wait_until("it keeps all", lambda: self.catch_up() and described(self.copy, self.topic).config["retention_ms"] == "-1")

    def test_it_waits_for_a_late_object(self):
        self.create_tiered()
        values, late = self.write_and_evict(), self.objects()[1]
        away = late.rename(self.folder / late.name)
        first, end = offsets_of(late)
        self.assertIn(f"offsets {first} to {end - 1} were in no file", self.catch_up(code=9))
        self.assertIn("in no file", self.mirror("status", code=9))
        self.mirror("verify", "--from", self.place, code=9)
        away.rename(late)
        self.catch_up()
        self.mirror("status")
        self.assertEqual(self.copy.values(self.topic), values)

    def test_it_waits_for_a_missing_folder_until_that_is_back_or_accepted(self):
        self.create_tiered(2)
        self.write(some_values(5), partition=1)
        self.write_and_evict(20)
        folder = self.objects(1)[0].parent
        away = folder.rename(self.folder / "away")
        self.assertIn("partition 1: its folder is missing", self.catch_up(code=9))
        self.mirror("status", code=9)
        self.mirror("verify", "--from", self.place, code=9)
        self.mirror("resolve", "--accept", "--yes")
        self.catch_up()
        away.rename(folder)
        self.catch_up()
        self.assertEqual(contents(self.replica, self.topic), contents(self.cluster, self.topic))

    def test_it_skips_a_lost_object_once_that_is_accepted_and_its_own_mirror_knows(self):
        self.create_tiered()
        values, lost = self.write_and_evict(), self.objects()[1]
        lost.unlink()
        first, end = offsets_of(lost)
        self.catch_up(code=9)
        self.mirror("resolve", "--accept", "--yes")
        self.catch_up()
        self.assertEqual(self.copy.values(self.topic), values[:first] + values[end:])
        second = self.enterContext(Cluster(1))
        self.run_on(None, "mirror", "run", "--from", self.replica.addresses(), "--to", second.addresses(), "--until-end")
        holes = described(second.nodes[0].client, self.topic).copy.holes
        self.assertEqual([(hole.first_offset, hole.end_offset) for hole in holes], [(first, end)])

    def test_its_lag_is_unknown_and_a_promotion_claims_no_committed_offsets(self):
        self.create_tiered()
        self.write_and_evict(20)
        self.catch_up()
        (status,) = json.loads(self.mirror("status", "-o", "json"))["topics"]
        self.assertFalse({"lag_records", "lag_ms"} & status.keys(), status)
        promoted = run_cli("mirror", "promote", "--to", self.replica.addresses(), "--topics", self.topic, "--yes")
        self.assertIn("an unknown number of the newest records", promoted.stderr)
        self.assertIn("committed offsets were never copied", promoted.stderr)


class LostClusterTest(RegistryCalls, AccountScene):
    GATEWAYS = 1
    GATEWAY_SETTINGS = HTTP

    def test_a_backup_and_the_store_give_the_newest_records_of_either(self):
        self.create_tiered()
        schema_id = self.register(self.topic + "-value", ORDER)
        self.write([framed(schema_id, avro_order(1, "Ada"))])
        self.client.create_topic("paused", 1, 1, config={"tiering": "paused"})
        self.client.write("paused", b"only in the backup")
        commit(self.cluster, "billing", self.topic, 1)
        backups = self.folder / "backups"
        self.run_on(self.cluster, "backup", "create", backups)
        self.write([framed(schema_id, avro_order(2, "Bea"))])
        self.client.create_topic("later", 1, 1, config={"tiering": "on", "upload_interval_ms": "1000"})
        self.client.write("later", b"only in the store")
        wait_until_evicted(self.client, self.topic)
        wait_until("it is uploaded", lambda: details_of(self.client, "later")[0].tier.uploaded_end_offset == 1)

        new = self.enterContext(GatewayCluster(1, [HTTP]))
        for _ in range(2):
            self.run_on(new, "backup", "restore", backups, "--tier", self.place)
            self.run_on(new, "tier", "restore", self.place)
        for topic in (self.topic, "paused", "later"):
            self.assertEqual(contents(new, topic), contents(self.cluster, topic))
        self.assertEqual(committed(new, "billing", self.topic), [(1, b"")])
        new.add_gateway().start()
        decoded = json_lines(self.run_on(new, "consume", self.topic, "--decode", "--until-end"))
        self.assertEqual([order["name"] for order in decoded], ["Ada", "Bea"])


class ChangedAfterTheBackupTest(AccountScene):
    def setUp(self):
        super().setUp()
        self.create_tiered()
        self.values, self.backups = self.write_and_evict(20), self.folder / "backups"
        commit(self.cluster, "billing", self.topic, 7)
        self.run_on(self.cluster, "backup", "create", self.backups, "--topics", self.topic)
        self.new = self.enterContext(Cluster(1))

    def test_a_topic_that_was_created_again_keeps_its_name_and_the_earlier_one_its_committed_offsets(self):
        old = self.topic + "-old"
        self.run_on(self.cluster, "topic", "delete", self.topic, "--yes")
        self.create_tiered()
        newer = self.write_and_evict(1)
        self.run_on(self.cluster, "topic", "undelete", self.topic, "--as", old)
        wait_until("both have their names", lambda: self.listed(self.topic + "*") == [(self.topic, 0, 1), (old, 0, 20)])
        for _ in range(2):
            self.run_on(self.new, "backup", "restore", self.backups, "--tier", self.place)
            self.on_store(self.new, "restore")
        self.assertEqual([self.new.nodes[0].client.values(topic) for topic in (old, self.topic)], [self.values, newer])
        self.assertEqual(committed(self.new, "billing", old), [(7, b"")])

    def test_a_tiered_topic_that_the_store_lacks_is_named(self):
        shutil.rmtree(self.objects()[0].parent.parent)
        self.assertIn("the store has nothing of it", self.run_on(self.new, "backup", "restore", self.backups, "--tier", self.place, code=8))


if __name__ == "__main__":
    main()
