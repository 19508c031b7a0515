#!/usr/bin/python3
"""What the chart renders, for the parts that need no cluster or that the test's cluster cannot run."""
import itertools
import json
import os
import pathlib
import re
import shutil
import sys
import tempfile
import unittest

from machine import run

try:
    import yaml
except ImportError:
    yaml = None

DEPLOY = pathlib.Path(__file__).resolve().parents[2] / "deploy"
RELEASED = "2a479698"
# Values with which the chart has every kind of pod.
ALL_PODS = ("mirror.from=east", "backup.place=s3://b", "external.addresses={kafka.example.org:9092}")
SECTIONS = {"node": "node", "gateway": "gateway", "external": "gateway", "init": "init", "mirror": "mirror", "backup": "backup"}


def render(*values, chart=DEPLOY / "helm", **sections):
    """{(kind, name): manifest}"""
    manifests = yaml.safe_load_all(run("helm", "template", "flotilla", chart, "--values=-",
                                       *(f"--set={value}" for value in values), stdin=json.dumps(sections)))
    return {(manifest["kind"], manifest["metadata"]["name"]): manifest for manifest in manifests if manifest}


def specs(manifests, wanted):
    return [manifest["spec"] for (kind, _), manifest in manifests.items() if kind == wanted]


def pods(manifests):
    """{component: pod template}"""
    owners = [spec for kind in ("StatefulSet", "Deployment", "Job") for spec in specs(manifests, kind)]
    owners += [spec["jobTemplate"]["spec"] for spec in specs(manifests, "CronJob")]
    return {owner["template"]["metadata"]["labels"]["app.kubernetes.io/component"]: owner["template"] for owner in owners}


def containers(pod):
    return pod["spec"].get("initContainers", []) + pod["spec"]["containers"]


def settings(manifests, file):
    return yaml.safe_load(manifests["ConfigMap", "flotilla"]["data"][file])


def selects(labels, manifest):
    return labels.items() <= manifest["metadata"]["labels"].items()


def admits(manifests, target, port, labels, namespace="default"):
    """Whether the NetworkPolicies let a pod with these labels connect to the pod template `target`."""
    def matches(peer):
        namespaces = peer.get("namespaceSelector", {"matchLabels": {"name": "default"}}).get("matchLabels", {})
        wanted = peer.get("podSelector", {}).get("matchLabels", {})
        return namespaces.items() <= {"name": namespace}.items() and wanted.items() <= labels.items()

    policies = [policy for policy in specs(manifests, "NetworkPolicy") if selects(policy["podSelector"]["matchLabels"], target)]
    return not policies or any({"port": port} in rule["ports"] and any(map(matches, rule.get("from", [{"namespaceSelector": {}}])))
                               for policy in policies for rule in policy["ingress"])


