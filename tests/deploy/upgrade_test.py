#!/usr/bin/python3
"""A rolling upgrade by package, as deploy/docs/upgrading.md describes it, with TLS and permissions, while applications run.

    upgrade_test.py COMMIT

COMMIT is the version to begin with. If it has no gateway, the Kafka clients and the queue start once the feature level is raised.
"""
import collections
import contextlib
import json
import os
import pathlib
import re
import shutil
import sys
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parent / "cluster"), str(HERE.parent / "support"), str(HERE.parents[1] / "client/python")]

import applications  # noqa: E402
import earlier  # noqa: E402
import machines  # noqa: E402
from fleet import Fleet, make_package  # noqa: E402
from load import Load  # noqa: E402

EARLIER, CURRENT = "/var/tmp/earlier.deb", "/var/tmp/current.deb"
CERTIFICATES = "/root/certs"
LEVEL_OF_QUEUES = 8
NODE = """
node: {{name: {name}}}
cluster: {{name: upgrade-test, seeds: ["10.99.0.1:9651", "10.99.0.2:9651", "10.99.0.3:9651"]}}
listen: {{client: "{ip}:9650", peer: "{ip}:9651"}}
tls: {{mode: required, ca: /etc/flotilla/ca.crt, cert: /etc/flotilla/node.crt, key: /etc/flotilla/node.key}}
"""
GATEWAY = """
cluster: {{brokers: "{brokers}", ca: /etc/flotilla/ca.crt, api_key_file: /etc/flotilla/gateway.api-key}}
kafka: {{listen: "{ip}:9092"}}
groups: {{initial_rebalance_delay: 0s}}
tls: {{ca: /etc/flotilla/ca.crt, cert: /etc/flotilla/gateway.crt, key: /etc/flotilla/gateway.key}}
"""
PASSWORD = "a password from before the upgrade"


def by_partition(records):
    """The values of pairs of a partition and a value."""
    values = collections.defaultdict(list)
    for partition, value in records:
        values[partition].append(value)
    return dict(values)


