"""`flotilla console`: the one-time link, and calls with the identity of the command line."""
import http.client
import json
import os
import pty
import re
import socket
import subprocess

from access_scene import AccessScene
from calls import TIMEOUT_S
from flotilla.v1 import security_pb2, security_pb2_grpc
from nodes import cli, spawn
from scene import main

CREATE_TOPIC = "/flotilla.v1.AdminService/CreateTopic"


class ConsoleCommandTest(AccessScene):
    def start(self, *arguments, who=None, stdin=subprocess.DEVNULL):
        """The code of the first link."""
        self.console = spawn([cli(), "-b", self.cluster.addresses(), "--quiet", "console", *arguments], stdin=stdin, stdout=subprocess.PIPE,
                             text=True, env={**os.environ, **(who or {})})
        self.addCleanup(self.console.communicate)
        self.addCleanup(self.console.kill)
        return self.next_code()

    def next_code(self):
        link = re.fullmatch(r"http://127\.0\.0\.1:(\d+)/#link=([0-9a-f]{32})\n", self.console.stdout.readline())
        self.port = int(link[1])
        return link[2]

    def request(self, path, body=None, token=None):
        """The status and the JSON of the response."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_S)
        self.addCleanup(connection.close)
        headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {token}"} if token else {})}
        connection.request("GET" if body is None else "POST", path, body and json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, json.loads(response.read())

    def redeem(self, code):
        return self.request("/api/link", {"code": code})[1].get("token")

    def test_the_link_works_once_and_acts_as_the_user_who_logged_in(self):
        user = security_pb2.CreateUserRequest(user="carol", password="correct horse")
        security_pb2_grpc.SecurityServiceStub(self.client.channel).CreateUser(user, timeout=TIMEOUT_S)
        self.do("acl grant carol create,read,write topic:carols")
        code = self.start(who={"FLOTILLA_USER": "carol", "FLOTILLA_PASSWORD": user.password})
        for wrong in (None, code):
            self.assertEqual(self.request(CREATE_TOPIC, {"topic": {"name": "carols"}}, wrong)[0], 401)
        self.assertIsNone(self.redeem(32 * "0"))
        token = self.redeem(code)
        self.assertEqual([self.redeem(code), self.redeem("")], [None, None])
        session = self.request("/api/session", token=token)[1]
        self.assertEqual((session["login"], session["user"]), ("link", "carol"))
        self.assertEqual(self.request(CREATE_TOPIC, {"topic": {"name": "carols"}}, token)[0], 200)
        self.assertEqual(self.request(CREATE_TOPIC, {"topic": {"name": "others"}}, token)[0], 403)
        self.assertEqual(self.request("/topics/carols/records", "hello", token)[0], 200)
        self.assertEqual(self.request("/topics/carols/records", token=token)[1]["value"], '"hello"')
        self.console.terminate()
        self.assertEqual((self.console.wait(TIMEOUT_S), self.console.stdout.read()), (0, ""))

    def test_read_only_refuses_changes(self):
        token = self.redeem(self.start("--read-only"))
        self.assertEqual(self.request(CREATE_TOPIC, {"topic": {"name": "refused"}}, token)[1]["reason"], "READ_ONLY")

    def test_enter_replaces_the_link(self):
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        first = self.start(stdin=terminal)
        os.write(keyboard, b"\n")
        second = self.next_code()
        self.assertIsNone(self.redeem(first))
        self.assertTrue(self.redeem(second))
        self.console.terminate()
        self.assertEqual(self.console.wait(TIMEOUT_S), 0)

    def test_a_port_in_use_is_reported(self):
        port = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        done = self.attempt(f"console --port {port}")
        self.assertEqual((done.returncode, done.stdout), (2, ""))
        self.assertIn(f"cannot listen on 127.0.0.1:{port}", done.stderr)


if __name__ == "__main__":
    main()
