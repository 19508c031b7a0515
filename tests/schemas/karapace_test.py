"""A topic `_schemas` that Karapace wrote is served with the same subjects, versions and schema ids."""
import json

from registry_scene import HERE, RegistryScene, frame
from scene import main
from secured import said

# Karapace keeps serving these schema ids after their permanent deletion.
PERMANENTLY_DELETED = {"/schemas/ids/11", "/schemas/ids/15"}
LAST_SCHEMA_ID = 15


def comparable(status, answer):
    """Without what a registry may choose: an error's message, a list's order, a GUID, a timestamp, and whether it writes defaults."""
    if isinstance(answer, list):
        return status, sorted(answer, key=lambda item: json.dumps(item, sort_keys=True))
    if "schema" in answer:
        answer = {"schemaType": "AVRO", "references": [], **answer}
    return status, {key: value for key, value in answer.items() if key not in ("message", "guid", "ts", "deleted")}


class KarapaceTest(RegistryScene):
    def test_its_topic_is_served_and_continued(self):
        # Karapace's tombstone names no id, so compaction would remove the only record of the last one.
        self.flotilla("topic", "create", "_schemas", "--partitions", 1, "--set", "cleanup=compact",
                      "--set", "compaction_lag_ms_min=3600000")
        said(self.run_cli("produce", "_schemas", HERE / "karapace/records.jsonl", "--jsonl"))

        for call in map(json.loads, (HERE / "karapace/answers.jsonl").read_text().splitlines()):
            if call["status"] == 200 and "body" in call:  # Karapace's lookup omits the references
                call["answer"]["references"] = call["body"].get("references", [])
            expected = (404, {"error_code": 40403}) if call["path"] in PERMANENTLY_DELETED else (call["status"], call["answer"])
            with self.subTest(f"{call['method']} {call['path']}"):
                self.assertEqual(comparable(*self.request(call["method"], call["path"], call.get("body"))), comparable(*expected))

        records = self.decode([frame(5, b"\x08Bern"), frame(8, b"\x00\x0a\x04\x0a\x02\x08\x05"), frame(9, b'{"page":"home"}')])
        self.assertEqual([record["value"] for record in records],
                         [{"address": {"city": "Bern"}}, {"lines": [{"price": {"cents": "5"}}], "counts": {}}, {"page": "home"}])

        self.assertEqual(self.register("refunds-key", "AVRO", '{"type": "string"}'), 4)
        self.assertEqual(self.register("refunds-value", "AVRO", '"float"'), LAST_SCHEMA_ID + 1)


if __name__ == "__main__":
    main()
