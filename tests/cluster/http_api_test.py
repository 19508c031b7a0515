"""The gateway's HTTP listener against real nodes: calls, errors, connections, limits, credentials and TLS."""
import base64
import email.utils
import http.client
import json
import pathlib
import re
import socket
import ssl
import subprocess
import time

from calls import TIMEOUT_S
from flotilla.v1 import cluster_pb2, errors_pb2, security_pb2, security_pb2_grpc
from gateway_scene import GatewayScene, SecuredGatewayScene
from nodes import PATIENCE_S, gateway_program, spawn, wait_until
from scene import main

ROOT = pathlib.Path(__file__).resolve().parents[2]
HTTP = {"http": {"listen": "127.0.0.1:0"}}
PASSWORD = "correct: horse"
HEALTH = b"POST /flotilla.v1.ClusterService/GetHealth HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"


def port_of(gateway):
    return int(re.findall(r" http=127\.0\.0\.1:(\d+)", gateway.log())[-1])


def read_response(connection):
    response = http.client.HTTPResponse(connection)
    response.begin()
    response.body = response.read()
    return response


class HttpCalls:
    def new_connection(self, port):
        return http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)

    def request(self, method, path, body=None, headers=None, port=None, **options):
        connection = self.new_connection(port or port_of(self.gateway), **options)
        try:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            response.body = response.read()
            return response
        finally:
            connection.close()

    def call(self, method, message=None, headers=None, **options):
        body = message if isinstance(message, bytes) else json.dumps(message or {})
        return self.request("POST", f"/flotilla.v1.{method}", body, {"Content-Type": "application/json", **(headers or {})}, **options)

    def ok(self, response):
        self.assertEqual(response.status, 200, response.body)
        return json.loads(response.body)

    def assert_refused(self, response, status, reason, text=""):
        error = json.loads(response.body)
        self.assertEqual((response.status, error["reason"]), (status, reason), error)
        self.assertIn(text, error["message"])
        self.assertTrue(error["hint"])
        return error


