"""The `flotilla queue` commands on a real node, and the examples of the manual's pages on queues as they stand there."""
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest

from flotilla.v1 import queue_pb2
from gateway_scene import GatewayScene
from http_api_test import HTTP, port_of
from nodes import PATIENCE_S, cli, spawn, wait_until
from open_transactions import TransactionalProducer
from scene import main

DOCS = pathlib.Path(__file__).resolve().parents[3] / "client/docs"
MANUAL = (DOCS / "queues.md").read_text() + (DOCS / "queue-patterns.md").read_text()
# Writes its pid to the file `started`, and waits for the file `go`.
HELD = "echo $$ > started; until [ -e go ]; do sleep 0.05; done"


def is_running(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


class QueueCommandsTest(GatewayScene):
    NODES = 1
    GATEWAY_SETTINGS = HTTP

    def setUp(self):
        super().setUp()
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_queue_")))
        variables = {"FLOTILLA_BROKERS": self.cluster.addresses(), "XDG_CONFIG_HOME": str(self.folder), "no_proxy": "*"}
        self.options = {"cwd": self.folder, "env": os.environ | variables, "text": True}
        self.queue = self.topic

    def execute(self, command, code=0, typed=""):
        done = subprocess.run(command, input=typed, capture_output=True, timeout=PATIENCE_S, check=False, **self.options)
        self.assertEqual(done.returncode, code, f"{command}: {done.stderr}")
        return done

    def flotilla(self, *arguments, **options):
        return self.execute([cli(), *arguments], **options)

    def start(self, command, **options):
        process = self.enterContext(spawn(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options, **self.options))
        self.addCleanup(process.kill)
        return process

    def fill(self, lines, *options):
        self.create_topic(replication_factor=1)
        self.flotilla("produce", self.topic, *options, typed=lines)

    def worker(self, *arguments):
        return [cli(), "queue", "run", self.queue, "--topics", self.topic, *arguments]

    def counts(self, *names, queue=None):
        counts = json.loads(self.flotilla("queue", "describe", queue or self.queue, "--json").stdout)["counts"]
        return [int(counts[name]) for name in names]

    def start_held(self, *arguments, script=HELD):
        worker = self.start(self.worker(*arguments, "--", "sh", "-c", script), start_new_session=True)
        started = self.folder / "started"
        return worker, int(wait_until("the command has started", lambda: started.exists() and started.read_text()))

    def follow_the_shell_examples(self):
        printed = ""
        for line in re.findall(r"^    ((?:flotilla|printf|echo) .*)$", re.sub(r"```.*?```", "", MANUAL, flags=re.S), re.M):
            if "redrive" in line:
                wait_until("the dead letters are written", lambda: self.counts("dead_total", queue="strict") == [2])
            done = self.execute(["sh", "-c", f'flotilla() {{ "$0" "$@"; }}\n{line}', cli()])
            printed += done.stdout + done.stderr
        return printed

    def assert_takes_both_mails(self, command, queue):
        worker = self.start(command)
        self.assertEqual([worker.stdout.readline(), worker.stdout.readline()], ["alice\n", "bob\n"])
        wait_until("both are done", lambda: self.counts("done_total", "waiting_for_time", queue=queue) == [2, 2])

    def test_the_examples_of_the_manual(self):
        printed = self.follow_the_shell_examples()
        for text in ("mail to alice\nmail to bob\n", "would redrive 2 dead letters", "redrove 2 dead letters"):
            self.assertIn(text, printed)
        self.assertRegex(printed, r"mails +0 +0 +0 +0 +- +2 +0 +0\n")
        self.assertRegex(printed, r"deliveries-max +21\n")
        letters = self.flotilla("consume", "strict.dead", "-n", "2", "-f", "%v %h\\n").stdout
        self.assertRegex(letters, "alice .*flotilla-error=exit status 1: no such mailbox")
        self.assertEqual(self.flotilla("queue", "run", "strict", "--topics", "mails", "-n", "2", "--", "cat").stdout, "alicebob")
        self.assertRegex(self.flotilla("queue", "list", "--prefix", "led").stdout, r"\nledger +key .* mails\n$")

        section = MANUAL.partition("## Without a package")[2]
        python = re.search(r"```python\n(.*?)```", section, re.S)[1].replace("127.0.0.1:9650", self.nodes[0].address)
        stubs = pathlib.Path(queue_pb2.__file__).parents[2]
        self.assert_takes_both_mails(["env", f"PYTHONPATH={stubs}", sys.executable, "-c", python], "printer")
        with self.subTest("over HTTP"):
            if not shutil.which("jq"):
                raise unittest.SkipTest("jq is not installed")
            bash = re.search(r"```bash\n(.*?)```", section, re.S)[1].replace("localhost:9653", f"127.0.0.1:{port_of(self.gateway)}")
            self.assert_takes_both_mails(["bash", "-c", bash], "notifier")

    def test_a_command_gets_its_job_and_until_empty_waits_for_retries(self):
        self.fill("$(k) *:value\n", "-K", ":")
        names = " ".join(f"$FLOTILLA_JOB_{name}" for name in ("QUEUE", "TOPIC", "PARTITION", "OFFSET", "KEY", "DELIVERY", "ATTEMPT"))
        script = f'echo "{names} $(cat)"; [ $FLOTILLA_JOB_ATTEMPT = 2 ]'
        done = self.execute(self.worker("--retry-delay", "50ms", "--until-empty", "--", "sh", "-c", script))
        self.assertEqual(done.stdout.splitlines(), [f"{self.queue} {self.topic} 0 0 $(k) * {n} {n} value" for n in (1, 2)])
        self.assertIn("1 job done, 1 attempt failed", done.stderr)

    def test_a_key_that_no_variable_can_hold_does_not_stop_the_worker(self):
        keys = [{"base64": "YQBi"}, "k" * 200_000]
        self.fill("".join(json.dumps({"key": key, "value": "v"}) + "\n" for key in keys), "--jsonl")
        done = self.execute(self.worker("-n", "2", "--", "sh", "-c", "echo ${FLOTILLA_JOB_KEY--} ${FLOTILLA_JOB_KEY_BASE64--}"))
        self.assertEqual(done.stdout, "- YQBi\n- -\n")

    def test_a_command_can_tell_a_tombstone_from_an_empty_value(self):
        self.fill('{"key": "a", "value": null}\n{"key": "a", "value": ""}\n', "--jsonl")
        done = self.execute(self.worker("-n", "2", "--", "sh", "-c", "echo ${FLOTILLA_JOB_TOMBSTONE--}"))
        self.assertEqual(done.stdout, "1\n-\n")

    def test_missing_and_mistyped_topics_are_errors(self):
        self.fill("a\n")
        self.execute(self.worker("-n", "1", "--", "true"))
        command = self.worker()[:self.worker().index("--topics")]
        self.assertIn("--topics is required", self.execute([*command, "--", "cat"], code=2).stderr)
        self.assertIn("--topics has no value", self.execute([*command, "--topics", "--", "cat"], code=2).stderr)
        self.assertIn('"typo" does not exist', self.execute([*command, "--topics", "typo", "--until-empty", "--", "cat"], code=4).stderr)

    def test_a_redrive_counts_only_the_dead_letters_that_exist(self):
        self.fill("a\nb\nc\n")
        self.execute(self.worker("--deliveries-max", "1", "--until-empty", "--", "false"))
        letters, redrive = f"{self.queue}.dead", ["queue", "redrive", self.queue, "--json"]
        self.flotilla("topic", "trim", letters, "-p", "0", "--before", "2", "--yes")
        self.assertEqual(int(json.loads(self.flotilla(*redrive, "--dry-run").stdout)["redriven"]), 1)
        self.assertEqual(self.counts("dead"), [1])
        self.flotilla("topic", "delete", letters, "--yes")
        self.assertIn("undelete it", self.flotilla(*redrive, code=4).stderr)
        self.flotilla("topic", "undelete", letters)
        self.flotilla(*redrive)
        self.assertEqual(self.execute(self.worker("--until-empty", "--", "cat")).stdout, "c")

    def test_jobs_behind_an_open_transaction_are_unfinished_and_aborted_records_are_not_lost(self):
        self.create_topic(replication_factor=1, config={"transactions": "true", "cleanup": "compact"})
        producer = TransactionalProducer(self.client, self.topic)
        producer.begin()
        self.assert_written(producer.write(self.topic, batch={"records": {"records": [{"key": b"k", "value": b"aborted"}]}}))
        self.flotilla("produce", self.topic, "-K", ":", typed="a:1\nb:2\n")
        worker = self.start(self.worker("--until-empty", "--", "cat"))
        describe = [cli(), "queue", "describe", self.queue]
        wait_until("the cause is named", lambda: "open transaction holds back 3" in subprocess.run(
            describe, capture_output=True, check=False, **self.options).stderr)
        self.assertEqual(self.counts("ready", "unread"), [3, 3])
        with self.assertRaises(subprocess.TimeoutExpired):
            worker.wait(3)
        producer.end(commit=False)
        self.assertEqual((worker.stdout.read(), worker.wait(PATIENCE_S)), ("12", 0))
        self.assertEqual(self.counts("ready", "lost_total"), [0, 0])

    def test_an_aborted_record_that_compaction_has_removed_is_not_lost(self):
        self.create_topic(replication_factor=1, config={"transactions": "true", "cleanup": "compact", "compaction_lag_ms_max": "1"})
        self.flotilla("queue", "create", self.queue, "--topics", self.topic)
        producer = TransactionalProducer(self.client, self.topic)
        producer.begin()
        self.assert_written(producer.write(self.topic, batch={"records": {"records": [{"key": b"k", "value": b"aborted"}]}}))
        producer.end(commit=False)
        self.flotilla("produce", self.topic, "-K", ":", typed="a:1\n")
        uncommitted = {"isolation_level": "ISOLATION_LEVEL_READ_UNCOMMITTED"}
        wait_until("it is compacted", lambda: self.client.fetch(self.topic, **uncommitted).batches[0].base_offset > 0)
        self.assertEqual(self.execute(self.worker("--until-empty", "--", "cat")).stdout, "1")
        self.assertEqual(self.counts("ready", "lost_total"), [0, 0])

    def test_single_jobs_are_listed_hastened_and_rejected(self):
        self.fill("k:a\nk:b\nk:c\n", "-K", ":", "--not-before", "2040-01-01T00:00:00Z")
        partition, jobs = f"{self.topic}/0", ("queue", "jobs", self.queue)
        self.flotilla("queue", "create", self.queue, "--topics", self.topic, "--order", "key")
        self.assertIn("not listed: 3 unread", self.flotilla(*jobs).stderr)
        self.assertIn("not read yet", self.flotilla("queue", "hasten", self.queue, partition, "0", code=2).stderr)
        worker = self.start(self.worker("-n", "1", "--", "cat"))
        wait_until("the queue has read them", lambda: self.counts("waiting_for_time", "waiting_for_key") == [1, 2])
        listed = self.flotilla(*jobs, "--state", "waiting-for-key", "-n", "1")
        self.assertEqual(listed.stdout.splitlines()[1].split(), [partition, "1", "waiting-for-key", "0", "2040-01-01T00:00:00.000Z"])
        self.assertIn("more jobs", listed.stderr)
        self.assertIn("waiting-for-key", self.flotilla("queue", "hasten", self.queue, partition, "1").stdout)
        self.flotilla("queue", "reject", self.queue, partition, "0")
        self.assertEqual((worker.stdout.read(), worker.wait(PATIENCE_S)), ("b", 0))
        wait_until("the letter is written", lambda: self.counts("dead_total") == [1])
        self.assertIn("rejected by an operator", self.flotilla("consume", f"{self.queue}.dead", "-n", "1", "-f", "%h").stdout)
        self.assertEqual([job["position"]["offset"] for job in json.loads(self.flotilla(*jobs, "--json").stdout)["jobs"]], ["2"])

    def test_a_delay_beyond_the_retention_is_refused(self):
        self.create_topic(replication_factor=1, config={"retention_ms": "3600000"})
        self.assertIn("raise its retention", self.flotilla("produce", self.topic, "--delay", "2h", typed="a\n", code=2).stderr)
        self.flotilla("produce", self.topic, "--delay", "59m", typed="b\n")
        self.assertEqual(self.client.values(self.topic), [b"b"])

    def test_dry_runs_name_the_unfinished_jobs(self):
        self.fill("done\nfails\nc\nd\n")
        self.execute(self.worker("--retry-delay", "1h", "-n", "2", "--", "grep", "-q", "done"))
        trim = ("topic", "trim", self.topic, "-p", "0", "--dry-run", "--before")
        self.assertNotIn("unfinished", self.flotilla(*trim, "1").stderr)
        self.assertIn(f"Queue {self.queue} loses up to 2 unfinished", self.flotilla(*trim, "3").stderr)
        self.assertIn("loses up to 3 unfinished", self.flotilla("topic", "delete", self.topic, "--dry-run").stderr)
        retention = ("topic", "alter", self.topic, "--dry-run", "--retention")
        wait_until("the records are old enough", lambda: "loses up to 3 unfinished" in self.flotilla(*retention, "1s").stderr)
        self.assertIn("loses up to 1 unfinished job in", self.flotilla(*retention, "59m").stderr)
        self.assertNotIn("unfinished", self.flotilla(*retention, "2h").stderr)

    def test_redriven_jobs_are_lost_with_their_dead_letters_and_the_user_is_told(self):
        self.fill("a\nb\nc\n")
        self.execute(self.worker("--deliveries-max", "1", "--until-empty", "--", "false"))
        letters = f"{self.queue}.dead"
        self.assertNotIn("unfinished", self.flotilla("topic", "delete", letters, "--dry-run").stderr)
        self.flotilla("queue", "redrive", self.queue)
        for topic in (self.topic, letters):
            self.assertIn("loses up to 3 unfinished", self.flotilla("topic", "delete", topic, "--dry-run").stderr)
        self.flotilla("topic", "trim", letters, "-p", "0", "--before", "1", "--yes")
        self.assertEqual(self.counts("ready", "lost_total"), [2, 1])
        self.flotilla("topic", "delete", letters, "--now", "--yes")
        wait_until("the others are lost too", lambda: self.counts("ready", "lost_total") == [0, 3])
        self.assertIn("their records were deleted: 3", self.execute(self.worker("--until-empty", "--", "cat")).stderr)

    def test_a_redrive_fails_while_dead_letters_are_blocked(self):
        self.fill("a\n")
        self.flotilla("topic", "create", f"{self.queue}.dead", "--set", "cleanup=compact")
        self.execute(self.worker("--deliveries-max", "1", "--until-empty", "--", "false"))
        self.assertIn("cannot be redriven yet: 1", self.flotilla("queue", "redrive", self.queue, code=8).stderr)
        self.assertIn("with 1 unfinished", self.flotilla("queue", "delete", self.queue, "--dry-run").stderr)

    def test_a_key_keeps_its_order_in_a_restored_topic_that_had_gained_partitions(self):
        def lines(numbers):
            return "".join(f"{key}:{key}{number}\n" for number in numbers for key in "abcd")

        self.fill(lines(range(3)), "-K", ":")
        self.flotilla("topic", "add-partitions", self.topic, "3")
        self.flotilla("produce", self.topic, "-K", ":", typed=lines(range(3, 6)))
        self.flotilla("backup", "create", "saved", "--topics", self.topic)
        self.flotilla("backup", "restore", "saved", "--topics", self.topic, "--as", "a b", "--dry-run", code=2)
        self.flotilla("backup", "restore", "saved", "--topics", self.topic, "--as", "restored")
        for topic in (self.topic, "restored"):
            done = self.flotilla("queue", "run", topic, "--topics", topic, "--order", "key", "--until-empty", "--", "sh", "-c", "cat; echo")
            by_key = sorted(done.stdout.split(), key=lambda value: value[0])
            self.assertEqual(by_key, [f"{key}{number}" for key in "abcd" for number in range(6)])

    def test_a_key_that_has_moved_waits_for_its_job_behind_an_open_transaction(self):
        self.create_topic(replication_factor=1, config={"transactions": "true"})
        producer = TransactionalProducer(self.client, self.topic)
        producer.begin()
        self.assert_written(producer.write(self.topic, b"aborted"))
        self.flotilla("produce", self.topic, "-K", ":", typed="k:1\n")
        self.flotilla("topic", "add-partitions", self.topic, "2")
        self.flotilla("produce", self.topic, "-K", ":", "--partition", "1", typed="k:2\n")
        self.flotilla("queue", "create", self.queue, "--topics", self.topic, "--order", "key")
        take = json.dumps({"queue": self.queue, "topics": [self.topic], "maxWaitMs": 0})
        self.assertEqual(json.loads(self.flotilla("call", "QueueService/Take", "--data", take).stdout).get("jobs", []), [])
        producer.end(commit=False)
        self.assertEqual(self.execute(self.worker("--until-empty", "--", "cat")).stdout, "12")

    def test_commands_run_in_parallel(self):
        self.fill("a\nb\nc\n")
        self.execute(self.worker("--parallel", "3", "-n", "3", "--", "sh", "-c", "touch $(cat); until ls a b c; do sleep 0.05; done"))
        self.assertEqual(self.counts("done_total"), [3])

    def test_a_command_that_cannot_start_uses_no_attempt(self):
        self.fill("a\nb\n")
        self.assertIn("cannot run './missing'", self.execute(self.worker("--parallel", "2", "--", "./missing"), code=127).stderr)
        self.execute(self.worker("--", str(self.folder)), code=126)
        self.assertEqual(self.counts("ready", "in_flight", "failed_total"), [2, 0, 0])

    def test_ctrl_c_lets_the_running_command_finish_and_starts_no_other(self):
        self.fill("a\nb\n")
        worker, _ = self.start_held()
        os.killpg(worker.pid, signal.SIGINT)
        self.assertIn("stopping", worker.stderr.readline())
        (self.folder / "go").touch()
        self.assertEqual(worker.wait(PATIENCE_S), -signal.SIGINT)
        self.assertEqual(self.counts("done_total", "ready", "failed_total"), [1, 1, 0])

    def test_a_command_that_is_terminated_with_its_worker_uses_no_attempt(self):
        self.fill("a\n")
        worker, command = self.start_held()
        worker.terminate()
        self.assertIn("stopping", worker.stderr.readline())
        os.kill(command, signal.SIGTERM)
        self.assertEqual(worker.wait(PATIENCE_S), 130)
        self.assertEqual(self.counts("ready", "failed_total"), [1, 0])

    def test_a_killed_worker_takes_the_processes_of_its_command_along(self):
        self.fill("a\n")
        worker, grandchild = self.start_held(script=f"sh -c '{HELD}'; true")
        worker.kill()
        wait_until("the command's child has ended", lambda: not is_running(grandchild))

    def test_create_alter_and_delete(self):
        self.fill("a\n")
        create = ("queue", "create", self.queue, "--topics", self.topic)
        self.flotilla(*create, "--retry-delay", "90s")
        self.flotilla(*create, code=5)
        self.flotilla(*create, "--if-not-exists")
        self.execute(self.worker("--order", "key", "--", "true"), code=5)
        self.assertRegex(self.flotilla("queue", "alter", self.queue, "--retry-delay", "2m", "--dry-run").stdout, r"retry-delay +2m\n")
        self.assertIn("with 1 unfinished job;", self.flotilla("queue", "delete", self.queue, "--dry-run").stderr)
        self.assertIn("keeps retry-delay 90s", self.execute(self.worker("--retry-delay", "1s", "-n", "1", "--", "true")).stderr)
        remove = ("queue", "alter", self.queue, "--yes", "--remove-topics")
        self.assertIn("no topic typo; nothing was changed", self.flotilla(*remove, f"{self.topic},typo", code=4).stderr)
        self.execute(self.worker("--topics", "unmatched*", "--until-empty", "--", "true"))
        self.assertIn(f"removed {self.topic}", self.flotilla(*remove, f"{self.topic},unmatched*").stderr)
        self.assertEqual(json.loads(self.flotilla("queue", "describe", self.queue, "--json").stdout)["topics"], [])
        self.flotilla("queue", "delete", self.queue, "--yes", "--force")
        self.flotilla("queue", "describe", self.queue, code=4)


if __name__ == "__main__":
    main()
