"""The drivers: one small program in each language, on its package as users install it. README.md has their commands."""

import hashlib
import os
import pathlib
import queue
import shutil
import subprocess
import sys
import tempfile
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
sys.path.append(str(HERE.parent / "cluster"))

from nodes import PATIENCE_S, spawn  # noqa: E402

SKIPPED = 77  # the exit status that ctest takes for it
BUILT = ("build", "dist", "target", "node_modules", "*.egg-info", "__pycache__", "generated.ts", "LICENSE")
# What a language needs beyond the default set's packages.
TOOLS = {
    "python": [],
    "cpp": [],
    "pip": ["git"],
    "asyncio": ["git"],
    "go": ["go"],
    "java": ["javac", "mvn"],
    "node": ["node", "npm"],
}


def missing(tools):
    return [tool for tool in tools if shutil.which(tool) is None]


def require(tools, test):
    """Exits if a tool is missing: the test is skipped, or fails in CI."""
    if lacking := missing(tools):
        if os.environ.get("CI"):
            sys.exit(f"{', '.join(lacking)} is not installed, and CI skips no test")
        print(f"skipped {test}: {', '.join(lacking)} is not installed")
        sys.exit(SKIPPED)


def users_environment():
    """Without the settings that the tests of the cluster have made for themselves."""
    return {name: value for name, value in os.environ.items() if not name.startswith(("GRPC_", "FLOTILLA", "PYTHONP"))}


def run(folder, *command):
    done = subprocess.run(command, cwd=folder, env=users_environment(), capture_output=True, text=True)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def commit(source):
    """Makes the folder a git repository with the branch main."""
    run(source, "git", "init", "--quiet", "--initial-branch=main")
    run(source, "git", "add", ".")
    run(source, "git", "-c", "user.name=test", "-c", "user.email=", "commit", "--no-gpg-sign", "-m", "Sources")


def copy_sources(package, source):
    """What a clean checkout has of a package and its driver."""
    for part in ("proto/flotilla/v1", f"client/{package}", f"tests/clients/{package}"):
        shutil.copytree(ROOT / part, source / part, ignore=shutil.ignore_patterns(*BUILT))
    shutil.copy(ROOT / "LICENSE", source)


def build_go(folder, module):
    """Builds the folder's main.go in a module of its own, with the package from the folder `module`."""
    run(folder, "go", "mod", "init", "shop")
    run(folder, "go", "mod", "edit", "-replace", f"flotilla.internal/flotilla={module}")
    run(folder, "go", "mod", "tidy")
    run(folder, "go", "build")
    return folder / "shop"


def _install_python(folder):
    source = folder / "source"
    commit(source)
    run(ROOT, "python3", "-m", "venv", folder / "venv")  # the user's Python, which may follow .python-version, not Debian's
    libraries = ["opentelemetry-api", "lz4", "zstandard", "gevent"]
    run(folder, "venv/bin/pip", "install", f"git+{source.as_uri()}#subdirectory=client/python", *libraries)


def _install_go(folder):
    run(folder / "source/tests/clients/go", "go", "build", "-buildvcs=false", "-o", folder / "driver", "./driver")


def _install_java(folder):
    run(folder / "source/client/java", "mvn", "--batch-mode", "--quiet", "install")
    run(folder / "source/tests/clients/java", "mvn", "--batch-mode", "--quiet", "package")
    (folder / "source/tests/clients/java/target").rename(folder / "jars")


def _install_node(folder):
    install = ["npm", "install", "--no-audit", "--prefer-offline", "--ignore-scripts"]
    run(folder / "source/client/node", *install)
    run(folder / "source/client/node", "npm", "pack", "--pack-destination", folder)
    (folder / "package.json").write_text("{}")
    run(folder, *install, *folder.glob("*.tgz"), "@opentelemetry/api@1", "@opentelemetry/context-async-hooks@1")
    shutil.copy(HERE / "node/driver.mjs", folder)