class UpgradeTest(unittest.TestCase):
    def setUp(self):
        self.machines = machines.Machines(3, WORK)
        self.fleet = Fleet(self.machines)
        self.applications = []
        self.kafka = None
        for machine in self.machines:
            machine.boot()
            self.addCleanup(machine.kill)
            machine.copy_in(WORK / "earlier.deb", EARLIER)
            machine.copy_in(os.environ["FLOTILLA_DEB"], CURRENT)
            machine.run("apt-get", "install", "-y", EARLIER)
        self.start_cluster()

    @contextlib.contextmanager
    def journals_on_failure(self):
        try:
            yield
        except Exception:
            for machine in self.machines:
                print(f"---- {machine.name}\n{machine.journal()}\n{machine.journal('flotilla-gateway')}", file=sys.stderr)
            raise

    # ---- What the operator does. The CLI is that of the first machine, so it is upgraded too.

    def cli(self, command, check=True):
        return self.machines[0].run("flotilla", "--yes", *command.split(), check=check)

    def json(self, command):
        """None: the command has printed no JSON."""
        with contextlib.suppress(ValueError):
            return json.JSONDecoder().raw_decode(self.cli(f"--timeout 5s -o json {command}", check=False))[0]

    def issue_certificate(self, machine, kind, owner):
        name = f"{kind}{machine.number}"
        self.cli(f"cert {kind} {name} --address {machine.ip} --dir {CERTIFICATES}")
        for source, target in (("ca.crt", "ca.crt"), (f"{name}.crt", f"{kind}.crt"), (f"{name}.key", f"{kind}.key")):
            machine.write(f"/etc/flotilla/{target}", self.machines[0].run("cat", f"{CERTIFICATES}/{source}"))
        self.restrict(machine, f"/etc/flotilla/{kind}.key", owner)

    @staticmethod
    def restrict(machine, path, owner):
        machine.run("chown", f"{owner}:", path)
        machine.run("chmod", "600", path)

    def create_user(self, name, *grants):
        """Returns its API key."""
        key = re.search(r"flk_\S+", self.cli(f"user create {name} --key"))[0]
        self.grant(name, *grants)
        return key

    def grant(self, name, *grants):
        for grant in grants:
            self.cli(f"acl grant {name} {grant}")

    def start_cluster(self):
        self.cli(f"cert init {CERTIFICATES}")
        for machine in self.machines:
            self.issue_certificate(machine, "node", "flotilla")
            machine.write("/etc/flotilla/flotilla.yaml", NODE.format(name=machine.name, ip=machine.ip))
            machine.run("systemctl", "enable", "--now", "flotilla")
        self.cli(f"cert client admin --dir {CERTIFICATES}")
        self.cli(f"profile add production -b {self.fleet.addresses()} --ca {CERTIFICATES}/ca.crt "
                 f"--cert {CERTIFICATES}/admin.crt --key {CERTIFICATES}/admin.key")
        self.cli("cluster init")
        self.cli("auth enable")
        self.wait_until_healthy()
        self.cli(f"topic create events -p {applications.PARTITIONS}")
        self.cli("topic create secrets -p 1")
        (WORK / "ca.crt").write_text(self.machines[0].run("cat", f"{CERTIFICATES}/ca.crt"))
        os.environ["FLOTILLA_CA"] = str(WORK / "ca.crt")
        os.environ["FLOTILLA_API_KEY"] = self.create_user("shop", "read,write topic:events", "read group:audit")
        self.machines[0].write("/root/password", PASSWORD)
        self.cli("user alter shop --new-password-file /root/password")

    def start_gateways_and_their_applications(self):
        key = self.create_user("gateway", "impersonate user:*", "describe topic:*", "read,write path:/flotilla.gateways/*")
        for machine in self.machines:
            self.issue_certificate(machine, "gateway", "flotilla-gateway")
            machine.write("/etc/flotilla/gateway.api-key", key)
            self.restrict(machine, "/etc/flotilla/gateway.api-key", "flotilla-gateway")
            machine.write("/etc/flotilla/gateway.yaml", GATEWAY.format(brokers=self.fleet.addresses(), ip=machine.ip))
            machine.run("systemctl", "enable", "--now", "flotilla-gateway")
        for topic in ("orders", "billed", "mailed"):
            self.cli(f"topic create {topic} -p {applications.PARTITIONS} --set transactions=true")
            self.grant("shop", f"read,write topic:{topic}")
        self.grant("shop", "read group:billing", "read queue:mailer", "write transactional_id:shop-*")
        self.kafka = {"bootstrap.servers": ",".join(f"{machine.ip}:9092" for machine in self.machines), "security.protocol": "SASL_SSL",
                      "ssl.ca.location": os.environ["FLOTILLA_CA"], "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": "shop",
                      "sasl.password": PASSWORD}
        self.producer = applications.KafkaProducer(self.kafka).start()
        self.processor = applications.KafkaProcessor(self.kafka).start()
        self.worker = applications.QueueWorker(self.fleet.addresses()).start()
        self.applications += [self.producer, self.processor, self.worker]

    def wait_until_healthy(self):
        self.cli("--timeout 90s cluster health --exit-when-healthy")

    def level(self):
        return self.json("cluster info")["feature_level"]

    def version_of(self, machine):
        """As the cluster knows it."""
        return ((self.json(f"node describe {machine.number}") or {}).get("node") or {}).get("software_version")

    def install(self, machine, package):
        print(f"{machine.name}: {package}", flush=True)
        units = ["flotilla", *(["flotilla-gateway"] if self.kafka else [])]
        before = [machine.run("systemctl", "show", "-P", "MainPID", unit) for unit in units]
        said = machine.run("apt-get", "install", "-y", *(["--allow-downgrades"] if package == EARLIER else []), package)
        self.assertEqual(re.findall(r"^flotilla: .*", said.replace("\r", ""), re.M),
                         [f"flotilla: draining node {machine.number} at {machine.ip}:9650"])
        for unit, process in zip(units, before):
            self.assertNotIn(machine.run("systemctl", "show", "-P", "MainPID", unit), (process, "0\n"), f"{unit} is not restarted")
        self.wait_until_healthy()
        version = machine.run("dpkg-deb", "--field", package, "Version").split("-")[0]
        machines.wait_for(f"the cluster knows that {machine.name} runs {version}", lambda: self.version_of(machine) == version)
        self.assertEqual(self.json(f"node describe {machine.number}")["node"]["mode"], "NODE_MODE_ACTIVE")
        self.everything_goes_on()

    # ---- What must hold

    def everything_goes_on(self):
        self.load.wait_for_each(100)
        for application in self.applications:
            application.wait_for_more(60)
        with applications.connect(self.fleet.addresses()) as client, self.assertRaisesRegex(Exception, "PERMISSION_DENIED"):
            client.producer("secrets").send("refused").result()

    def assert_an_upgrade_without_a_majority_is_refused(self, machine, stopped, restarts):
        def show():
            return machine.run("systemctl", "show", "-P", "MainPID", "flotilla"), machine.run("flotilla", "--version")

        process, version = show()
        stopped.run("systemctl", "stop", "flotilla")
        machines.wait_for("a node is dead", lambda: "NODE_DEAD" in self.cli("--timeout 5s cluster health", check=False))
        with self.assertRaisesRegex(AssertionError, "(?s)nothing is installed.*NODE_DEAD"):
            machine.run("dpkg", "-i", CURRENT)
        self.assertEqual((show()[0] != process, show()[1]), (restarts, version))
        stopped.run("systemctl", "start", "flotilla")
        self.wait_until_healthy()
        self.assertEqual(self.json(f"node describe {machine.number}")["node"]["mode"], "NODE_MODE_ACTIVE")

    def assert_the_earlier_version_refuses_the_data(self, machine):
        machine.run("systemctl", "stop", "flotilla-gateway", "flotilla")
        machine.run("apt-get", "install", "-y", "--allow-downgrades", EARLIER)
        machine.run("systemctl", "start", "flotilla", check=False)
        machines.wait_for("the node has exited", lambda: machine.run("systemctl", "show", "-P", "ExecMainStatus", "flotilla") == "78\n")
        machine.run("apt-get", "install", "-y", CURRENT)
        machine.run("systemctl", "start", "flotilla", "flotilla-gateway")
        self.wait_until_healthy()

    def values(self, topic):
        read = self.fleet.nodes[0].client.read(topic)
        return {partition: [record.value for _, record in records] for partition, records in read.items() if records}

    def assert_nothing_is_lost_or_repeated(self):
        self.load.check()
        events = self.fleet.nodes[0].client.read("events")
        events = {partition: [(offset, record.value) for offset, record in records] for partition, records in events.items()}
        self.group.wait_until("has read everything", lambda: len(self.group.done) >= sum(map(len, events.values())))
        self.group.stop()
        self.assertTrue(by_partition(self.group.done) == events, "audit")

        self.producer.stop()
        orders = self.producer.done
        self.processor.wait_until("has copied everything", lambda: len(self.processor.done) >= len(orders))
        self.worker.wait_until("has done every job", lambda: sum(map(len, self.values("mailed").values())) >= len(orders))
        self.processor.stop()
        self.worker.stop()
        for topic in ("orders", "billed"):
            self.assertTrue(self.values(topic) == by_partition(orders), topic)
        self.assertTrue(sorted(sum(self.values("mailed").values(), [])) == sorted(value for _, value in orders), "mailed")
        for each in self.applications:
            print(f"{type(each).__name__}: {len(each.done)} records, longest pause {each.longest_pause_s:.1f} s", flush=True)

    def test_node_by_node_and_back_then_the_feature_level(self):
        first, second, third = self.machines
        level = self.level()
        with self.journals_on_failure():
            self.assert_an_upgrade_without_a_majority_is_refused(second, third, restarts=self.version_of(second) == "0.1.0")
            with Load(self.fleet, "events", producers=1) as self.load:
                self.group = applications.GroupConsumer(self.fleet.addresses()).start()
                self.applications.append(self.group)
                if level >= LEVEL_OF_QUEUES:
                    self.start_gateways_and_their_applications()
                self.everything_goes_on()
                for machine, package in ((second, CURRENT), (first, CURRENT), (third, CURRENT), (second, EARLIER)):
                    self.install(machine, package)
                self.cli("cluster upgrade", check=False)
                self.assertEqual(self.level(), level, "one node runs the earlier version")
                self.install(second, CURRENT)
                self.cli("cluster upgrade")
                self.assertGreater(self.level(), level)
                if not self.kafka:
                    self.start_gateways_and_their_applications()
                self.everything_goes_on()
                self.assert_the_earlier_version_refuses_the_data(third)
                self.everything_goes_on()
            self.assert_nothing_is_lost_or_repeated()
            self.assert_an_upgrade_without_a_majority_is_refused(second, third, restarts=False)


def earlier_package(directory):
    return shutil.copy(earlier.package_of(COMMIT), directory / "earlier.deb")


if __name__ == "__main__":
    COMMIT = earlier.commit_argument()
    WORK = machines.enter(make_package, earlier_package)
    unittest.main(argv=sys.argv[:1], verbosity=2)