class HttpApiTest(HttpCalls, GatewayScene):
    GATEWAYS = 2
    GATEWAY_SETTINGS = HTTP

    def open_socket(self, gateway=None, send=b""):
        connection = self.enterContext(socket.create_connection(("127.0.0.1", port_of(gateway or self.gateway)), timeout=PATIENCE_S))
        connection.sendall(send)
        return connection

    def start_long_poll(self, gateway):
        body = json.dumps({"group": self.topic, "topics": [self.topic], "member": "m", "maxWaitMs": 30_000})
        token = self.ok(self.call("GroupService/Poll", {**json.loads(body), "maxWaitMs": 0}))["token"]
        body = json.dumps({**json.loads(body), "done": token}).encode()
        head = HEALTH.replace(b"ClusterService/GetHealth", b"GroupService/Poll")
        return self.open_socket(gateway, head + b"Content-Length: %d\r\n\r\n%s" % (len(body), body))

    # --- Calls

    def test_json_as_editors_save_it_and_binary_protobuf(self):
        info = self.ok(self.call("ClusterService/GetServerInfo", b"\xef\xbb\xbf{\r\n}\r\n"))
        self.assertIsInstance(info["timeMs"], str)
        response = self.call("ClusterService/GetServerInfo", b"", {"Content-Type": "application/proto"})
        self.assertEqual(response.headers["Content-Type"], "application/proto")
        self.assertEqual(cluster_pb2.GetServerInfoResponse.FromString(response.body).cluster_id, info["clusterId"])

    def test_errors_have_the_connect_shape_and_say_what_to_do(self):
        error = self.assert_refused(self.call("AdminService/GetTopic", {"topic": {"name": "absent"}}), 404, "TOPIC_NOT_FOUND")
        self.assertEqual((error["code"], error["retry"], error["metadata"]["topic"]), ("not_found", "never", "absent"))
        detail = errors_pb2.Error.FromString(base64.b64decode(error["details"][0]["value"] + "=="))
        self.assertEqual(detail.reason, errors_pb2.ERROR_REASON_TOPIC_NOT_FOUND)
        self.assert_refused(self.call("AdminService/GetTopic", {"topik": 1}), 400, "INVALID_ARGUMENT", "topik")
        for body in (b"[]", b"{", b'{"topic":{"name":"\xff"}}', b"{}{}", b'{"topic":' * 5000):
            self.assert_refused(self.call("AdminService/GetTopic", body), 400, "INVALID_ARGUMENT", "body")
        self.assert_refused(self.call("AdminService/GetTopic", {}, {"Content-Type": "text/plain"}), 415, "UNSUPPORTED_MEDIA_TYPE")
        self.assert_refused(self.call("AdminService/GetTopic", {}, {"Content-Encoding": "gzip"}), 501, "UNSUPPORTED")
        self.assert_refused(self.call("AdminService/Nothing"), 404, "ROUTE_NOT_FOUND")
        self.assert_refused(self.call("ClusterService/GetHealth", {}, {"Authorization": "Bearer x"}), 401, "UNAUTHENTICATED", "cluster.ca")
        response = self.request("GET", "/flotilla.v1.AdminService/GetTopic")
        self.assert_refused(response, 405, "METHOD_NOT_ALLOWED")
        self.assertEqual(response.headers["Allow"], "POST")

    def test_a_curl_worker_that_changes_the_gateway_with_every_call_loses_nothing(self):
        self.create_topic(partitions=2)
        values = [str(number) for number in range(20)]
        self.kcat("-P", "-t", self.topic, stdin="\n".join(values).encode())
        received, tokens = [], [""]

        def poll():
            url = f"127.0.0.1:{port_of(self.gateways[len(tokens) % 2])}/flotilla.v1.GroupService/Poll"
            body = {"group": self.topic, "topics": [self.topic], "member": "m", "maxRecords": 3, "maxWaitMs": 200, "done": tokens[-1]}
            command = ["curl", "-qsSf", "--noproxy", "*", "-H", "Content-Type: application/json", "-d", json.dumps(body), url]
            response = json.loads(subprocess.run(command, check=True, capture_output=True, timeout=PATIENCE_S).stdout)
            tokens.append(response["token"])
            received.extend(base64.b64decode(record["value"]).decode() for record in response["records"])
            return len(received) >= len(values)

        wait_until("the worker has every record", poll)
        self.assertCountEqual(received, values)

    def test_openapi_has_every_unary_method_and_no_dangling_reference(self):
        response = self.request("GET", "/openapi.json")
        document = self.ok(response)
        unary = set()
        for file in (ROOT / "proto/flotilla/v1").glob("*.proto"):
            for service, body in re.findall(r"^service (\w+) \{(.*?)^\}", file.read_text(), re.MULTILINE | re.DOTALL):
                unary |= {f"/flotilla.v1.{service}/{name}" for name in re.findall(r"rpc (\w+)\(\w+\)\s+returns \(\w+\)", body)}
        for_gateways = {f"/flotilla.v1.LoginService/{name}" for name in ("Authenticate", "LoginScram")}
        self.assertEqual({path for path in document["paths"] if path.startswith("/flotilla.")}, unary - for_gateways)
        for section, name in re.findall(r'"#/components/(\w+)/([^"]+)"', response.body.decode()):
            self.assertIn(name, document["components"][section])

    def test_openapi_has_the_comments_of_the_protos(self):
        document = self.ok(self.request("GET", "/openapi.json"))
        schemas = {name: schema for name, schema in document["components"]["schemas"].items() if name.startswith("flotilla.")}
        self.assertEqual(schemas["flotilla.v1.Header"]["properties"]["value"]["description"], "The value. Any bytes.")
        fields = {f"{name}.{key}": field for name, schema in schemas.items() for key, field in schema.get("properties", {}).items()}
        self.assertEqual([name for name, field in {**schemas, **fields}.items() if "description" not in field or "$ref" in field], [])
        self.assertIn("- `RETRY_SAFE`: ", schemas["flotilla.v1.Retry"]["description"])
        self.assertTrue(document["paths"]["/flotilla.v1.GroupService/Poll"]["post"]["description"])

    def test_the_console_is_served_under_a_policy_and_revalidated(self):
        page = self.request("GET", "/")
        self.assertIn(b"console.js", page.body)
        self.assertIn("script-src 'self' 'sha256-", page.headers["Content-Security-Policy"])
        self.assertEqual(self.request("GET", "/", headers={"If-None-Match": page.headers["ETag"]}).status, 304)
        self.assertEqual(self.request("HEAD", "/").headers["Content-Length"], str(len(page.body)))
        session = self.ok(self.request("GET", "/api/session"))
        self.assertEqual((session["login"], session["authenticated"], session["user"], session["permissions"]), ("none", True, "", False))

    # --- Connections and limits

    def test_pipelined_chunked_and_http_1_0_requests_share_a_connection(self):
        chunked = HEALTH + b"Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n1\r\n}\r\n0\r\n\r\n"
        connection = self.open_socket(send=chunked + HEALTH + b"\r\n" + HEALTH.replace(b"1.1", b"1.0") + b"\r\n")
        self.assertEqual(connection.makefile("rb").read().count(b"HTTP/1.1 200 OK\r\n"), 3)

    def test_both_listeners_take_absolute_targets_and_send_a_date(self):
        for port, path in ((port_of(self.gateway), "/api/session"), (int(self.gateway.metrics_address.split(":")[1]), "/healthz")):
            before = int(time.time())
            response = self.request("GET", f"HTTP://127.0.0.1:{port}{path}", headers={"Host": "ignored.invalid"}, port=port)
            self.assertEqual(response.status, 200, response.body)
            date = email.utils.parsedate_to_datetime(response.headers["Date"])
            self.assertEqual(email.utils.format_datetime(date, usegmt=True), response.headers["Date"])
            self.assertTrue(before <= date.timestamp() <= time.time(), date)
        self.assertIn(b"console.js", self.request("GET", "http://localhost").body)
        self.assert_refused(self.request("GET", "http://other.invalid/", headers={"Host": "localhost"}), 403, "HOST_NOT_ALLOWED")
        self.assert_refused(self.request("GET", "http://ann@localhost/"), 400, "INVALID_ARGUMENT", "absolute form")

    def test_expect_gets_100_or_the_refusal(self):
        connection = self.open_socket(send=HEALTH + b"Expect: 100-continue\r\nContent-Length: 2\r\n\r\n")
        self.assertEqual(connection.recv(100), b"HTTP/1.1 100 Continue\r\n\r\n")
        connection.sendall(b"{}")
        self.ok(read_response(connection))
        connection.sendall(HEALTH + b"Expect: 100-continue\r\nContent-Length: 99999999\r\n\r\n")
        self.assertTrue(connection.recv(100).startswith(b"HTTP/1.1 413 "))

    def test_refusals_name_the_limit_and_reach_a_client_that_is_still_sending(self):
        gateway = self.extra_gateway({"http": {"max_body_size": "1MiB"}})
        response = self.call("ClusterService/GetHealth", b" " * (4 << 20), port=port_of(gateway))
        self.assert_refused(response, 413, "REQUEST_TOO_LARGE", "http.max_body_size is 1MiB")
        response = self.call("ClusterService/GetHealth", {}, {"X-Large": "x" * 40_000})
        self.assert_refused(response, 431, "HEADERS_TOO_LARGE", "http.max_header_size is 32KiB")
        self.assert_refused(read_response(self.open_socket(send=b"\x16\x03\x01 no HTTP\r\n\r\n")), 400, "INVALID_ARGUMENT")

    def test_a_slow_request_times_out(self):
        gateway = self.extra_gateway({"http": {"request_timeout": "200ms"}})
        for connection in [self.open_socket(gateway, start) for start in (b"GET /", HEALTH + b"Content-Length: 2\r\n\r\n{")]:
            self.assert_refused(read_response(connection), 408, "REQUEST_TIMEOUT", "http.request_timeout is 200ms")

    def test_large_bodies_wait_for_memory_and_small_ones_do_not(self):
        gateway = self.extra_gateway({"http": {"max_body_size": "1MiB", "request_memory": "1MiB"}})
        first = self.open_socket(gateway, HEALTH + b"Content-Length: 1048576\r\n\r\n")
        wait_until("the first body has the memory", lambda: gateway.metric("flotilla_gateway_http_request_memory_bytes") == 1 << 20)
        second = self.open_socket(gateway, HEALTH + b"Content-Length: 20000\r\n\r\n" + b" " * 20_000)
        self.ok(self.call("ClusterService/GetHealth", port=port_of(gateway)))
        first.close()
        self.ok(read_response(second))
        wait_until("the memory is free", lambda: gateway.metric("flotilla_gateway_http_request_memory_bytes") == 0)

    def test_a_disconnect_ends_a_long_poll_and_frees_its_connection(self):
        self.create_topic()
        gateway = self.extra_gateway({"http": {"max_connections": 1}})
        polling = self.start_long_poll(gateway)
        wait_until("the poll is counted", lambda: gateway.metric('flotilla_gateway_connections{listener="http"}') == 1)
        self.assert_refused(read_response(self.open_socket(gateway)), 503, "OVERLOADED", "http.max_connections is 1")
        polling.close()
        wait_until("the poll has ended", lambda: gateway.metric('flotilla_gateway_connections{listener="http"}') == 0)
        self.ok(self.call("ClusterService/GetHealth", port=port_of(gateway)))

    def test_a_stopping_gateway_answers_its_long_polls(self):
        self.create_topic()
        gateway = self.extra_gateway()
        polling = self.start_long_poll(gateway)
        wait_until("the poll is counted", lambda: gateway.metric('flotilla_gateway_connections{listener="http"}') == 1)
        self.assertEqual(gateway.stop(), 0)
        self.assertIn(read_response(polling).status, (200, 503))

    def test_http_alone_serves_no_kafka_and_can_be_read_only(self):
        command = [gateway_program(), "--brokers", self.cluster.addresses(), "--http", "127.0.0.1:0", "--read-only"]
        process = self.enterContext(spawn(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        self.addCleanup(process.terminate)
        port = int(re.fullmatch(rb"flotilla-gateway is ready: http=127\.0\.0\.1:(\d+)\n", process.stdout.readline())[1])
        topic = {"topic": {"name": self.topic}}
        self.assert_refused(self.call("AdminService/CreateTopic", topic, port=port), 403, "READ_ONLY")
        self.ok(self.call("AdminService/CreateTopic", {**topic, "validateOnly": True}, port=port))
        self.assert_refused(self.call("AdminService/GetTopic", topic, port=port), 404, "TOPIC_NOT_FOUND")


class HttpSecurityTest(HttpCalls, SecuredGatewayScene):
    GATEWAY_SETTINGS = HTTP

    def setUp(self):
        super().setUp()
        self.security = security_pb2_grpc.SecurityServiceStub(self.client.channel)

    def new_connection(self, port, certificate=None):
        tls = ssl.create_default_context(cafile=self.secured.settings["ca"])
        if certificate is not None:
            tls.load_cert_chain(*self.certificate(certificate).values())
        return http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE_S, context=tls)

    def create_user(self, name):
        """The Authorization headers of a new user: by password, by API key, and by a token of Login."""
        self.security.CreateUser(security_pb2.CreateUserRequest(user=name, password=PASSWORD), timeout=TIMEOUT_S)
        key = self.security.CreateApiKey(security_pb2.CreateApiKeyRequest(user=name), timeout=TIMEOUT_S).key
        token = self.ok(self.call("LoginService/Login", {"user": name, "password": PASSWORD}))["token"]
        basic = base64.b64encode(f"{name}:{PASSWORD}".encode()).decode()
        return [{"Authorization": value} for value in (f"Basic {basic}", f"Bearer {key}", f"Bearer {token}")]

    def test_every_credential_has_its_users_grants_and_not_the_gateways(self):
        self.create_topic()
        topic = {"topic": {"name": self.topic}}
        credentials = self.create_user("ann")
        for headers in credentials:
            self.assertEqual(self.ok(self.request("GET", "/api/session", headers=headers))["user"], "ann")
            response = self.call("AdminService/GetTopic", topic, {**headers, "flotilla-for-user": "root"})
            self.assert_refused(response, 403, "PERMISSION_DENIED", "ann")
        self.do(f"acl grant ann describe topic:{self.topic}")
        self.ok(self.call("AdminService/GetTopic", topic, credentials[0]))
        session = self.ok(self.request("GET", "/api/session", headers=credentials[0]))
        self.assertEqual((session["login"], session["permissions"], len(session["grants"])), ("password", True, 1))
        self.assertEqual(self.ok(self.call("LoginService/GetIdentity", certificate="root"))["user"], "root")

    def test_a_deleted_user_is_refused_at_once(self):
        credentials = self.create_user("bob")
        for headers in credentials:
            self.ok(self.call("LoginService/GetIdentity", {}, headers))
        self.security.DeleteUser(security_pb2.DeleteUserRequest(user="bob"), timeout=TIMEOUT_S)
        for headers in credentials:
            self.assert_refused(self.call("LoginService/GetIdentity", {}, headers), 401, "UNAUTHENTICATED")

    def test_without_credentials_only_the_login_page_works(self):
        response = self.call("AdminService/ListTopics")
        self.assert_refused(response, 401, "UNAUTHENTICATED")
        self.assertEqual(response.headers["WWW-Authenticate"], "Bearer")
        self.assertEqual(self.request("GET", "/").status, 200)
        for headers in ({}, {"Authorization": "Bearer wrong"}):
            session = self.ok(self.request("GET", "/api/session", headers=headers))
            self.assertEqual((session["authenticated"], session["clusterName"]), (False, ""))
        # A large body is refused before it is sent, so it gets no memory.
        self.assert_refused(self.call("AdminService/ListTopics", b"", {"Content-Length": "1000000"}), 401, "UNAUTHENTICATED")

    def test_an_allowed_anonymous_caller_has_no_grants(self):
        port = port_of(self.extra_gateway({"http": {"allow_anonymous": True}}))
        self.assert_refused(self.call("AdminService/ListTopics", port=port), 401, "UNAUTHENTICATED")
        self.assertFalse(self.ok(self.request("GET", "/api/session", port=port))["authenticated"])


if __name__ == "__main__":
    main()
