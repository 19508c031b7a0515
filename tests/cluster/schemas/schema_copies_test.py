"""A backup and a mirror keep the schema ids."""
from gateway_scene import GatewayCluster
from http_api_test import HTTP
from scene import main
from schema_scene import JSON_ORDER, ORDER, ORDER_WITH_NOTE, PROTOBUF_ORDER, SchemaScene, avro_order, framed, json_lines
from secured import run_cli, said


class CopyScene(SchemaScene):
    """A registry with deleted versions, and an empty second cluster with the gateway `self.copy`."""

    def setUp(self):
        super().setUp()
        self.target = self.enterContext(GatewayCluster(1, [HTTP]))
        self.copy = self.target.add_gateway()
        self.copy.start()
        self.assertEqual(self.ask("GET", "/subjects", at=self.copy), [])  # which must not create the topic
        self.create_topic()
        self.write(framed(self.register(self.subject, ORDER), avro_order(1, "Ada")))
        self.register(self.subject, ORDER_WITH_NOTE)
        self.ask("DELETE", f"/subjects/{self.subject}/versions/1")
        self.highest = self.register("gone", JSON_ORDER)
        for query in ("", "?permanent=true"):
            self.ask("DELETE", f"/subjects/gone{query}")

    def at_target(self, *arguments):
        return said(run_cli("-b", self.target.addresses(), *arguments))

    def assert_same_schemas(self):
        self.assertEqual(self.ask("GET", "/schemas?deleted=true", at=self.copy), self.ask("GET", "/schemas?deleted=true"))
        self.assertEqual(json_lines(self.at_target("consume", self.topic, "--decode", "--until-end")), [{"id": 1, "name": "Ada"}])


class BackupTest(CopyScene):
    def test_a_restored_registry_has_the_same_ids_and_reuses_none(self):
        place = self.files / "backups"
        self.flotilla("backup", "create", place)
        self.at_target("backup", "restore", place)
        self.assert_same_schemas()
        self.assertGreater(self.register("new", PROTOBUF_ORDER, at=self.copy), self.highest)


class MirrorTest(CopyScene):
    def test_a_mirror_serves_lookups_and_takes_changes_once_it_is_promoted(self):
        sites = ("--from", self.cluster.addresses(), "--to", self.target.addresses())
        said(run_cli("mirror", "run", *sites, "--until-end"))
        self.assert_same_schemas()
        self.assertEqual(self.register(self.subject, ORDER_WITH_NOTE, at=self.copy), self.register(self.subject, ORDER_WITH_NOTE))
        self.assert_fails(42205, "POST", "/subjects/new/versions", PROTOBUF_ORDER, at=self.copy)
        said(run_cli("mirror", "promote", *sites, "--topics", "_schemas", "--yes"))
        self.assertGreater(self.register("new", PROTOBUF_ORDER, at=self.copy), self.highest)


if __name__ == "__main__":
    main()
