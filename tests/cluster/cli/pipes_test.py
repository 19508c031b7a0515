"""`produce`, `consume --group`, `lock run` and `elect` among pipes, signals and terminals."""
import concurrent.futures
import fcntl
import json
import os
import pathlib
import pty
import random
import select
import signal
import struct
import subprocess
import sys
import tempfile
import termios

import grpc

from access_scene import AccessScene
from nodes import PATIENCE_S, cli, spawn, wait_until
from scene import ClusterTest, long_scene, main

# Prints the signals that it gets, and ends with the file argv[1].
SERVICE = """
import os, signal, sys
wanted = [signal.SIGHUP, signal.SIGINT, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2]
signal.pthread_sigmask(signal.SIG_BLOCK, wanted)
print("ready", flush=True)
while not os.path.exists(sys.argv[1]):
    if caught := signal.sigtimedwait(wanted, 0.02):
        print(signal.Signals(caught.si_signo).name, flush=True)
"""


def read_line(pipe):
    """Takes one line out of the pipe and no more, as a shell's `read` does. Empty at the end."""
    line = b""
    while not line.endswith(b"\n"):
        assert select.select([pipe], [], [], PATIENCE_S)[0], f"no line comes; so far {line!r}"
        if not (byte := os.read(pipe.fileno(), 1)):
            break
        line += byte
    return line.decode().strip()


def unread_bytes(pipe):
    return struct.unpack("i", fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)))[0]


class WithoutJoinGroup(grpc.GenericRpcHandler):
    """Plays a cluster below feature level 3: forwards all other unary calls."""

    def __init__(self, channel):
        self._channel = channel

    def service(self, call):
        forward = self._channel.unary_unary(call.method)
        return None if call.method.endswith("/JoinGroup") else grpc.unary_unary_rpc_method_handler(lambda request, _: forward(request))


class Processes:
    def start(self, *arguments, wrapper=(), stdin=subprocess.PIPE, env=None, brokers=None):
        command = [*wrapper, cli(), "-b", brokers or self.cluster.addresses(), *arguments]
        process = spawn(command, stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0, env=env)
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def flotilla(self, *arguments, code=0, lines=(), env=None):
        command = [cli(), "-b", self.cluster.addresses(), *arguments]
        text = "".join(f"{line}\n" for line in lines)
        done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=2 * PATIENCE_S, env=env, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done


