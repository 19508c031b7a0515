"""A small file system in memory, for one node. It needs the namespaces of private.py."""
import os
import pathlib
import shutil
import subprocess
import tempfile

from nodes import Place

MIB = 1 << 20
CAPACITY = 256 * MIB
RESERVE = 32 * MIB


class SmallDisk(Place):
    def __init__(self, capacity=CAPACITY):
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="flotilla_disk_"))
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={capacity}", "tmpfs", self.root], check=True)

    def data_dir(self, directory, number):
        return self.root / "data"

    def fill(self, leave=RESERVE * 7 // 8):
        """A second call takes the space that was freed since the first."""
        with open(self.root / "ballast", "ab") as ballast:
            if (excess := shutil.disk_usage(self.root).free - leave) > 0:
                os.posix_fallocate(ballast.fileno(), ballast.tell(), excess)

    def ballast_bytes(self):
        return (self.root / "ballast").stat().st_size

    def shrink_ballast(self, size):
        os.truncate(self.root / "ballast", size)

    def empty(self):
        (self.root / "ballast").unlink()

    def close(self):
        subprocess.run(["umount", self.root], check=True)
        self.root.rmdir()
