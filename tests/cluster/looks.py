"""What an operator sees of a cluster: the program's answers, metrics and health."""
import pathlib
import subprocess
import urllib.request

from flotilla.v1 import cluster_pb2
from nodes import cli, wait_until


def flotilla(cluster, *arguments, stdin="", fails=False):
    """What the program printed; with `fails` its errors, too."""
    command = [cli(), "-b", cluster.addresses(), *arguments]
    done = subprocess.run(command, input=stdin, capture_output=True, encoding="utf-8", timeout=120, check=False)
    assert (done.returncode != 0) == fails, f"exit code {done.returncode}: {done.stderr}"
    return done.stdout + done.stderr if fails else done.stdout


def metric(cluster, name, topic=None):
    """The sum over all nodes that run."""
    return sum(node_metrics(node, name, topic=topic)[0] for node in cluster.nodes if node.running)


def node_metrics(node, *names, topic=None):
    """The values of one scrape, in the order of `names`, each summed over its labels."""
    with urllib.request.urlopen(f"http://127.0.0.1:{node.http_port}/metrics", timeout=10) as page:
        lines = [line for line in page.read().decode().splitlines() if topic is None or f'topic="{topic}"' in line]
    return [sum(float(line.split()[-1]) for line in lines if line.startswith((name + " ", name + "{"))) for name in names]


def wait_until_calls_are_freed(cluster):
    """No node holds a call, a stream or a buffer for a client any more."""
    names = ("client_calls", "client_streams", "client_uploads", "subscriptions", "subscription_buffer_bytes", "inflight_bytes")
    names = [f"flotilla_{name}" for name in (*names, "answer_bytes")]
    for node in cluster.nodes:
        wait_until(f"{', '.join(names)} of node {node.number} are 0", lambda: not any(node_metrics(node, *names)))


def unread_bytes(node):
    """What clients have sent to a frozen node: the receive queues of the connections to its client port."""
    rows = [row.split() for table in pathlib.Path("/proc/net").glob("tcp*") for row in table.read_text().splitlines()[1:]]
    return sum(int(row[4].split(":")[1], 16) for row in rows if int(row[1][-4:], 16) == node.client_port)


def problems(cluster):
    """The messages of health, by kind."""
    health = cluster.nodes[0].client.cluster.GetHealth(cluster_pb2.GetHealthRequest(), timeout=5)
    return {problem.kind: problem.message for problem in health.problems}


def disk_bytes(node):
    """Without the ballast."""
    done = subprocess.run(["du", "-sB1", node.data_dir / "db"], capture_output=True, text=True, check=False)  # files go meanwhile
    return int(done.stdout.split()[0])
