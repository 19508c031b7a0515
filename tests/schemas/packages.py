"""Importing this installs requirements.txt for this process, ahead of Debian's packages. Import it first."""
import atexit
import importlib.util
import pathlib
import shutil
import subprocess
import sys
import tempfile

SKIPPED = 77


def skip(tool):
    print(f"skipped {pathlib.Path(sys.argv[0]).name}: {tool} is not installed")
    sys.exit(SKIPPED)


def require(*tools):
    for tool in tools:
        if shutil.which(tool) is None:
            skip(tool)


def _install():
    if importlib.util.find_spec("pip") is None:
        skip("pip")
    folder = tempfile.mkdtemp(prefix="flotilla_packages_")
    atexit.register(shutil.rmtree, folder)
    requirements = pathlib.Path(__file__).with_name("requirements.txt")
    subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", "--target", folder, "-r", requirements], check=True)
    sys.path.insert(0, folder)
    sys.modules.pop("google", None)  # Debian's protobuf creates this namespace package when Python starts
    return pathlib.Path(folder)


FOLDER = _install()