class PipesTest(Processes, ClusterTest):
    NODES = 1

    def setUp(self):
        super().setUp()
        self.group = self.topic[-100:]
        self.lock = f"/{self._testMethodName}/lock"
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def create(self, *options, partitions=1):
        self.flotilla("topic", "create", self.topic, "--partitions", str(partitions), *options)

    def produce(self, lines, *options, code=0):
        return self.flotilla("produce", self.topic, *options, lines=lines, code=code)

    def consumed(self, *options):
        return self.flotilla("consume", self.topic, "--until-end", *options).stdout.splitlines()

    def member(self, *options):
        return self.start("consume", self.topic, "-g", self.group, *options)

    def described(self):
        return json.loads(self.flotilla("group", "describe", self.group, "-o", "json").stdout)

    def committed(self):
        return sum(int(partition.get("offset", 0)) for partition in self.described()["partitions"])

    # --- consume --group

    def test_only_what_was_read_from_the_pipe_is_committed(self):
        self.create()
        self.produce(f"{number:0100}" for number in range(2000))  # more than a pipe holds
        member = self.member()
        for _ in range(28):
            read_line(member.stdout)
        wait_until("they are committed while the pipe is full", lambda: self.committed() == 28)
        read_line(member.stdout)
        os.read(member.stdout.fileno(), 50)  # half a record
        member.send_signal(signal.SIGINT)
        member.stdout.close()
        self.assertEqual(member.wait(PATIENCE_S), -signal.SIGINT)
        self.assertEqual(self.committed(), 29)

    def test_a_count_waits_for_the_reader_until_the_timeout(self):
        self.create()
        self.produce(range(10))
        member = self.member("-n", "3")
        wait_until("all three are in the pipe", lambda: unread_bytes(member.stdout) == 6)
        self.assertEqual(member.stdout.read(), b"0\n1\n2\n")
        self.assertEqual((member.wait(PATIENCE_S), self.committed()), (0, 3))
        member = self.member("-n", "3", "--timeout", "3s")
        self.assertEqual(member.wait(PATIENCE_S), 7)
        self.assertEqual(self.committed(), 3)

    def test_a_rebalance_waits_for_the_records_in_the_pipe(self):
        self.create(partitions=2)
        for partition in "01":
            self.produce([partition] * 5, "-p", partition)
        first = self.member()
        wait_until("all are in the pipe", lambda: unread_bytes(first.stdout) == 20)
        second = self.member("-n", "1")
        wait_until("the rebalance has begun", lambda: self.described()["partitions_changing_hands"] == 1)
        first.stdout.read(20)
        for partition in "01":
            self.produce(["new"], "-p", partition)
        self.assertEqual(read_line(second.stdout), "new")

    def test_until_end_leaves_out_what_is_written_meanwhile(self):
        self.create()
        self.produce(f"{number:0100}" for number in range(2000))
        member = self.member("--until-end")
        read_line(member.stdout)
        self.produce(["later"])
        self.assertEqual(len(member.stdout.read().splitlines()), 1999)
        self.assertEqual((member.wait(PATIENCE_S), self.committed()), (0, 2000))

    def test_until_end_without_a_partition_ends_at_the_timeout(self):
        self.create()
        self.produce(["a"])
        read_line(self.member().stdout)
        ended = self.flotilla("consume", self.topic, "-g", self.group, "--until-end", "--timeout", "3s", code=7)
        self.assertIn("no partition was assigned", ended.stderr)

    def test_from_warns_when_the_group_has_committed_offsets(self):
        self.create()
        self.produce("abc")
        arguments = ("consume", self.topic, "-g", self.group, "--from", "-2", "-n", "1")
        self.assertNotIn("ignored", self.flotilla(*arguments).stderr)
        again = self.flotilla(*arguments)
        self.assertEqual(again.stdout, "c\n")
        self.assertIn("--from is ignored", again.stderr)

    def test_a_member_that_polls_commits_only_what_was_read_and_ends_at_the_end(self):
        proxy = grpc.server(concurrent.futures.ThreadPoolExecutor(2), handlers=[WithoutJoinGroup(self.client.channel)])
        address = f"127.0.0.1:{proxy.add_insecure_port('127.0.0.1:0')}"
        proxy.start()
        self.addCleanup(proxy.stop, None)
        self.create()
        self.produce(range(10))
        arguments = ("consume", self.topic, "-g", self.group, "--until-end")
        member = self.start(*arguments, brokers=address)
        read_line(member.stdout)
        member.terminate()
        self.assertEqual((member.wait(PATIENCE_S), self.committed()), (130, 0))
        member = self.start(*arguments, brokers=address)
        for number in range(10):
            self.assertEqual(read_line(member.stdout), str(number))
        for _ in range(100):  # a writer that has a record for every poll
            self.client.write(self.topic, b"later")
            if not read_line(member.stdout):
                break
        else:
            self.fail("it does not end beside a writer")
        self.assertEqual(member.wait(PATIENCE_S), 0)
        self.assertGreaterEqual(self.committed(), 10)

    @long_scene
    def test_until_end_has_every_key_when_compaction_overtakes_the_member(self):
        keys = 30_000  # more than the client and the connection buffer

        def write(version):
            self.produce((f"{key}:{version * 1000}" for key in range(keys)), "-K", ":")

        self.create("--set", "cleanup=compact")
        write("a")
        member = self.member("--until-end", "-f", "%k %v\\n", "--timeout", "5m")
        seen = {read_line(member.stdout).split()[0].encode()}
        write("b")
        write("c")
        wait_until("the first records are compacted", lambda: int(self.flotilla("consume", self.topic, "-n1", "-f%o").stdout) >= keys)
        seen.update(line.split()[0] for line in member.stdout.read().splitlines())
        self.assertEqual((member.wait(PATIENCE_S), len(seen)), (0, keys))

    # --- produce

    def test_each_record_that_a_compacted_topic_refuses_fails_alone(self):
        self.create("--set", "cleanup=compact", partitions=2)
        self.produce(["key:0"], "-K", ":")
        other_partition = 1 - int(self.consumed("-f", "%p")[0])
        records = [{"key": str(number), "value": "v"} for number in range(1000)]
        records[29] = {"value": "no key"}
        records[99] = {"key": "k" * 20_000, "value": "v"}
        records[199] = {"key": "key", "value": "v", "partition": other_partition}
        records[299] = {"key": "key", "value": "v", "partition": 2}
        said = self.produce(map(json.dumps, records), "--jsonl", code=8).stderr
        for part in ("produced 996 records, 4 failed", "line 30: the record has no key", "line 100: the key has 20000 bytes",
                     "line 200: the key does not belong", "line 300: topic"):
            self.assertIn(part, said)
        self.assertEqual(len(self.consumed()), 997)

    def test_the_partition_of_a_json_line_outranks_p_with_a_warning(self):
        self.create(partitions=2)
        said = self.produce(['{"value":"own","partition":1}'], "--jsonl", "-p", "0").stderr
        self.assertIn("--repartition", said)
        self.produce(['{"value":"moved","partition":1}'], "--jsonl", "-p", "0", "--repartition")
        self.assertCountEqual(self.consumed("-f", "%p %v\\n"), ["1 own", "0 moved"])

    def test_a_record_above_8_mib_is_taken_if_it_compresses(self):
        self.create("--set", f"record_bytes_max={32 << 20}")
        large, incompressible = "x" * 9_000_000, random.Random(1).randbytes(4_500_000).hex()
        self.assertIn("Use compression", self.produce([large], code=2).stderr)
        self.assertIn("line 1: ", self.produce([incompressible, "small"], "--compression", "lz4", code=8).stderr)
        self.produce([large], "--compression", "zstd")
        self.assertEqual(self.consumed("-f", "%s\\n"), ["5", "9000000"])

    # --- lock run, elect

    def service(self, *command, **options):
        return self.start(*command, self.lock, "--", sys.executable, "-c", SERVICE, self.directory / "end", **options)

    def at_a_terminal(self, *command):
        """The process, and the keyboard of its controlling terminal."""
        keyboard, terminal = pty.openpty()
        process = self.service(*command, wrapper=["setsid", "--ctty"], stdin=terminal)
        os.close(terminal)
        return process, self.enterContext(open(keyboard, "wb", buffering=0))

    def test_ctrl_c_reaches_the_command_once(self):
        process, keyboard = self.at_a_terminal("lock", "run")
        self.assertEqual(read_line(process.stdout), "ready")
        keyboard.write(b"\x03")
        self.assertEqual(read_line(process.stdout), "SIGINT")
        for _ in range(2):  # a SIGTERM would have been sent before the second of these
            process.send_signal(signal.SIGUSR1)
            self.assertEqual(read_line(process.stdout), "SIGUSR1")
        process.terminate()
        self.assertEqual(read_line(process.stdout), "SIGTERM")
        (self.directory / "end").touch()
        self.assertEqual(process.wait(PATIENCE_S), -signal.SIGINT)
        self.flotilla("lock", "run", self.lock, "--try", "--", "true")

    def test_hup_usr1_and_usr2_are_passed_on_and_spare_a_standby(self):
        leader = self.service("elect")
        self.assertEqual(read_line(leader.stdout), "ready")
        standby = self.service("elect")
        self.assertIn("waiting", read_line(standby.stderr))
        for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
            standby.send_signal(number)
            leader.send_signal(number)
            self.assertEqual(read_line(leader.stdout), number.name)
        (self.directory / "end").touch()
        self.assertEqual((leader.wait(PATIENCE_S), standby.wait(PATIENCE_S)), (0, 0))

    def test_a_closed_terminal_ends_the_wait_for_a_lock(self):
        self.assertEqual(read_line(self.service("lock", "run").stdout), "ready")
        waiter, keyboard = self.at_a_terminal("lock", "run")
        self.assertIn("waiting", read_line(waiter.stderr))
        keyboard.close()
        self.assertEqual(waiter.wait(PATIENCE_S), 130)

    def test_the_profile_reaches_the_command(self):
        environment = {**os.environ, "XDG_CONFIG_HOME": str(self.directory)}
        self.flotilla("profile", "add", "here", env=environment)
        self.flotilla("profile", "use", "none", env=environment)
        environment["FLOTILLA_BROKERS"] = f"unix:{self.directory}/nobody"
        inner = (cli(), "lock", "describe", self.lock)
        for command in (("lock", "run"), ("elect",)):
            self.assertIn("holds", self.flotilla("--profile", "here", *command, self.lock, "--", *inner, env=environment).stdout)