def installed(package):
    """The folder in which the package is installed from a copy of its sources. It is kept until they change."""
    folder = pathlib.Path(os.environ.get("FLOTILLA_DRIVERS", ROOT / "build/drivers")).resolve() / package
    with tempfile.TemporaryDirectory() as scratch:
        source = pathlib.Path(scratch, "source")
        copy_sources(package, source)
        files = sorted(path for path in source.rglob("*") if path.is_file() and path.suffix != ".md")
        stamp = folder / hashlib.sha256(b"".join(path.read_bytes() for path in files)).hexdigest()
        if not stamp.exists():
            shutil.rmtree(folder, ignore_errors=True)
            shutil.copytree(source, folder / "source")
            installers = dict(python=_install_python, go=_install_go, java=_install_java, node=_install_node)
            installers[package](folder)
            stamp.touch()
    return folder


def command_of(language, java_jars=("driver-jar-with-dependencies.jar",)):
    if language == "python":
        path = f"PYTHONPATH={ROOT / 'client/python'}:{os.environ.get('PYTHONPATH', '')}"
        return ["env", path, sys.executable, HERE / "python/driver.py"]
    if language == "cpp":
        return [os.environ["FLOTILLA_CPP_DRIVER"]]
    if language in ("pip", "asyncio"):
        script = "driver.py" if language == "pip" else "async_driver.py"
        return [installed("python") / "venv/bin/python", HERE / "python" / script]
    folder = installed(language)
    if language == "java":
        return ["java", "-cp", ":".join(str(folder / "jars" / jar) for jar in java_jars), "Driver"]
    return [folder / "driver"] if language == "go" else ["node", folder / "driver.mjs"]


def commands_named(arguments):
    """Takes LANGUAGE[,LANGUAGE...] out of a script's arguments. Exits if it is wrong, or if a tool is missing."""
    chosen = arguments.pop(1).split(",") if len(arguments) > 1 else [""]
    if not set(chosen) <= set(TOOLS):
        sys.exit(f"name languages with commas between, out of: {', '.join(TOOLS)}")
    require([tool for name in chosen for tool in TOOLS[name]], ", ".join(chosen))
    return {name: command_of(name) for name in chosen}


class Driver:
    """A driver that runs. `lines`: all that it has printed, and `printed_at`: when."""

    def __init__(self, command, *arguments, **environment):
        self._errors = tempfile.NamedTemporaryFile("a")
        self.process = spawn(
            [*command, *map(str, arguments)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._errors,
            text=True,
            env={**users_environment(), **environment},
        )
        self.lines, self.printed_at = [], []
        self._unheard = queue.SimpleQueue()
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.end()
        self.process.stdout.close()
        self._errors.close()

    def __str__(self):
        return f"{' '.join(map(str, self.process.args))}: {self.errors()}"

    def _read(self):
        for line in self.process.stdout:
            if line.endswith("\n"):  # else it was killed in the middle
                self.printed_at.append(time.monotonic())
                self.lines.append(line[:-1])
                self._unheard.put(line[:-1])
        self._unheard.put(None)

    def errors(self):
        return pathlib.Path(self._errors.name).read_text(errors="replace")

    def say(self, line):
        print(line, file=self.process.stdin, flush=True)

    def hear(self, timeout_s=PATIENCE_S):
        try:
            line = self._unheard.get(timeout=timeout_s)
        except queue.Empty:
            raise AssertionError(f"silent: {self}") from None
        assert line is not None, f"ended: {self}"
        return line

    def expect(self, line):
        heard = self.hear()
        assert heard == line, f"{heard!r} instead of {line!r}: {self}"

    def end(self):
        """Ends its input, and returns its exit status."""
        self.process.stdin.close()
        try:
            status = self.process.wait(PATIENCE_S)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"does not end after printing {self.lines[-5:]}: {self}") from None
        self._reader.join()
        return status

    def finish(self):
        """Its lines, once it has ended in good order."""
        assert self.end() == 0, str(self)
        return self.lines
