"""The gateway's routes under /topics/ against real nodes."""
import base64
import concurrent.futures
import gzip
import json
import pathlib
import re
import resource
import subprocess
import unittest
import urllib.parse

from gateway_scene import GatewayScene, SecuredGatewayScene
from http_api_test import HTTP, HttpCalls, port_of
from nodes import PATIENCE_S, SANITIZED, wait_until
from open_transactions import TransactionalProducer
from scene import long_scene, main

LINES = {"Content-Type": "application/x-ndjson"}


def memory_of(gateway, name):
    return int(re.search(rf"{name}:\s*(\d+) kB", pathlib.Path(f"/proc/{gateway.process.pid}/status").read_text())[1]) << 10


class RecordCalls(HttpCalls):
    def get(self, path, headers=None):
        return self.request("GET", f"/topics/{self.topic}/{path}", headers=headers)

    def post(self, body, query="", headers=None):
        return self.request("POST", f"/topics/{self.topic}/records?{query}", body, headers)

    def post_lines(self, *records):
        return self.post("\n".join(map(json.dumps, records)), headers=LINES)

    def values(self, query=""):
        """Of all pages."""
        values, link = [], f"?{query}"
        while True:
            page = self.get("records" + link)
            self.assertEqual(page.status, 200, page.body)
            values += [json.loads(line)["value"] for line in page.body.splitlines()]
            self.assertEqual("Link" not in page.headers, page.headers["Flotilla-End"] == "true")
            if "Link" not in page.headers:
                return values
            link = page.headers["Link"][1:].split(">")[0]

    def open_stream(self, query="", headers=None):
        """An iterator over the events, each a dict of its fields."""
        connection = self.new_connection(port_of(self.gateway))
        self.addCleanup(connection.close)
        connection.request("GET", f"/topics/{self.topic}/records?{query}", headers={"Accept": "text/event-stream", **(headers or {})})
        response = connection.getresponse()
        self.addCleanup(response.close)
        self.assertEqual((response.status, response.headers["Content-Type"]), (200, "text/event-stream; charset=utf-8"))

        def events():
            fields = {}
            for line in response:
                if line == b"\n":
                    yield {**fields, "data": json.loads(fields["data"])}
                    fields = {}
                else:
                    fields.update([line.decode().rstrip("\n").split(": ", 1)])

        return events()

    @staticmethod
    def next_record(events):
        return next(event for event in events if event.get("event") != "position")


