"""What an operator sees of a cluster: the program's answers, metrics and health."""
import subprocess
import urllib.request

from flotilla.v1 import cluster_pb2
from nodes import cli


def flotilla(cluster, *arguments, stdin="", fails=False):
    """What the program printed; with `fails` its errors, too."""
    command = [cli(), "-b", cluster.addresses(), *arguments]
    done = subprocess.run(command, input=stdin, capture_output=True, encoding="utf-8", timeout=120, check=False)
    assert (done.returncode != 0) == fails, f"exit code {done.returncode}: {done.stderr}"
    return done.stdout + done.stderr if fails else done.stdout


def metric(cluster, name, topic=None):
    """The sum over all nodes that run."""
    total = 0.0
    for node in filter(lambda node: node.running, cluster.nodes):
        with urllib.request.urlopen(f"http://127.0.0.1:{node.http_port}/metrics", timeout=10) as page:
            for line in page.read().decode().splitlines():
                if line.startswith((name + " ", name + "{")) and (topic is None or f'topic="{topic}"' in line):
                    total += float(line.split()[-1])
    return total


def problems(cluster):
    """The messages of health, by kind."""
    health = cluster.nodes[0].client.cluster.GetHealth(cluster_pb2.GetHealthRequest(), timeout=5)
    return {problem.kind: problem.message for problem in health.problems}


def disk_bytes(node):
    done = subprocess.run(["du", "-sB1", node.data_dir], capture_output=True, text=True, check=False)  # files go meanwhile
    return int(done.stdout.split()[0])