class TemplatesTest(unittest.TestCase):
    def test_the_chart_passes_its_linter_and_has_the_version_of_the_programs(self):
        run("helm", "lint", "--strict", DEPLOY / "helm")
        self.assertIn(yaml.safe_load((DEPLOY / "helm/Chart.yaml").read_text())["appVersion"], run(os.environ["FLOTILLA"], "--version"))

    def test_wrong_values_are_named(self):
        for value, said in {"node.replica=5": "replica", "node.replicas=2": "at least 3",
                            "external.addresses={kafka.example.org}": "pattern",
                            "node.resources.limits.memory=2GB": "write at least 512Mi", "gateway.resources.limits.memory=100Mi": "100Mi",
                            "node.resources.limits=null": "node.resources.limits.memory", "backup.place=/backups": "backup.claim",
                            "backup.place=s3://b,backup.args={--s3-endpoint=http://s3}": "backup.endpoint",
                            "backup.place=s3://b,backup.args={--s3-encryption,kms}": "FLOTILLA_S3_",
                            "node.replicas=0": "minimum", "node.shareMachines=yes": "boolean", "tier.location=/tier": "tier.claim",
                            "init.podLabel.a=b": "podLabel", "backup.extraEnv.A=b": "array", "mirror.podLabels.a=true": "string",
                            "allPods.serviceAccount.name=one": "both create the service account one",
                            "external.addresses={2001:db8::1:9092}": "pattern", "gateway.hosts={example.org:443}": "pattern",
                            "ingress.host=a,gateway.replicas=0": "gateway.replicas",
                            "ingress.host=a,networkPolicy.enabled=true": "networkPolicy.clients"}.items():
            with self.subTest(value), self.assertRaisesRegex(AssertionError, f"(?s)Error: .*{said}"):
                render(value)

    def test_wrong_identity_providers_are_named(self):
        k8s = {"inCluster": True, "audience": "flotilla"}
        for providers, said in (({"corp": {"audience": "flotilla"}}, "identityProviders.corp needs an issuer"),
                                ({"corp": {"audience": "a", "issuer": "https://example.org", "scope": "openid"}}, "needs a clientId"),
                                ({"k8s": {"inCluster": True}}, "audience"),
                                ({"k8s": {**k8s, "issuer": "https://example.org"}}, "remove its issuer"),
                                ({"k8s": {**k8s, "roles": [{"group": "shop", "role": "role:writers"}]}}, "role.*pattern"),
                                ({"k8s": {**k8s, "roles": [{"group": 10, "role": "writers"}]}}, "group.*string"),
                                ({"--yes": k8s}, "pattern")):
            with self.subTest(said), self.assertRaisesRegex(AssertionError, f"(?s)Error: .*{said}"):
                render(identityProviders=providers)
        for off in ("off", False):  # YAML reads an unquoted off as false
            with self.subTest(off), self.assertRaisesRegex(AssertionError, "identityProviders needs TLS"):
                render(identityProviders={"k8s": k8s}, node={"config": {"tls": {"mode": off}}})

    def test_an_identity_provider_reaches_the_job_unchanged_and_restarts_no_pod(self):
        providers = {"corp": {"issuer": "https://example.org", "audience": "flotilla", "caCertificates": "one\n---\ntwo\n",
                              "roles": [{"group": """it's "$(HOME)" {{ .Release }}: #""", "role": "readers"}]}}
        before, after = render(), render(identityProviders={**providers, "removed": None})
        self.assertEqual(json.loads(after["ConfigMap", "flotilla"]["data"]["init.json"])["providers"], providers)
        self.assertEqual({kind for (kind, name), manifest in after.items() if manifest != before.get((kind, name))}, {"ConfigMap", "Job"})

    def test_in_another_namespace_the_job_may_only_patch_the_config_map_of_the_ca(self):
        there = {kind: manifest for (kind, _), manifest in render("tls.caNamespaces={shop}").items()
                 if manifest["metadata"].get("namespace") == "shop"}
        self.assertEqual(set(there), {"ConfigMap", "Role", "RoleBinding"})
        self.assertEqual(there["Role"]["rules"],
                         [{"apiGroups": [""], "resources": ["configmaps"], "resourceNames": ["flotilla-default-ca"], "verbs": ["patch"]}])

    def test_the_job_knows_all_pods_and_the_release_does_not_own_the_cluster_id(self):
        manifests = render("node.replicas=5", "node.config.cluster.seeds={flotilla-4.flotilla:9651}")
        plan = json.loads(manifests["ConfigMap", "flotilla"]["data"]["init.json"])
        self.assertEqual([pod["seed"] for pod in plan["pods"]], [True, True, True, False, True])
        self.assertEqual(plan["pods"][3]["address"], "flotilla-3.flotilla.default.svc.cluster.local:9650")
        self.assertEqual(manifests["Role", "flotilla-init"]["rules"][1]["resourceNames"], [plan["clusterIdConfigMap"]])
        self.assertNotIn(("ConfigMap", plan["clusterIdConfigMap"]), manifests)

    def test_the_programs_accept_the_settings_for_any_memory_limit(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for limit, cache in {"512Mi": "32MiB", "1.5Gi": "96MiB", "4G": "239MiB", "64Gi": "28672MiB"}.items():
            files = render(f"node.resources.limits.memory={limit}", f"gateway.resources.limits.memory={limit}")["ConfigMap", "flotilla"]
            for name, text in files["data"].items():
                (folder / name).write_text(text)
            self.assertRegex(run(os.environ["FLOTILLAD"], "--print-config", folder / "flotilla.yaml"), f"block_cache\\W+{cache}|28GiB")
            run(os.environ["FLOTILLA_GATEWAY"], "--check-config", "--config", folder / "gateway.yaml", "--advertise", "gateway:9092")

    def test_the_tier_shares_half_of_the_memory_limit_with_the_other_buffers(self):
        file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "flotilla.yaml"
        for limit, value in ((512, "tier.location"), (2048, "node.config.tier.location"), (65536, "tier.location")):
            config = settings(render(f"node.resources.limits.memory={limit}Mi", f"{value}=s3://bucket"), "flotilla.yaml")
            sizes = [config["tier"]["cache"], *[config["tier"]["object_size"]] * 4, config["limits"]["inflight_bytes"],
                     config["storage"]["write_buffer"], config["storage"]["block_cache"]]
            self.assertEqual(sum(int(size.removesuffix("MiB")) for size in sizes), limit // 2)
            file.write_text(yaml.safe_dump(config))
            run(os.environ["FLOTILLAD"], "--print-config", file)

    def test_the_chart_has_the_node_limit_of_the_manual(self):
        limit = int(re.search(r"\| Nodes in a cluster \| (\d+)", (DEPLOY / "docs/limits.md").read_text())[1])
        render(f"node.replicas={limit}")
        with self.assertRaisesRegex(AssertionError, "maximum"):
            render(f"node.replicas={limit + 1}")

    def test_a_single_node_is_the_only_seed(self):
        self.assertNotRegex(json.dumps(list(render("node.replicas=1", *ALL_PODS).values())), r"flotilla-[12]\.")

    def test_in_maintenance_the_pods_have_their_volumes_and_nothing_waits_for_a_node(self):
        templates = pods(render("node.maintenance=true"))
        (node,) = templates["node"]["spec"]["containers"]
        self.assertNotIn("init", templates)
        self.assertEqual(render("node.maintenance=true")["StatefulSet", "flotilla-gateway"]["spec"]["replicas"], 0)
        self.assertNotRegex(json.dumps(node), "flotillad|Probe|preStop")
        self.assertIn({"name": "data", "mountPath": "/var/lib/flotilla"}, node["volumeMounts"])

    def test_local_clients_bootstrap_in_their_zone_and_see_only_its_gateways(self):
        for local in (False, True):
            manifests = render(*ALL_PODS, f"zones.localClients={str(local).lower()}")
            self.assertEqual(manifests["Service", "flotilla-gateway"]["spec"].get("trafficDistribution"), "PreferClose" if local else None)
            scripts = {component: str(containers(pod)[-1].get("command")) for component, pod in pods(manifests).items()}
            setting = '/zone/name)" --set kafka.own_rack_only=true'
            self.assertEqual([component for component, script in scripts.items() if setting in script], ["gateway"] if local else [])

    def test_ipv6_addresses_reach_the_gateways_and_their_certificate(self):
        manifests = render("tls.source=cert-manager", ipv6=True, external={"addresses": ["[2001:db8::1]:9093"]},
                           gateway={"hosts": ["2001:db8::2"]})
        self.assertCountEqual(manifests["Certificate", "flotilla-tls-gateway"]["spec"]["ipAddresses"],
                              ["127.0.0.1", "2001:db8::1", "2001:db8::2"])
        service = manifests["Service", "flotilla-external-0"]["spec"]
        self.assertEqual((service["ports"][0]["port"], service["ipFamilyPolicy"]), (9093, "PreferDualStack"))
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "gateway.yaml").write_text(manifests["ConfigMap", "flotilla"]["data"]["gateway.yaml"])
        run(os.environ["FLOTILLA_GATEWAY"], "--check-config", "--config", folder / "gateway.yaml", "--advertise",
            *pods(manifests)["external"]["spec"]["containers"][0]["args"])
        run(os.environ["FLOTILLA"], "cert", "init", folder / "ca")
        run(os.environ["FLOTILLA"], "cert", "gateway", "listener", "--dir", folder / "ca", "--address",
            ",".join(settings(manifests, "init.json")["certificates"]["gateway"]["hosts"]))

    def test_istio_sees_opaque_ports_and_argo_cd_a_complete_claim_template(self):
        manifests = render()
        protocols = {port["name"]: port.get("appProtocol") for port in manifests["Service", "flotilla"]["spec"]["ports"]}
        self.assertEqual((protocols["grpc"], protocols["peer"]), ("tcp", "tcp"))
        (claim,) = manifests["StatefulSet", "flotilla"]["spec"]["volumeClaimTemplates"]
        self.assertEqual((claim["apiVersion"], claim["kind"]), ("v1", "PersistentVolumeClaim"))

    def test_a_mirror_passes_an_object_store_on_as_its_source(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "flotilla").symlink_to(shutil.which("echo"))
        script = (DEPLOY / "helm/files/mirror.sh").read_text().replace("/tmp/", f"{folder}/")
        self.assertIn("mirror run --from s3://b/p ",
                      run("env", f"PATH={folder}:{os.environ['PATH']}", "METRICS_LISTEN=", "sh", "-c", script, "sh", "s3://b/p"))

    def test_the_nodes_get_the_store_and_a_credentials_file_that_can_change(self):
        pod = render("tier.location=s3://b/p,tier.secret=s3")["StatefulSet", "flotilla"]["spec"]["template"]["spec"]
        (node,) = pod["containers"]
        variables = {one["name"]: one["value"] for one in node["env"] if one["name"].startswith("FLOTILLA_TIER__")}
        (mount,) = (one for one in node["volumeMounts"] if one["name"] == "tier-credentials")
        self.assertEqual(variables, {"FLOTILLA_TIER__LOCATION": "s3://b/p",
                                     "FLOTILLA_TIER__CREDENTIALS_FILE": mount["mountPath"] + "/credentials"})
        self.assertNotIn("subPath", mount)
        self.assertIn("s3", [one.get("secret", {}).get("secretName") for one in pod["volumes"]])

    def test_the_gateways_serve_the_schema_registry_under_the_names_of_their_service(self):
        files = render()["ConfigMap", "flotilla"]["data"]
        self.assertIn("acl grant gateway create,read,write topic:_schemas\n", files["init.sh"])
        self.assertEqual(yaml.safe_load(files["gateway.yaml"])["http"]["hosts"],
                         [f"flotilla-gateway{domain}" for domain in ("", ".default", ".default.svc", ".default.svc.cluster.local")])

    def test_pods_that_share_machines_get_the_machines_name_and_are_evicted_one_at_a_time(self):
        before, after = render("node.replicas=64"), render("node.replicas=64", "node.shareMachines=true")
        pod = after["StatefulSet", "flotilla"]["spec"]["template"]["spec"]
        machine = {"name": "FLOTILLA_NODE__MACHINE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}
        self.assertIn(machine, pod["containers"][0]["env"])
        self.assertNotIn(machine["name"], json.dumps(before["StatefulSet", "flotilla"]))
        self.assertNotIn("affinity", pod)
        self.assertIn(("kubernetes.io/hostname", 1), [(one["topologyKey"], one["maxSkew"]) for one in pod["topologySpreadConstraints"]])
        self.assertEqual(after["PodDisruptionBudget", "flotilla-node"]["spec"]["maxUnavailable"], 1)

    def test_no_probe_kills_a_node_that_starts_slowly(self):
        (node,) = render()["StatefulSet", "flotilla"]["spec"]["template"]["spec"]["containers"]
        self.assertEqual([key for key in node if key.endswith("Probe")], ["readinessProbe"])

    def test_cert_manager_keeps_the_key_of_the_ca_and_only_nodes_get_their_name(self):
        manifests = render("tls.source=cert-manager")
        certificates = {name: manifest["spec"] for (kind, name), manifest in manifests.items() if kind == "Certificate"}
        self.assertEqual(certificates["flotilla-ca"]["privateKey"]["rotationPolicy"], "Never")
        self.assertEqual([name for name, spec in certificates.items() if "flotilla.internal" in spec.get("dnsNames", [])],
                         ["flotilla-tls-node"])
        self.assertLessEqual({"server auth", "client auth"}, set(certificates["flotilla-tls-node"]["usages"]))
        self.assertEqual(manifests["Role", "flotilla-init"]["rules"][0]["verbs"], ["get"])

    def test_monitoring_has_the_alerts_and_the_jobs_that_they_name(self):
        manifests = render("monitoring.enabled=true", "mirror.from=east")
        alerts = (DEPLOY / "prometheus/alerts.yml").read_text()
        self.assertEqual(manifests["PrometheusRule", "flotilla"]["spec"], yaml.safe_load(alerts))
        label = manifests["ServiceMonitor", "flotilla"]["spec"]["jobLabel"]
        jobs = [service["metadata"]["labels"][label] for (kind, _), service in manifests.items()
                if kind == "Service" and any(port["name"] == "metrics" for port in service["spec"]["ports"])]
        self.assertEqual(len(jobs), 3)
        for job in jobs:
            self.assertIn(f'up{{job="{job}"}}', alerts)


class PodOptionsTest(unittest.TestCase):
    @staticmethod
    def options(word):
        return {"resources": {"limits": {f"example.org/{word}": 1}}, "podLabels": {word: "label"}, "podAnnotations": {word: "annotation"},
                "nodeSelector": {word: "machine"}, "tolerations": [{"key": word}], "priorityClassName": word,
                "affinity": {"podAffinity": {word: "rule"}}, "extraEnv": [{"name": word, "value": "variable"}],
                "extraVolumes": [{"name": f"extra-{word}", "emptyDir": {}}],
                "extraVolumeMounts": [{"name": f"extra-{word}", "mountPath": f"/{word}"}],
                "serviceAccount": {"annotations": {word: "role"}}}

    def test_every_pod_and_container_has_the_common_options_and_those_of_its_section(self):
        manifests = render(*ALL_PODS, allPods=self.options("all"), **{name: self.options(name) for name in SECTIONS.values()})
        self.assertEqual(set(pods(manifests)), set(SECTIONS))
        for component, pod in pods(manifests).items():
            with self.subTest(component):
                spec, words = pod["spec"], {"all", SECTIONS[component]}
                account = manifests["ServiceAccount", spec["serviceAccountName"]]
                found = [pod["metadata"]["labels"], pod["metadata"]["annotations"], account["metadata"]["annotations"],
                         spec["nodeSelector"], spec["affinity"]["podAffinity"], [one["key"] for one in spec["tolerations"]],
                         [one["name"].removeprefix("extra-") for one in spec["volumes"]]]
                for container in containers(pod):
                    found += [[name.removeprefix("example.org/") for name in container["resources"]["limits"]],
                              [one["name"] for one in container["env"]], [one["mountPath"][1:] for one in container["volumeMounts"]]]
                self.assertEqual([set(names) & {"all", *SECTIONS} for names in found], [words] * len(found))
                self.assertEqual(spec["priorityClassName"], SECTIONS[component])

    def test_one_value_satisfies_a_quota_on_cpu_limits_and_keeps_the_other_resources(self):
        templates = pods(render(*ALL_PODS, "allPods.resources.limits.cpu=2", "gateway.resources.limits.cpu=1"))
        for component, pod in templates.items():
            self.assertEqual({one["resources"]["limits"]["cpu"] for one in containers(pod)}, {1 if SECTIONS[component] == "gateway" else 2})
        self.assertEqual(containers(templates["init"])[0]["resources"]["limits"]["memory"], "256Mi")

    def test_a_label_cannot_take_a_pod_out_of_its_selector(self):
        self.assertIn("node", pods(render(node={"podLabels": {"app.kubernetes.io/component": "other"}})))

    def test_the_job_runs_where_the_nodes_do_by_default(self):
        job = pods(render(node={"nodeSelector": {"pool": "brokers"}, "tolerations": [{"key": "brokers"}]}))["init"]["spec"]
        self.assertEqual((job["nodeSelector"], job["tolerations"]), ({"pool": "brokers"}, [{"key": "brokers"}]))

    def test_roles_are_bound_to_named_and_existing_service_accounts(self):
        manifests = render("tls.caNamespaces={shop}", "init.serviceAccount.name=setup", "gateway.serviceAccount.name=front",
                           "node.serviceAccount.name=existing", "node.serviceAccount.create=false")
        self.assertEqual({name for kind, name in manifests if kind == "ServiceAccount"}, {"setup", "front"})
        self.assertEqual({name: pod["spec"]["serviceAccountName"] for name, pod in pods(manifests).items()},
                         {"init": "setup", "gateway": "front", "node": "existing"})
        self.assertEqual({name: [who["name"] for who in one["subjects"]] for (_, name), one in manifests.items() if "subjects" in one},
                         {"flotilla-init": ["setup"], "flotilla-default-ca": ["setup"], "flotilla-node": ["existing"],
                          "flotilla:default:zone": ["existing", "front"]})

    def test_an_iam_role_needs_no_secret_and_another_role_restarts_the_nodes(self):
        first, second = (pods(render("tier.location=s3://b", *ALL_PODS, f"node.serviceAccount.annotations.role={role}")) for role in "ab")
        self.assertNotRegex(json.dumps(first), "CREDENTIALS_FILE|secretRef")
        self.assertNotEqual(first["node"], second["node"])
        self.assertEqual(first["gateway"], second["gateway"])


class OtherChartsTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def render_as_dependency(self, values):
        """The values are in the parent's values.yaml, where Helm treats them otherwise than those of the command line."""
        shutil.copytree(DEPLOY / "helm", self.folder / "charts/flotilla", dirs_exist_ok=True)
        (self.folder / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": [
            {"name": "flotilla", "version": "*", "condition": "flotilla.enabled"}]}))
        (self.folder / "values.yaml").write_text(json.dumps(values))
        return render(*(f"flotilla.{value}" for value in ALL_PODS), chart=self.folder)

    def test_a_parent_chart_enables_it_for_openshift(self):
        self.assertEqual(self.render_as_dependency({"flotilla": {"enabled": False}}), {})
        templates = pods(self.render_as_dependency({"flotilla": {"enabled": True, "openshift": True}}))
        self.assertEqual([set(pod["spec"]["securityContext"]) for pod in templates.values()],
                         [{"runAsNonRoot", "fsGroupChangePolicy", "seccompProfile"}] * len(SECTIONS))

    def test_the_global_registry_replaces_that_of_the_image(self):
        shared = {"imageRegistry": "mirror.example.org", "imagePullSecrets": ["one", {"name": "two"}]}
        for repository, path in {"flotilla": "flotilla", "team/flotilla": "team/flotilla", "example.org:5000/a/b": "a/b"}.items():
            image = {"repository": repository, "tag": "7", "pullSecrets": ["two", "three"]}
            for pod in pods(self.render_as_dependency({"global": shared, "flotilla": {"image": image}})).values():
                self.assertEqual({one["image"] for one in containers(pod)}, {f"mirror.example.org/{path}:7"})
                self.assertEqual(pod["spec"]["imagePullSecrets"], [{"name": "one"}, {"name": "two"}, {"name": "three"}])

    def test_reused_values_of_the_released_chart_give_the_same_resources_as_the_defaults(self):
        """With --reuse-values, Helm takes the previous chart's values.yaml in place of this one's."""
        try:
            released = run("git", "-C", DEPLOY, "show", f"{RELEASED}:deploy/helm/values.yaml")
        except AssertionError:
            self.skipTest(f"the clone lacks the commit {RELEASED}")
        shutil.copytree(DEPLOY / "helm", self.folder, dirs_exist_ok=True)
        (self.folder / "values.yaml").write_text(released)
        values = (*ALL_PODS, "monitoring.enabled=true", "tier.location=s3://b")
        for more in ((), ("networkPolicy.enabled=true", "init.resources.limits.cpu=1"), ("ingress.host=a", "node.maintenance=true")):
            reused, default = render(*values, *more, chart=self.folder), render(*values, *more)
            self.assertEqual(pods(reused), pods(default))
            for kind in ("PrometheusRule", "NetworkPolicy", "Ingress"):
                self.assertEqual(specs(reused, kind), specs(default, kind))


