"""Three nodes with access control enabled. Tests run as root unless they say otherwise."""
import json
import os
import pathlib
import tempfile
import unittest.mock

import grpc

from brokers import error_of
from calls import Client, reason_name
from nodes import Cluster
from scene import ClusterTest
from secured import Secured, run_cli, said


def outcome_of(call):
    """"OK", or the reason for which `call()` fails."""
    try:
        call()
    except grpc.RpcError as failure:
        return reason_name(error_of(failure))
    return "OK"


class AccessScene(ClusterTest):
    TLS = {}

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="flotilla_access_")))
        cls.secured = Secured(cls.folder / "certificates")
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, cls.secured.by_certificate("root")))
        cls.cluster = Cluster(3, unused=1, settings={"tls": {**cls.secured.settings, **cls.TLS}})
        cls.begin()

    @classmethod
    def begin(cls):
        cls.cluster.__enter__()
        cls.secured.enable(cls.cluster)

    def attempt(self, command, who=None, typed=None):
        who = who or self.secured.by_certificate("root")
        return run_cli("-b", self.cluster.addresses(), *command.split(), environment=who, typed=typed)

    def do(self, command, who=None, typed=None):
        return said(self.attempt(command, who, typed))

    def make_user(self, name, *grants):
        """The environment of a new user with a key."""
        who = self.secured.by_key(self.do(f"user create {name} --key"))
        for grant in grants:
            self.do(f"acl grant {name} {grant}")
        return who

    def connect(self, who, node=None):
        client = Client((node or self.nodes[0]).address, environment=who)
        self.addCleanup(client.close)
        return client

    def audited(self, who=None, **wanted):
        events = map(json.loads, self.do("audit -o json", who).splitlines())
        return [event for event in events if all(part in str(event.get(key)) for key, part in wanted.items())]