class RevokeTest(Processes, AccessScene):
    def test_produce_ends_with_the_first_record_that_is_denied(self):
        self.do("topic create written --partitions 1")
        producer = self.start("produce", "written", env={**os.environ, **self.make_user("writer", "write topic:written")})
        producer.stdin.write(b"allowed\n")
        wait_until("it is written", lambda: self.client.values("written"))
        self.do("acl revoke writer write topic:written")

        def has_ended():
            try:
                producer.stdin.write(b"more\n")
            except BrokenPipeError:
                pass
            return producer.poll() is not None

        wait_until("produce ends", has_ended)
        self.assertEqual(producer.returncode, 8)
        self.assertIn("PERMISSION_DENIED", producer.stderr.read().decode())

    def test_a_member_ends_when_its_group_is_denied_even_with_a_full_pipe(self):
        self.do("topic create jobs --partitions 1")
        self.flotilla("produce", "jobs", lines=(f"{number:0100}" for number in range(2000)))
        worker = self.make_user("worker", "read topic:jobs", "read group:workers")
        member = self.start("consume", "jobs", "-g", "workers", env={**os.environ, **worker})
        read_line(member.stdout)
        self.do("acl revoke worker read group:workers")
        self.assertEqual(member.wait(PATIENCE_S), 8)
        self.assertIn("PERMISSION_DENIED", member.stderr.read().decode())


if __name__ == "__main__":
    main()