class NetworkTest(unittest.TestCase):
    def test_both_are_off_by_default(self):
        self.assertFalse({kind for kind, _ in render()} & {"Ingress", "NetworkPolicy"})

    def test_the_ingress_leads_to_gateways_that_accept_its_host(self):
        manifests = render(ingress={"host": "console.example.org", "className": "nginx", "tlsSecret": "console", "annotations": {"a": "b"}})
        ingress = manifests["Ingress", "flotilla-gateway"]
        self.assertEqual(ingress["metadata"]["annotations"], {"a": "b", "nginx.ingress.kubernetes.io/backend-protocol": "HTTPS"})
        self.assertEqual(ingress["spec"]["tls"], [{"hosts": ["console.example.org"], "secretName": "console"}])
        backend = ingress["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]
        self.assertIn({**backend["port"], "port": 9653}, manifests["Service", backend["name"]]["spec"]["ports"])
        self.assertIn("console.example.org", settings(manifests, "gateway.yaml")["http"]["hosts"])

    def test_the_policy_admits_the_release_its_clients_and_prometheus_and_restricts_no_egress(self):
        shop, monitoring = ([{"namespaceSelector": {"matchLabels": {"name": name}}}] for name in ("shop", "monitoring"))
        manifests = render(*ALL_PODS, networkPolicy={"enabled": True, "clients": shop, "metrics": monitoring})
        templates = pods(manifests)
        ports = [(name, port["containerPort"]) for name, pod in templates.items() for port in pod["spec"]["containers"][0].get("ports", [])]

        def reachable(labels, namespace):
            return {(name, port) for name, port in ports if admits(manifests, templates[name], port, labels, namespace)}

        public = {("external", 9092)}
        clients = public | {("node", 9650), ("gateway", 9092), ("gateway", 9653), ("external", 9653)}
        self.assertEqual(reachable({}, "default"), public)
        self.assertEqual(reachable({}, "shop"), clients)
        self.assertEqual(reachable({}, "monitoring"), public | {("node", 9652), ("gateway", 9654), ("external", 9654), ("mirror", 9655)})
        for name, pod in templates.items():
            self.assertEqual(reachable(pod["metadata"]["labels"], "default") - clients, {("node", 9651)} if name == "node" else set())
            self.assertLessEqual(clients, reachable(pod["metadata"]["labels"], "default"))
        self.assertEqual([policy["policyTypes"] for policy in specs(manifests, "NetworkPolicy")], [["Ingress"]] * 2)


@unittest.skipUnless(shutil.which("promtool"), "needs promtool")
class AlertsTest(unittest.TestCase):
    """Runs the rendered rules on the series that Prometheus gets in the chart's setup."""

    def setUp(self):
        self.manifests = render(*ALL_PODS, "monitoring.enabled=true", "networkPolicy.enabled=true")
        self.rules = self.manifests["PrometheusRule", "flotilla"]["spec"]

    def targets(self):
        """{component: labels}, as the Prometheus Operator derives them from the ServiceMonitor."""
        monitor, found = self.manifests["ServiceMonitor", "flotilla"]["spec"], {}
        selector = monitor["selector"]["matchLabels"]
        services = [one for (kind, _), one in self.manifests.items() if kind == "Service" and selects(selector, one)]
        for service, (component, pod) in itertools.product(services, pods(self.manifests).items()):
            (container,) = pod["spec"]["containers"]
            for port in service["spec"]["ports"]:
                if (port["name"] in [endpoint["port"] for endpoint in monitor["endpoints"]] and selects(service["spec"]["selector"], pod)
                        and port["port"] in [one["containerPort"] for one in container["ports"]]
                        and admits(self.manifests, pod, port["port"], {}, "monitoring")):
                    name = service["metadata"]["name"]
                    found[component] = {"job": service["metadata"]["labels"][monitor["jobLabel"]], "namespace": "default",
                                        "service": name, "endpoint": port["name"], "container": container["name"]}
        return found

    def scraped(self, series):
        """A series of alerts_test.yml with the labels of its target, or None if no target exports it."""
        name, labels = re.fullmatch(r"(\w+)\{(.*)\}", series).groups()
        labels = dict(re.findall(r'(\w+)="(.*?)"', labels))
        program = re.match(r"flotilla[-_](gateway|mirror|backup)", labels.pop("job", name))
        target = self.targets().get(program[1] if program else "node")
        return target and name + "{" + ",".join(f'{key}="{value}"' for key, value in {**labels, **target}.items()) + "}"

    def check(self, scenes):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "rules.yml").write_text(json.dumps(self.rules))
        (folder / "test.yml").write_text(json.dumps({"rule_files": ["rules.yml"], "tests": scenes}))
        run("promtool", "test", "rules", folder / "test.yml")

    @staticmethod
    def firing(alert, time, fires=True):
        return {"expr": f'group(ALERTS{{alertname="{alert}", alertstate="firing"}})', "eval_time": time,
                "exp_samples": [{"labels": "{}", "value": 1}] * fires}

    def test_each_alert_fires_on_the_series_of_the_charts_targets(self):
        scenes, fired = [], {"FlotillaBackupIsOld"}  # the next test has that one
        for scene in yaml.safe_load((DEPLOY / "prometheus/alerts_test.yml").read_text())["tests"]:
            cases = [case for case in scene.get("alert_rule_test", []) if case.get("exp_alerts") and case["alertname"] not in fired]
            fired.update(case["alertname"] for case in cases)
            series = [{**one, "series": self.scraped(one["series"])} for one in scene["input_series"]]
            scenes.append({"interval": scene["interval"], "input_series": [one for one in series if one["series"]],
                           "promql_expr_test": [self.firing(case["alertname"], case["eval_time"]) for case in cases]})
        self.check(scenes)
        self.assertEqual(fired, {rule["alert"] for group in self.rules["groups"] for rule in group["rules"]})

    def test_the_backup_alert_fires_when_the_cron_job_has_not_succeeded_for_30_hours(self):
        (name,) = (name for kind, name in self.manifests if kind == "CronJob")

        def scene(fires, namespace="default", **timestamps):
            labels = f'{{job="kube-state-metrics", namespace="{namespace}", cronjob="{name}"}}'
            return {"interval": "1m",
                    "input_series": [{"series": f"kube_cronjob_{metric}{labels}", "values": f"{value}x1900"}
                                     for metric, value in timestamps.items()],
                    "promql_expr_test": [self.firing("FlotillaBackupIsOld", "29h", False),
                                         self.firing("FlotillaBackupIsOld", "31h", fires)]}

        self.check([scene(True, created=0), scene(True, created=0, status_last_successful_time=60),
                    scene(False, created=0, status_last_successful_time=86400), scene(False, namespace="other", created=0)])


if __name__ == "__main__":
    if shutil.which("helm") is None or yaml is None:
        print("skipped: needs helm and python3-yaml")
        sys.exit(77)
    unittest.main(verbosity=2)
