"""`flotilla consume --group`: self-fetching members that share a topic and are killed."""
import collections
import json
import pathlib
import subprocess
import tempfile

from nodes import cli, spawn, wait_until
from scene import ClusterTest, main


class ConsumersTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.cluster.heal()
        self.addCleanup(self.cluster.heal)
        self.group = self.topic[-100:]
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = pathlib.Path(directory.name)
        self.printed = []

    def flotilla(self, *arguments, code=0, **options):
        command = [cli(), "-b", self.cluster.addresses(), *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False, **options)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def write(self, lines, *options):
        self.flotilla("produce", self.topic, *options, input="".join(f"{line}\n" for line in lines))

    def consume(self):
        """A member that prints partition and value of each record into a file of its own."""
        self.printed.append(self.directory / f"member-{len(self.printed)}")
        with open(self.printed[-1], "wb") as out:
            program = spawn(
                [cli(), "-b", self.cluster.addresses(), "consume", self.topic, "-g", self.group, "-f", "%p %v\\n"],
                stdout=out,
                stderr=subprocess.DEVNULL,
            )
        self.addCleanup(program.kill)
        return program

    def times_printed(self):
        return collections.Counter(line.split()[1] for out in self.printed for line in out.read_text().splitlines())

    def shares(self):
        members = json.loads(self.flotilla("group", "describe", self.group, "-o", "json").stdout)["members"]
        return sorted(member["partitions"] for member in members)

    def test_members_share_a_topic_and_one_that_is_killed_is_replaced(self):
        self.create_topic(partitions=6)
        keys = [f"{i}:{i}" for i in range(3000)]
        self.write(keys[:1000], "-K", ":")
        members = [self.consume() for _ in range(3)]
        wait_until("all is printed", lambda: len(self.times_printed()) == 1000)
        wait_until("each has its share", lambda: self.shares() == [2, 2, 2])
        self.write(keys[1000:2000], "-K", ":", "--compression", "zstd")
        wait_until("what was compressed is printed, too", lambda: len(self.times_printed()) == 2000)
        members[0].kill()
        self.write(keys[2000:], "-K", ":", "--compression", "lz4")
        wait_until("others take over", lambda: len(self.times_printed()) == 3000)
        for member in members[1:]:
            member.terminate()
            self.assertEqual(member.wait(30), 130)
        rows = json.loads(self.flotilla("group", "describe", self.group, "-o", "json").stdout)["partitions"]
        self.assertEqual(sum(int(row["lag_records"]) for row in rows), 0)
        self.assertEqual(sum(int(row["offset"]) for row in rows), 3000)

    def test_the_coordinator_and_a_leader_die_under_a_member(self):
        self.create_topic(partitions=3)
        self.write(range(100))
        self.consume()
        wait_until("all is printed", lambda: len(self.times_printed()) == 100)
        group = json.loads(self.flotilla("group", "describe", self.group, "-o", "json").stdout)
        coordinator = self.cluster.node_with_id(group["coordinator_node_id"])
        coordinator.kill()
        self.write(range(100, 200))
        wait_until("it reads on", lambda: len(self.times_printed()) == 200)
        coordinator.start()
        coordinator.wait_until_it_answers()
        twice = [value for value, times in self.times_printed().items() if times > 1]
        self.assertEqual(twice, [], "its session did not end: nothing comes again")

    def test_a_running_member_follows_an_offset_reset(self):
        self.create_topic()
        self.write(range(20))
        self.consume()
        wait_until("all is printed", lambda: len(self.times_printed()) == 20)
        self.flotilla("group", "reset", self.group, "--to", "-5", code=5)
        self.flotilla("group", "reset", self.group, "--to", "-5", "--force")
        wait_until("the last five come again", lambda: sum(self.times_printed().values()) == 25)

    def test_a_poison_record_is_saved_and_skipped(self):
        self.create_topic()
        self.write(["good", "poison", "more"])
        self.flotilla("consume", self.topic, "-g", self.group, "-n", "1")
        saved = self.directory / "saved.jsonl"
        self.flotilla("group", "skip", self.group, f"{self.topic}/0", "--save", saved, "--yes")
        self.assertEqual(json.loads(saved.read_text())["value"], "poison")
        rest = self.flotilla("consume", self.topic, "-g", self.group, "--until-end").stdout
        self.assertEqual(rest, "more\n")
        new = self.group + "-2"
        self.flotilla("group", "reset", new, "--to-group", self.group)
        self.flotilla("group", "reset", self.group, "--to", "start")
        self.flotilla("group", "reset", new, "--to-group", self.group)
        self.assertEqual(self.flotilla("consume", self.topic, "-g", new, "--until-end").stdout, "good\npoison\nmore\n")


if __name__ == "__main__":
    main()
