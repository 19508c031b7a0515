"""After a lost response, a package retries exactly the calls that the protos declare idempotent."""

import concurrent.futures
import importlib
import json
import unittest

from drivers import ROOT, Driver  # first: it puts the tests of the cluster on the path
import grpc
from conformance import COMMANDS, in_each_language
from flotilla.v1 import errors_pb2
from google.protobuf import json_format

LOST = errors_pb2.Error(code=2, reason="ERROR_REASON_OUTCOME_UNKNOWN", retry="RETRY_IF_IDEMPOTENT", message="the response was lost")


def unary_methods():
    """The path, the request's type and the traits of each."""
    for proto in sorted((ROOT / "proto/flotilla/v1").glob("*.proto")):
        module = importlib.import_module(f"flotilla.v1.{proto.stem}_pb2")
        for service in module.DESCRIPTOR.services_by_name.values():
            for method in service.methods:
                if method.GetOptions().HasExtension(errors_pb2.method_traits):
                    traits = method.GetOptions().Extensions[errors_pb2.method_traits]
                    yield f"/{service.full_name}/{method.name}", getattr(module, method.input_type.name), traits


def request_with(kind, name):
    field = kind.DESCRIPTOR.fields_by_name[name]
    if field.containing_oneof:
        return kind(**{name: 0})  # presence is enough
    return kind(**{name: {field.TYPE_STRING: "0", field.TYPE_BOOL: True}.get(field.type, 7)})


def cases():
    """The path, the request, and whether it is retried."""
    for path, kind, traits in unary_methods():
        if traits.fields == ["items.batch.producer_id"]:
            for ids in ([7, 7], [7, 0]):
                yield path, kind(items=[{"batch": {"producer_id": one}} for one in ids]), all(ids)
            continue
        always = traits.idempotency in (errors_pb2.IDEMPOTENCY_READ_ONLY, errors_pb2.IDEMPOTENCY_ALWAYS)
        yield path, kind(), always or "request_id" in traits.fields  # the package adds a request id
        for name in traits.fields:
            yield path, request_with(kind, name), True


class ForgetfulBroker(grpc.GenericRpcHandler):
    """It serves every unary method, and loses the first response of the one at `path`."""

    def __init__(self):
        self.path, self.requests = None, []
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(4), [self])
        self.address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()

    def service(self, details):
        def serve(request, context):
            if details.method == self.path:
                self.requests.append(request)
                if len(self.requests) == 1:
                    context.set_trailing_metadata([("flotilla-error-bin", LOST.SerializeToString())])
                    context.abort(grpc.StatusCode.UNKNOWN, LOST.message)
            return b""

        return grpc.unary_unary_rpc_method_handler(serve)


class RetriesTest(unittest.TestCase):
    def test_the_calls_that_could_do_harm_twice_are_among_the_cases(self):
        once = {path.rpartition("/")[2] for path, _, retried in cases() if not retried}
        self.assertLessEqual({"CreateApiKey", "ForceUnlock", "Unlock", "Commit", "Produce", "ImportQueue"}, once)

    @in_each_language(but=["asyncio"])  # it has the stubs of `pip`
    def test_the_attempts_after_a_lost_response_match_the_options_of_each_method(self):
        broker = ForgetfulBroker()
        self.addCleanup(broker.server.stop, None)
        driver = self.enterContext(Driver(COMMANDS[self.language], "call", broker.address, "t"))
        for path, request, retried in cases():
            # A package also makes these two calls by itself, to find a node. Theirs are retried too.
            discovers = path.endswith(("/GetMetadata", "/GetServerInfo"))
            broker.path, broker.requests = path, []
            driver.say(f"{path} {request.SerializeToString().hex()} {json.dumps(json_format.MessageToDict(request))}")
            with self.subTest(path=path, request=request):
                self.assertEqual(driver.hear(), "written" if retried else "OUTCOME_UNKNOWN")
                if not discovers:
                    self.assertEqual(broker.requests, [broker.requests[0]] * (2 if retried else 1))
