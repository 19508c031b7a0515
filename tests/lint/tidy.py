"""Runs clang-tidy on the unity units that contain the given files: tidy.py BUILD_FOLDER FILE...

It reports the findings in those files, and fails if there is one. README.md describes units and the result cache.
"""

import concurrent.futures
import contextlib
import dataclasses
import functools
import hashlib
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
CLANG_TIDY = ["clang-tidy-22", "--quiet", f"--config-file={ROOT / '.clang-tidy'}"]
SCAN_DEPS = "clang-scan-deps-22"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "flotilla" / "clang-tidy"
CACHE_UNUSED_SECONDS_MAX = 30 * 24 * 3600
ROOT_IN_CACHE = "@ROOT@/"  # stands for the project's root in keys and results, so that clones share them
DIAGNOSTIC = re.compile(r"^(?:(?P<file>/.*?):\d+:\d+: )?(?:warning|error): .*\[(?P<check>[^]\n]+)\]$", re.M)


@dataclasses.dataclass(frozen=True)
class Unit:
    """A translation unit. `inputs` has every file that the compiler reads for it, system headers too."""

    source: str
    flags: tuple[str, ...]
    inputs: frozenset[str]


def read_units(build: pathlib.Path) -> list[Unit]:
    database = build / "compile_commands.json"
    # The scan fails for sources that the build has yet to generate. A source of ours that fails is checked alone, and fails there.
    rules = subprocess.run([SCAN_DEPS, f"--compilation-database={database}"], capture_output=True, text=True).stdout
    inputs = {}
    for rule in rules.replace("\\\n", "").splitlines():
        target, *files = (word.replace("\\ ", " ") for word in re.findall(r"(?:\\ |\S)+", rule))
        inputs[target.removesuffix(":")] = frozenset(files)
    if not inputs:
        sys.exit(f"{SCAN_DEPS} could not scan any unit of {database}")
    units = []
    for entry in json.loads(database.read_text()):
        _compiler, *flags, _o, target, _c, source = shlex.split(entry["command"])
        if target in inputs:
            units.append(Unit(source, tuple(flags), inputs[target]))
    return units


def select_units(units: list[Unit], files: set[str]) -> list[Unit]:
    """Each of the files is part of one of the returned units."""
    sources = {file for file in files if file.endswith(".cc")}
    selected = list({unit.source: unit for unit in units if unit.inputs & sources}.values())
    for file in sorted(files.difference(*(unit.inputs for unit in selected))):
        # This file is checked alone, with the flags of a unit that includes it. Its inputs are among that unit's.
        includers = [unit for unit in units if file in unit.inputs]
        if includers:
            smallest = min(includers, key=lambda unit: len(unit.inputs))
            selected.append(Unit(file, (*smallest.flags, "-xc++"), smallest.inputs))
        else:
            selected.append(Unit(file, (*max((unit.flags for unit in units), key=len), "-xc++"), frozenset()))
    return selected


def without_root(text: str) -> str:
    return re.sub(rf"{re.escape(str(ROOT))}(/|(?=[\"\s]))", ROOT_IN_CACHE, text)


@functools.cache
def file_digest(file: str) -> str:
    content = pathlib.Path(file).read_text(encoding="latin-1")
    return hashlib.sha256(without_root(content).encode("latin-1")).hexdigest()


@functools.cache
def tool_identity() -> str:
    return "".join(subprocess.check_output([*CLANG_TIDY, option], text=True) for option in ("--version", "--dump-config"))


def check_unit(unit: Unit) -> str:
    """Returns clang-tidy's output, from the cache if no input has changed. A unit with unknown inputs is never cached."""
    command = [*CLANG_TIDY, unit.source, "--", *unit.flags]
    inputs = sorted((without_root(file), file_digest(file)) for file in unit.inputs)
    entry = CACHE / hashlib.sha256(without_root(json.dumps([tool_identity(), command, inputs])).encode()).hexdigest()
    if entry.exists():
        entry.touch()
        return entry.read_text().replace(ROOT_IN_CACHE, f"{ROOT}/")
    result = subprocess.run(command, capture_output=True, text=True, errors="replace")
    if result.returncode != 0 and not (result.returncode == 1 and DIAGNOSTIC.search(result.stdout)):
        return f"error: clang-tidy exited with status {result.returncode} on {unit.source} [clang-diagnostic-error]\n{result.stderr}"
    if unit.inputs:
        partial = entry.with_suffix(f".{os.getpid()}")
        partial.write_text(without_root(result.stdout))
        partial.replace(entry)
    return result.stdout


def findings_in(output: str, files: set[str]) -> dict[str, str]:
    """Maps the first line of each finding to its whole text. A compiler error counts in any file: it cuts the analysis short."""
    matches = list(DIAGNOSTIC.finditer(output))
    ends = [match.start() for match in matches[1:]] + [len(output)]
    return {
        match[0]: output[match.start():end]
        for match, end in zip(matches, ends)
        if match["check"] == "clang-diagnostic-error" or (match["file"] and os.path.normpath(match["file"]) in files)
    }


def remove_unused_results() -> None:
    for entry in CACHE.iterdir():
        with contextlib.suppress(FileNotFoundError):  # another run renamed or removed it
            if time.time() - entry.stat().st_mtime > CACHE_UNUSED_SECONDS_MAX:
                entry.unlink()


def main(build: pathlib.Path, files: set[str]) -> int:
    CACHE.mkdir(parents=True, exist_ok=True)
    remove_unused_results()
    units = select_units(read_units(build), files)
    findings: dict[str, str] = {}  # a header's findings come from every unit that includes it
    with concurrent.futures.ThreadPoolExecutor(int(os.environ.get("JOBS", len(os.sched_getaffinity(0))))) as pool:
        for output in pool.map(check_unit, units):
            for line, text in findings_in(output, files).items():
                if line not in findings:
                    findings[line] = text
                    print(text, end="", flush=True)
    print(f"clang-tidy: {len(findings)} findings in {len(files)} files, {len(units)} units")
    return 1 if findings else 0


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    sys.exit(main(pathlib.Path(sys.argv[1]).resolve(), {os.path.realpath(file) for file in sys.argv[2:]}))
