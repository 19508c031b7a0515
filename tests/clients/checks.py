"""Runs one tool of one language on its package: checks.py NAME. Exit status 77: the tool is missing, which in CI is a failure."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

from drivers import BUILT, HERE, ROOT, TOOLS, copy_sources, installed, require


def run(folder, *command):
    if subprocess.run(command, cwd=folder).returncode:
        sys.exit(f"{command[0]} has failed")


def mypy(scratch):
    shutil.copytree(ROOT / "client/python", scratch, dirs_exist_ok=True, ignore=shutil.ignore_patterns(*BUILT, "v1"))
    outs = [f"--{kind}_out={scratch}" for kind in ("pyi", "grpc_python")]
    plugin = f"--plugin=protoc-gen-grpc_python={shutil.which('grpc_python_plugin')}"
    run(scratch, "protoc", f"-I{ROOT / 'proto'}", plugin, *outs, *ROOT.glob("proto/flotilla/v1/*.proto"))
    (scratch / "flotilla/v1/__init__.py").touch()
    os.environ.pop("PYTHONPATH", None)
    run(scratch, "mypy", "--package", "flotilla")


def go_lint(_):
    folders = [ROOT / "client/go", HERE / "go", HERE.parent / "kafka/drivers"]
    if unformatted := subprocess.check_output(["gofmt", "-l", *folders], text=True):
        sys.exit(f"run gofmt -w on:\n{unformatted}")
    for folder in folders:
        run(folder, "go", "vet", "./...")


def go_stubs(_):
    run(ROOT / "client/go", "./generate.sh", "--check")


def go_test(_):
    run(HERE / "go", "go", "test", "-count=1", "-v", ".")


def node_test(_):
    for file in ("client_test.mjs", "details_test.mjs"):  # one at a time: each packs the package
        run(HERE / "node", "node", "--test", file)


def javac_lint(scratch):
    sources = [*ROOT.glob("client/java/src/**/*.java"), *HERE.glob("java/src/**/*.java")]
    checks = ["-Xlint:all", "-Xdoclint:all,-missing", "-Werror"]
    run(scratch, "javac", *checks, "-d", ".", "-cp", installed("java") / "jars/dependency/*", *sources)


def tsc(scratch):
    copy_sources("node", scratch)
    run(scratch / "client/node", "npm", "install", "--no-audit", "--prefer-offline", "--ignore-scripts")
    run(scratch / "client/node", "npm", "run", "build")


def eslint(scratch):
    shutil.copytree(ROOT / "client/node/src", scratch / "src", ignore=shutil.ignore_patterns(*BUILT))
    for script in ("kafka/drivers/driver.mjs", "oidc/provider.mjs"):
        shutil.copy(HERE.parent / script, scratch / "src")
    shutil.copy(HERE / "node/eslint.config.mjs", scratch)
    (scratch / "package.json").write_text("{}")
    packages = ["eslint@10", "@eslint/js@10", "typescript-eslint@8", "typescript@6.0"]  # typescript-eslint supports no later one
    run(scratch, "npm", "install", "--no-audit", "--prefer-offline", "--ignore-scripts", *packages)
    run(scratch, "node_modules/.bin/eslint", "--max-warnings=0", "src")


CHECKS = {
    "mypy": (mypy, ["mypy"]),
    "go_lint": (go_lint, [*TOOLS["go"], "gofmt"]),
    "go_stubs": (go_stubs, TOOLS["go"]),
    "go_test": (go_test, TOOLS["go"]),
    "node_test": (node_test, TOOLS["node"]),
    "javac_lint": (javac_lint, TOOLS["java"]),
    "tsc": (tsc, TOOLS["node"]),
    "eslint": (eslint, TOOLS["node"]),
}

if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1] not in CHECKS:
        sys.exit(f"name one of: {', '.join(CHECKS)}")
    check, tools = CHECKS[sys.argv[1]]
    require(tools, sys.argv[1])
    with tempfile.TemporaryDirectory(prefix="flotilla_check_") as directory:
        check(pathlib.Path(directory))
