"""Load generators in other languages. A generator outlives its commands, so a JVM stays warm."""
import contextlib
import pathlib
import subprocess

from nodes import spawn

HERE = pathlib.Path(__file__).resolve().parent
Command = list[str | pathlib.Path]


def go_command(programs: pathlib.Path, name: str) -> Command:
    """Builds go/NAME."""
    subprocess.run(["go", "build", "-o", programs / name, f"./{name}"], cwd=HERE / "go", check=True)
    return [programs / name]


def java_command(class_path: str, source: str) -> Command:
    return ["java", "-Xms1g", "-Xmx1g", "-XX:+UseParallelGC", "-cp", class_path, HERE / source]


class LoadGenerator:
    """Each line of input gets one line of output: numbers, or "error" and a reason. A process that has ended is started again."""

    def __init__(self, command: Command) -> None:
        self._command = command
        self._start()

    def _start(self) -> None:
        self._process = spawn(self._command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    @property
    def pid(self) -> int:
        return self._process.pid

    def close(self) -> None:
        self._process.kill()
        with contextlib.suppress(BrokenPipeError):
            self._process.communicate()

    def run(self, *words: object) -> list[float]:
        if self._process.poll() is not None:
            self._start()
        try:
            print(*words, file=self._process.stdin, flush=True)
            line = self._process.stdout.readline()
        except BaseException:
            self.close()  # or the next command would get this one's output
            raise
        if not line or line.startswith("error"):
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._process.wait(timeout=1)  # it may be exiting
            raise RuntimeError(f"the load generator failed in '{words[0]}': {line.removeprefix('error').strip() or 'it exited'}")
        return [float(word) for word in line.split()]
