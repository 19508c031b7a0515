"""The Debian package of an earlier commit, built by that commit's own deploy/package.sh."""
import os
import pathlib
import subprocess
import sys
import sysconfig
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
CACHE = ROOT / "build/earlier"
SKIPPED = 77
# Those commits know no other compiler, CMake or libstdc++.
DEBIAN_TOOLS = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "CLANG_NO_DEFAULT_CONFIG": "1",
                "LD_LIBRARY_PATH": f"/usr/lib/{sysconfig.get_config_var('MULTIARCH')}"}


def commit_argument():
    """The hash of the commit that is the test's argument. The test is skipped in a shallow clone or a copy without history."""
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(f"usage: {sys.argv[0]} COMMIT")
    name = sys.argv[1]
    found = _git("rev-parse", "--verify", "--quiet", f"{name}^{{commit}}")
    if found:
        return found
    if _git("rev-parse", "--is-shallow-repository") == "false":
        sys.exit(f"this repository has no commit {name}")
    print(f"skipped: commit {name} needs a clone with the whole history")
    sys.exit(SKIPPED)


def package_of(commit):
    """The first call builds it, which takes up to 20 minutes on two cores."""
    folder = CACHE / commit
    if not folder.exists():
        CACHE.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=CACHE) as work:
            sources = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
            subprocess.run(["tar", "-x"], cwd=work, input=sources, check=True)
            subprocess.run(["deploy/package.sh", "--output", "packages"], cwd=work, env=os.environ | DEBIAN_TOOLS, check=True)
            pathlib.Path(work, "packages").rename(folder)
    return next(folder.glob("flotilla_*.deb"))


def _git(*arguments):
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()
