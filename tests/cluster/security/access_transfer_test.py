"""ExportAccess and ImportAccess: users move with their hashed secrets, and the audit log has none of them."""
from access_scene import AccessScene, outcome_of
from calls import TIMEOUT_S
from flotilla.v1 import security_pb2, security_pb2_grpc
from nodes import wait_until
from scene import main


class AccessTransferTest(AccessScene):
    def export(self, node=0, **fields):
        stub = security_pb2_grpc.SecurityServiceStub(self.nodes[node].client.channel)
        return stub.ExportAccess(security_pb2.ExportAccessRequest(**fields), timeout=TIMEOUT_S)

    def import_(self, **fields):
        stub = security_pb2_grpc.SecurityServiceStub(self.client.channel)
        return stub.ImportAccess(security_pb2.ImportAccessRequest(origin_cluster_id="east", **fields), timeout=TIMEOUT_S)

    def test_a_deleted_user_comes_back_with_its_key_and_password(self):
        self.create_topic()
        by_key = self.connect(self.make_user("ann", f"write topic:{self.topic}"))
        security = security_pb2_grpc.SecurityServiceStub(self.client.channel)
        security.UpdateUser(security_pb2.UpdateUserRequest(user="ann", password="a password"), timeout=TIMEOUT_S)
        subjects = self.export().subjects
        self.do("user delete ann --yes")
        self.assertEqual(outcome_of(lambda: by_key.write(self.topic, b"x")), "UNAUTHENTICATED")

        self.assertIn("ann", self.import_(subjects=subjects).changed_subjects)
        self.assert_written(by_key.write(self.topic, b"x"))
        login = security_pb2_grpc.LoginServiceStub(self.connect(self.secured.anonymous).channel)
        self.assertTrue(login.Login(security_pb2.LoginRequest(user="ann", password="a password"), timeout=TIMEOUT_S).token)

        response = self.import_(deleted_subjects=["ann", "root"])
        self.assertEqual((list(response.changed_subjects), list(response.skipped_subjects)), (["ann"], ["root"]))
        self.assertEqual(outcome_of(lambda: by_key.write(self.topic, b"x")), "UNAUTHENTICATED")
        wait_until("both imports are audited", lambda: len(self.audited(call="ImportAccess", user="root")) >= 2)
        self.assertNotRegex(str(self.audited(call="ImportAccess")), "hash|salt|stored_key")

    def test_pages_share_a_fingerprint_and_only_pages_with_subjects_are_audited(self):
        self.make_user("bob")
        first = self.export(page_size=1)
        unchanged = self.export(known_fingerprint=first.fingerprint)
        self.assertEqual((list(unchanged.subjects), unchanged.fingerprint), ([], first.fingerprint))
        rest = self.export(node=1, page_token=first.next_page_token)
        self.assertEqual(rest.fingerprint, first.fingerprint)
        self.assertEqual([subject.subject for subject in [*first.subjects, *rest.subjects]], ["bob", "root"])
        self.do("acl grant bob read topic:orders")
        self.assertEqual(len(self.export(known_fingerprint=first.fingerprint).subjects), 2)
        wait_until("the last export is audited", lambda: self.audited(call="ExportAccess", user="root", detail='2 subjects, "bob"'))
        self.assertEqual(self.audited(call="ExportAccess", detail="0 subjects"), [])


if __name__ == "__main__":
    main()
