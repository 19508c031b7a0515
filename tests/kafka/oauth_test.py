"""Three Kafka clients with 10-second tokens from oidc-provider's client credentials grant.

A driver in drivers/oauth/ has a producer, and a consumer in the group that is named after the topic. `produce VALUE...` prints
`acknowledged`. `consume` commits the next record, and prints its offset. `reauthentications` prints the producer's and the consumer's
count. A driver exits on any error that its client returns, and logs its client's warnings to standard error.
"""
import concurrent.futures
import subprocess
import sys

from engine_scene import HERE, JVM_OPTIONS, download_jars, main

from client_matrix_test import Driver, python_with
from gateway_scene import SecuredGatewayScene
from nodes import spawn, wait_until

sys.path.append(str(HERE.parent / "oidc"))

from provider import Provider, installed, manual_block  # noqa: E402

DRIVERS = HERE / "drivers/oauth"
LIFETIME_S = 10
EXPIRIES = 3
RECORDS_IN_FLIGHT = 5
SECRET = "secret"
SECURITY = "org.apache.kafka.common.security.oauthbearer"


class OAuthTest(SecuredGatewayScene):
    def setUp(self):
        self.provider = self.enterContext(Provider(self.enterContext(installed()), LIFETIME_S))
        self.endpoint = f"{self.provider.issuer}/token"
        self.ca = self.secured.settings["ca"]
        self.do("acl grant role:writers read,write topic:* group:*")
        self.do(f"auth provider add corp --issuer {self.provider.issuer} --audience flotilla --role services=writers")

    def confluent_kafka(self, name):
        """A later property replaces an earlier one."""
        return [*python_with(self.folder / "python", "confluent-kafka==2.16.2"), DRIVERS / "driver.py", name,
                *manual_block("security.protocol="), f"bootstrap.servers={self.gateway.address}", f"ssl.ca.location={self.ca}",
                f"sasl.oauthbearer.token.endpoint.url={self.endpoint}", f"sasl.oauthbearer.client.id={name}",
                f"sasl.oauthbearer.client.secret={SECRET}"]

    def java(self, name):
        download_jars("connect", self.folder / "libs")  # the handler needs jose4j and Jackson, which kafka-clients does not declare
        logging = self.folder / "log4j2.properties"
        logging.write_text("appender.e.type=Console\nappender.e.name=e\nappender.e.target=SYSTEM_ERR\n"
                           "rootLogger.level=WARN\nrootLogger.appenderRef.e.ref=e\n")
        return ["java", *JVM_OPTIONS.split(), f"-Dlog4j2.configurationFile={logging}", "-cp", self.folder / "libs/*",
                f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={self.endpoint}", DRIVERS / "Driver.java", name,
                f"bootstrap.servers={self.gateway.address}", "ssl.truststore.type=PEM", f"ssl.truststore.location={self.ca}",
                "security.protocol=SASL_SSL", "sasl.mechanism=OAUTHBEARER", f"sasl.oauthbearer.token.endpoint.url={self.endpoint}",
                f"sasl.login.callback.handler.class={SECURITY}.OAuthBearerLoginCallbackHandler",
                f"sasl.jaas.config={SECURITY}.OAuthBearerLoginModule required;",
                f"sasl.oauthbearer.client.credentials.client.id={name}", f"sasl.oauthbearer.client.credentials.client.secret={SECRET}",
                "sasl.login.refresh.min.period.seconds=0", "sasl.login.refresh.buffer.seconds=0"]

    def franz_go(self, name):
        subprocess.run(["go", "build", "-buildvcs=false", "-o", self.folder / name], cwd=DRIVERS, check=True)
        return ["env", f"SSL_CERT_FILE={self.ca}", self.folder / name, name, self.gateway.address, self.endpoint, SECRET]

    def start_driver(self, name, command):
        self.do(f"topic create {name} --partitions 1")
        with open(self.folder / f"{name}.log", "w") as log:
            process = self.enterContext(spawn(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True))
        self.addCleanup(process.kill)
        return Driver(process)

    def run_across_expiries(self, name, driver):
        values = []

        def round_trip():
            offsets = list(range(len(values), len(values) + RECORDS_IN_FLIGHT))
            values.extend(map(str, offsets))
            driver.produce(" ".join(values[-RECORDS_IN_FLIGHT:]))
            self.assertEqual(driver.consume(RECORDS_IN_FLIGHT), offsets)
            return self.provider.expiries(client=name) > EXPIRIES

        try:
            wait_until(f"{EXPIRIES} tokens have expired", round_trip, 12 * LIFETIME_S)
            reauthentications = [int(count) for count in driver.run("reauthentications").split()]
        finally:
            log = (self.folder / f"{name}.log").read_text()
            print(f"--- the log of {name}, after {len(values)} records\n{log}")
        print(f"the producer and the consumer of {name} re-authenticated {reauthentications} times")
        self.assertEqual([value.decode() for value in self.client.values(name)], values)
        self.assertNotRegex(log, "(?i)authenticat|sasl")
        self.assertGreaterEqual(min(reauthentications), EXPIRIES)

    def test_clients_reauthenticate_and_lose_and_duplicate_nothing(self):
        clients = {"confluent-kafka": self.confluent_kafka, "java": self.java, "franz-go": self.franz_go}
        commands = {name: install(name) for name, install in clients.items()}
        with concurrent.futures.ThreadPoolExecutor(len(clients)) as threads:
            runs = {name: threads.submit(self.run_across_expiries, name, self.start_driver(name, commands[name])) for name in clients}
        for name, run in runs.items():
            with self.subTest(name):
                run.result()
        self.assertNotIn("SASL authentication failed", self.gateway.log())


if __name__ == "__main__":
    main("go")
