"""Runs clang-tidy on the unity units that contain the given files: tidy.py BUILD_FOLDER FILE...

It reports the findings in those files, and fails if there is one. README.md describes units and the result cache.
"""

import concurrent.futures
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

ROOT = pathlib.Path(__file__).resolve().parents[2]
CLANG_TIDY = ["clang-tidy-22", "--quiet", f"--config-file={ROOT / '.clang-tidy'}"]
SCAN_DEPS = "clang-scan-deps-22"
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


@functools.cache
def file_digest(file: str) -> str:
    return hashlib.sha256(pathlib.Path(file).read_bytes()).hexdigest()


@functools.cache
def tool_identity() -> str:
    return "".join(subprocess.check_output([*CLANG_TIDY, option], text=True) for option in ("--version", "--dump-config"))


def check_unit(unit: Unit, cache: pathlib.Path) -> str:
    """Returns clang-tidy's output, from the cache if no input has changed. A unit with unknown inputs is never cached."""
    command = [*CLANG_TIDY, unit.source, "--", *unit.flags]
    key = json.dumps([tool_identity(), command, [(file, file_digest(file)) for file in sorted(unit.inputs)]])
    entry = cache / hashlib.sha256(key.encode()).hexdigest()
    if entry.exists():
        return entry.read_text()
    result = subprocess.run(command, capture_output=True, text=True, errors="replace")
    if result.returncode != 0 and not (result.returncode == 1 and DIAGNOSTIC.search(result.stdout)):
        return f"error: clang-tidy exited with status {result.returncode} on {unit.source} [clang-diagnostic-error]\n{result.stderr}"
    if unit.inputs:
        partial = entry.with_suffix(f".{os.getpid()}")
        partial.write_text(result.stdout)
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


def main(build: pathlib.Path, files: set[str]) -> int:
    cache = build / "results"
    cache.mkdir(exist_ok=True)
    units = select_units(read_units(build), files)
    findings: dict[str, str] = {}  # a header's findings come from every unit that includes it
    with concurrent.futures.ThreadPoolExecutor(int(os.environ.get("JOBS", len(os.sched_getaffinity(0))))) as pool:
        for output in pool.map(functools.partial(check_unit, cache=cache), units):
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
