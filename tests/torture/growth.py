"""Whether a resource has stopped growing."""
import collections
import os
import pathlib
import statistics
import subprocess

MIB = 1 << 20
TOLERANCE = 0.1
# Growth below this is noise, however small the resource is. Disks change by whole write-ahead logs and table files.
NOISE = {"memory, MiB": 8, "descriptors": 8, "threads": 4, "disk, MiB": 32}


class Growth:
    """The first third of the samples is the warm-up. The median of the last third is compared with that of the second."""

    def __init__(self):
        self._samples = collections.defaultdict(list)

    def add(self, owner, resource, value):
        self._samples[owner, resource].append(value)

    def sample_process(self, owner, pid, excluded_bytes=0):
        status = dict(line.split(":", 1) for line in pathlib.Path(f"/proc/{pid}/status").read_text().splitlines())
        self.add(owner, "memory, MiB", int(status["RssAnon"].split()[0]) / 1024 - excluded_bytes / MIB)
        self.add(owner, "descriptors", len(os.listdir(f"/proc/{pid}/fd")))
        self.add(owner, "threads", int(status["Threads"]))

    def sample_directory(self, owner, path):
        done = subprocess.run(["du", "-sB1", path], capture_output=True, text=True, check=False)  # files are deleted meanwhile
        self.add(owner, "disk, MiB", int(done.stdout.split()[0]) / MIB)

    def growing(self):
        return [f"{owner}: {resource} grew from {middle:.0f} to {last:.0f}" for (owner, resource), (_, middle, last) in self._thirds()
                if last - middle > max(TOLERANCE * middle, NOISE[resource])]

    def latest(self, resource):
        return " ".join(f"{values[-1]:.0f}" for (_, kind), values in self._samples.items() if kind == resource)

    def __str__(self):
        rows = [f"{owner:16}{resource:14}" + "".join(f"{value:8.0f}" for value in thirds) for (owner, resource), thirds in self._thirds()]
        return "\n".join(["the median of each third of the run:", *rows])

    def _thirds(self):
        for key, values in self._samples.items():
            yield key, [statistics.median(values[len(values) * i // 3:len(values) * (i + 1) // 3]) for i in range(3)]