class HttpRecordsTest(RecordCalls, GatewayScene):
    GATEWAY_SETTINGS = HTTP

    def test_curl_writes_text_as_text_to_a_topic_whose_name_ends_in_json(self):
        self.topic = "sensors.json"
        self.create_topic(partitions=12)
        address = f"127.0.0.1:{port_of(self.gateway)}/topics/sensors.json/records?key=abc&header=unit:%C2%B0C&header=at:12:30"
        done = subprocess.run(["curl", "-qsS", "--noproxy", "*", "--data-binary", "21.5", address], capture_output=True, timeout=PATIENCE_S)
        self.assertEqual(json.loads(done.stdout), {"topic": "sensors.json", "partition": 3, "offset": 0})
        self.assertEqual(self.client.values(self.topic, 3), [b"21.5"])
        record = self.ok(self.get("records"))
        self.assertEqual(record["headers"], [{"key": "unit", "value": "°C"}, {"key": "at", "value": "12:30"}])
        self.assertEqual(self.get("records").body, self.flotilla("consume", self.topic, "--json", "-n", "1").encode())

    def test_a_body_is_stored_byte_for_byte(self):
        self.create_topic()
        for offset, body in enumerate((b"\xef\xbb\xbfa\r\n", bytes(range(256)) * 4000, b"")):
            self.ok(self.post(body))
            self.assertEqual(self.get(f"partitions/0/records/{offset}/value").body, body)
        self.assertEqual(self.ok(self.get("partitions/0/records/1?truncate=16"))["value_size"], 1_024_000)
        self.ok(self.post(b"", "tombstone=true"))
        self.assertEqual(self.get("partitions/0/records/3/value").status, 204)
        for offset in (4, 5):
            self.assert_refused(self.get(f"partitions/0/records/{offset}"), 404, "RECORD_NOT_FOUND", "high watermark is 4")

    def test_json_lines_as_editors_save_them_keep_every_digit(self):
        self.create_topic()
        text = '\ufeff{"value":{"id":12345678901234567890}}\r\n\r\n{"value":"é"}\r\n  \r\n'
        for encoding in ("utf-8", "utf-16-le"):
            self.assertEqual(self.ok(self.post(text.encode(encoding), headers=LINES))["acknowledged"], 2)
        self.ok(self.post(b'\xef\xbb\xbf{"id": 1.10}\r\n\r\n', "format=values", LINES))
        self.assertEqual(self.values(), ['{"id":12345678901234567890}', "é"] * 2 + ['{"id": 1.10}'])

    def test_lines_and_calls_are_read_in_their_declared_charset(self):
        self.create_topic()
        line = '{"value":"Müller €"}'
        charsets = {"windows-1252": "cp1252", '"ISO-8859-1"': "cp1252", "UTF-16LE": "utf-16-le", "utf-16": "utf-16-be", "utf8": "utf-8"}
        for declared, codec in charsets.items():
            headers = {"Content-Type": f"application/x-ndjson; charset={declared}"}
            self.ok(self.post(line.encode(codec), headers=headers))
            self.ok(self.post("Müller €".encode(codec), "format=values", headers))
            body = '{"topic":{"name":"Müller"}}'.encode(codec)
            response = self.call("AdminService/CreateTopic", body, {"Content-Type": f"application/json;charset={declared}"})
            self.assertEqual(response.body, self.call("AdminService/CreateTopic", {"topic": {"name": "Müller"}}).body)
        unknown = {"Content-Type": "application/x-ndjson; charset=koi8-r"}
        self.assert_refused(self.post(b"\xe4\xc1", "format=values", unknown), 415, "UNSUPPORTED_MEDIA_TYPE", "koi8-r")
        self.ok(self.post(b"ascii", "format=values", unknown))
        utf16 = {"Content-Type": "application/x-ndjson; charset=utf-16le"}
        self.assert_refused(self.post(b"a\0b", "format=values", utf16), 400, "INVALID_ARGUMENT", "not valid UTF-16")
        self.assertEqual(self.values(), ["Müller €"] * 10 + ["ascii"])

    def test_compressed_lines_and_timestamps_in_seconds_are_refused(self):
        self.create_topic()
        compressed = gzip.compress(b'{"value":"a"}\n' * 100)
        for query in ("", "format=values"):
            self.assert_refused(self.post(compressed, query, LINES), 400, "INVALID_ARGUMENT", "compressed with gzip")
        self.assert_refused(self.post_lines({"timestamp_ms": 1_700_000_000}), 400, "INVALID_ARGUMENT", "did you mean 1700000000000")
        self.assertEqual(self.ok(self.post(compressed))["offset"], 0)

    def test_a_search_matches_decoded_json_however_it_is_spaced(self):
        self.create_topic()
        order = {"name": "Müller, Jörg 🚢", "status": "paid", "items": [1, 2], "note": 'say "a, b"', "path": "a/b"}
        forms = [json.dumps(order), json.dumps(order, separators=(",", ":"), ensure_ascii=False), json.dumps(order, indent=2)]
        forms[2] = forms[2].replace("/", "\\/")
        for value in (*forms, '{"name":"Müller,Jörg","status":"open"}', "status : paid"):
            self.ok(self.post(value.encode()))
        found = ("Müller, Jörg", "🚢", '"status": "paid"', '"STATUS":"paid"', 'status": "pa', "[1, 2]", 'say "a, b"', '\\"a, b\\"', "a/b")
        for text in (*found, 'paid",  "items": [    1'):
            self.assertEqual(self.values("search=" + urllib.parse.quote(text)), forms, text)
        for text in ("status:paid", "pa id", '"status": "Müller'):
            self.assertEqual(self.values("search=" + urllib.parse.quote(text)), [], text)

    def test_no_reader_finds_a_line_break_within_a_record(self):
        self.create_topic()
        value = "a\u2028b\u2029c\x85d\x1ce\u2028"
        self.ok(self.post_lines({"key": value, "value": value}))
        (line,) = self.get("records").body.decode().splitlines()
        self.assertEqual(json.loads(line)["value"], value)
        events = self.get("records?from=earliest&limit=1", {"Accept": "text/event-stream"})
        self.assertIn("data: " + line, events.body.decode().splitlines())

    def test_deep_nesting_and_millions_of_items_fit_into_the_request_memory(self):
        self.create_topic()
        count = 15_000_000
        lines = {
            b'{"value":' + b"[" * count: "does not end on its line",
            b'{"value":' + b"\t" * count + b"x": "invalid JSON",
            b'{"value":"' + b"x" * count + b'\\x"}': "invalid JSON",
            b'{"headers":[' + b"0," * (count // 2) + b"0]}": "too many headers",
            b'{"headers":[{' + b'"":0,' * (count // 5) + b'"":0}]}': "needs a key",
            b'{"value":{' + b'"":0,' * (count // 5) + b'"":0}}': "over HTTP the limit is",
            b"{" + b'"key":0,' * (count // 8) + b'"x":0}': "unknown field",
        }
        requests = [(f"/topics/{self.topic}/records", "application/x-ndjson", *line) for line in lines.items()]
        produce, transactions = "/flotilla.v1.ProduceService/Produce", "/flotilla.v1.TransactionService/ListTransactions"
        requests += [
            (produce, "application/json", b'{"items":' + b"[" * count, "250000 fields"),
            (produce, "application/json", b"""{"topic":{"name":'"'},"items":[""" + b"{}," * (count // 3) + b"{}]}", "250000 fields"),
            (transactions, "application/proto", b"\x1a\x80\x80\x80\x07" + b"\x01" * (7 << 21), "250000 fields"),  # packed producer_ids
        ]
        gateway = self.extra_gateway({"http": {"request_memory": "64MiB"}})
        self.ok(self.request("POST", f"/topics/{self.topic}/records", b"first", port=port_of(gateway)))
        resident = memory_of(gateway, "VmRSS")
        if not SANITIZED:  # a sanitizer's own memory would count
            resource.prlimit(gateway.process.pid, resource.RLIMIT_DATA, (memory_of(gateway, "VmData") + (160 << 20),) * 2)
        for path, media_type, body, problem in requests:
            response = self.request("POST", path, body, {"Content-Type": media_type}, port=port_of(gateway))
            self.assertIn(problem, json.loads(response.body)["message"])
            if not SANITIZED:
                self.assertLess(memory_of(gateway, "VmHWM") - resident, 64 << 20, body[:40])

    @unittest.skipIf(SANITIZED, "a sanitizer's own memory would count")
    def test_concurrent_large_requests_fit_into_the_request_memory(self):
        topics = [f"{self.topic}-{number}" for number in range(12)]
        for topic in topics:
            self.client.create_topic(topic, 1, 1, config={"record_bytes_max": str(4 << 20)})
        gateway = self.extra_gateway({"http": {"max_body_size": "4MiB", "request_memory": "64MiB"}})
        value = b"x" * 2_700_000

        def post(number):
            topic = topics[number // 2]
            if number % 2:
                return self.request("POST", f"/topics/{topic}/records", value, port=port_of(gateway))
            call = {"topic": {"name": topic}, "items": [{"batch": {"records": {"records": [{"value": base64.b64encode(value).decode()}]}}}]}
            return self.call("ProduceService/Produce", call, port=port_of(gateway))

        for topic in topics:
            self.ok(self.request("POST", f"/topics/{topic}/records", b"first", port=port_of(gateway)))
        resident = memory_of(gateway, "VmRSS")
        with concurrent.futures.ThreadPoolExecutor(24) as pool:
            for node in self.nodes:
                node.pause()
            try:
                responses = pool.map(post, range(24))
                wait_until("requests wait for memory", lambda: gateway.metric("flotilla_gateway_http_request_memory_bytes") > 40 << 20)
            finally:
                for node in self.nodes:
                    node.resume()
            for response in responses:
                self.assertNotIn("error", json.dumps(self.ok(response)))
        self.assertLess(memory_of(gateway, "VmHWM") - resident, 64 << 20)

    def test_a_partial_failure_is_no_success_and_names_its_line(self):
        self.assert_refused(self.post(b"v"), 404, "TOPIC_NOT_FOUND")
        self.create_topic(partitions=2, config={"record_bytes_max": "100"})
        response = self.post_lines({"partition": 0, "value": "a"}, {"partition": 1, "value": "b"}, {"partition": 1, "value": "c" * 200})
        error = self.assert_refused(response, 413, "RECORD_TOO_LARGE", "line 3")
        self.assertEqual(error["acknowledged"], 1)
        self.assertEqual([record.get("reason") for record in error["records"]], [None, "NOT_WRITTEN", "RECORD_TOO_LARGE"])
        self.assertEqual(self.values(), ["a"])
        self.assert_refused(self.post(b"x" * (9 << 20)), 413, "RECORD_TOO_LARGE")

    def test_concurrent_requests_get_their_own_offsets(self):
        self.create_topic(partitions=2)
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            results = list(pool.map(lambda number: self.ok(self.post(str(number))), range(64)))
        stored = [self.client.values(self.topic, partition) for partition in range(2)]
        self.assertEqual([int(stored[result["partition"]][result["offset"]]) for result in results], list(range(64)))

    def test_pages_merge_compressed_partitions_by_time_and_search(self):
        self.create_topic(partitions=3, config={"compression": "zstd"})
        start_ms, values = 1_700_000_000_000, [f"value {number} " + "x" * 100 for number in range(300)]
        records = [{"key": f"key{i}", "value": values[i], "timestamp_ms": start_ms + i, "headers": {"n": f"h{i}."}} for i in range(300)]
        self.ok(self.post_lines(*records))
        self.assertEqual(self.values("limit=70"), values)
        self.assertEqual(self.values("limit=70&order=newest"), values[::-1])
        self.assertEqual(self.values(f"from={start_ms + 290}"), values[290:])
        self.assertEqual(self.values(f"from={start_ms + 2}&order=newest"), values[1::-1])
        self.assertEqual(self.values("from=-10m"), [])
        self.assertEqual(self.values("search=H17."), [values[17]])
        self.assertEqual(self.values("search=H17.&in=key,value"), [])
        self.assertEqual(self.values("key=key1&order=newest"), [values[1]])

    def test_reads_skip_aborted_and_open_transactions(self):
        self.create_topic(config={"transactions": "true"})
        producer = TransactionalProducer(self.client, "http-reads")
        self.ok(self.post("first"))
        producer.begin()
        self.assert_written(producer.write(self.topic, *[b"aborted"] * 500))
        self.ok(self.post("last"))
        self.assertEqual(self.values("order=newest"), ["first"])
        self.assert_refused(self.get("partitions/0/records/501"), 404, "RECORD_NOT_FOUND", "last stable offset is 1")
        producer.end(commit=False)
        wait_until("the abort is visible", lambda: self.values("limit=1") == ["first", "last"])
        self.assertEqual(self.values("limit=1&order=newest"), ["last", "first"])
        self.assert_refused(self.get("partitions/0/records/7"), 404, "RECORD_NOT_FOUND", "gaps")

    def test_keys_may_have_slashes_percent_signs_and_spaces(self):
        self.create_topic(partitions=3, config={"cleanup": "compact"})
        for key in ("apple", "a/b", "/a//b/", "100% +x", "a.json", "é", ""):
            escaped = urllib.parse.quote(key, safe="")
            self.ok(self.post_lines({"key": key, "value": "old"}, {"key": key, "value": "new " + key}))
            for path in (f"keys/{escaped}", f"keys/{urllib.parse.quote(key)}", f"keys?key={escaped}"):
                self.assertEqual(self.ok(self.get(path))["value"], "new " + key)
        self.ok(self.post(b"", "key=apple&tombstone=true"))
        self.assert_refused(self.get("keys/apple"), 404, "KEY_NOT_FOUND")

    def test_a_lookup_needs_compaction_and_asks_all_partitions_if_placement_is_free(self):
        self.create_topic(partitions=3, config={"cleanup": "compact", "key_placement": "free"})
        self.ok(self.post("newer", "key=k&partition=1&timestamp=-1m"))
        self.ok(self.post("older", "key=k&partition=2&timestamp=-2m"))
        self.assertEqual(self.get("keys/k?raw=true").body, b"newer")
        self.topic = "not-compacted"
        self.create_topic()
        self.assert_refused(self.get("keys/k"), 501, "UNSUPPORTED")

    def test_a_stream_is_live_resumes_and_reports_a_deleted_topic(self):
        self.create_topic(partitions=2)
        self.ok(self.post("before", "partition=0"))
        events = self.open_stream()
        self.assertEqual(next(events)["id"], "0:1,1:0")
        self.ok(self.post("one\ntwo", "partition=1"))
        event = self.next_record(events)
        self.assertEqual(event["data"]["value"], "one\ntwo")
        self.doCleanups()
        wait_until("the closed stream has ended", lambda: self.gateway.metric("flotilla_gateway_http_streams") == 0)
        self.ok(self.post("missed", "partition=0"))
        events = self.open_stream(headers={"Last-Event-ID": event["id"]})
        self.assertEqual(self.next_record(events)["data"]["value"], "missed")
        self.ok(self.call("AdminService/DeleteTopic", {"topic": {"name": self.topic}}))
        self.assertEqual([event["data"]["reason"] for event in events if event["event"] == "failure"], ["TOPIC_NOT_FOUND"])

    def test_openapi_describes_the_routes(self):
        paths = self.ok(self.request("GET", "/openapi.json"))["paths"]
        self.assertEqual(len([path for path in paths if path.startswith("/topics/")]), 5)
        self.create_topic()
        documented = [each["name"] for each in paths["/topics/{topic}/records"]["get"]["parameters"] if each["in"] == "query"]
        self.assert_refused(self.get("records?x=1"), 400, "INVALID_ARGUMENT", "takes " + ", ".join(documented))


class HttpRecordsAccessTest(RecordCalls, SecuredGatewayScene):
    GATEWAY_SETTINGS = {**HTTP, "tls": {"cert": None, "key": None, "ca": None, "client_auth": None}}

    def test_each_route_needs_the_callers_own_grant(self):
        self.do(f"topic create {self.topic} -p 1 -r 1 --set cleanup=compact")
        writer, reader = (
            {"Authorization": "Bearer " + self.make_user(action, f"{action} topic:{self.topic}")["FLOTILLA_API_KEY"]}
            for action in ("write", "read")
        )
        self.ok(self.post("v", "key=k", writer))
        self.assert_refused(self.post("v", "key=k", reader), 403, "PERMISSION_DENIED")
        for path in ("records", "keys/k", "partitions/0/records/0"):
            self.assertEqual(self.ok(self.get(path, reader))["value"], "v")
            self.assert_refused(self.get(path, writer), 403, "PERMISSION_DENIED")
        self.assert_refused(self.get("records?from=latest", writer), 403, "PERMISSION_DENIED")
        self.assert_refused(self.get("records", {**writer, "Accept": "text/event-stream"}), 403, "PERMISSION_DENIED")


@long_scene
class HttpRecordsFailoverTest(RecordCalls, GatewayScene):
    NODES = 3
    GATEWAY_SETTINGS = HTTP

    def setUp(self):
        super().setUp()
        self.addCleanup(self.cluster.heal)

    def test_a_stream_sends_keep_alives_and_follows_new_partitions_and_leaders(self):
        self.create_topic()
        events = self.open_stream()
        self.assertEqual([next(events)["event"] for _ in range(2)], ["position"] * 2)
        self.flotilla("topic", "add-partitions", self.topic, "2", "--yes")
        self.ok(self.post("new partition", "partition=1"))
        self.assertEqual(self.next_record(events)["data"]["value"], "new partition")
        self.cluster.leader_of(self.topic).kill()
        wait_until("a write succeeds", lambda: self.post("new leader", "partition=0").status == 200)
        self.assertEqual(self.next_record(events)["data"]["value"], "new leader")

    def test_without_a_quorum_nothing_has_the_status_200(self):
        self.create_topic()
        self.ok(self.post("v"))
        gateway = self.extra_gateway({"http": {"request_timeout": "2s"}})
        self.addCleanup(self.cluster.heal)
        for node in self.nodes[:2]:
            node.kill()
        for method in ("POST", "GET"):
            response = self.request(method, f"/topics/{self.topic}/records", port=port_of(gateway))
            # A leader that survives takes the batch before it steps down.
            unknown = method == "POST" and json.loads(response.body).get("reason") == "OUTCOME_UNKNOWN"
            self.assertIn(response.status, (500,) if unknown else (503, 504), response.body)


if __name__ == "__main__":
    main()
