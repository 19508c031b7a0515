"""A program that was written against the installed C++ headers of a release still compiles.

    headers_test.py                runs the test
    headers_test.py --add COMMIT   adds the public declarations of a release to golden/headers.txt

The golden file has sections "[header namespace]" of compile checks, one a line. A section is compiled with only its header included.

Not detected: changed values of constants and default arguments, a parameter type that the released one converts to, a function that
loses constexpr or noexcept, a missing include of another library, and a new field that breaks structured bindings or positional
initialization. A template is checked in one instantiation, and a nested class only if it is defined inside its class.
"""
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import header_checks

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
GOLDEN = HERE / "golden/headers.txt"


def install(source, include):
    """Copies the headers that the package installs, generates those of the protos, and returns the names of the former."""
    folders = re.search(r"foreach\(folder (.*)\)", (source / "client/cpp/package/CMakeLists.txt").read_text())[1].split()
    for folder in folders:
        shutil.copytree(source / folder, include / folder, ignore=shutil.ignore_patterns("package", "*.cc"))
    headers = sorted(str(path.relative_to(include)) for path in include.rglob("*.h"))
    subprocess.run(["protoc", f"-I{source}/proto", f"--cpp_out={include}", *source.glob("proto/flotilla/v1/*.proto")], check=True)
    return headers


class Compiler:
    """Precompiles what `headers` include from elsewhere, which saves time and keeps those declarations out of the AST dump."""

    def __init__(self, include, headers):
        self.include, self.headers = include, headers
        self.command = ["clang++-22", "-std=c++20", f"-I{include}", "-ferror-limit=0", "-fno-spell-checking", "-Wno-everything",
                        "-Werror=reorder-init-list"]  # GCC rejects designators that are out of order
        text = "".join((include / header).read_text() for header in headers)
        external = sorted(set(re.findall(r'^#include (?:<.*>|".*\.pb\.h")', text, re.MULTILINE)))
        (include / "prelude").write_text("\n".join(external + [f'#include "{HERE}/header_checks.inc"']))
        subprocess.run([*self.command, "-xc++-header", "-fpch-instantiate-templates", "prelude", "-oprelude.pch"], cwd=include, check=True)

    def compile(self, lines, *options):
        command = [*self.command, "-include-pch", self.include / "prelude.pch", "-fsyntax-only", *options, "-xc++", "-"]
        return subprocess.run(command, input="\n".join(lines), capture_output=True, text=True)

    def failures(self, checks):
        """Returns the first error of each (header, namespace, check) that does not compile."""
        failed = {}
        for header in sorted({check[0] for check in checks}):
            own = [check for check in checks if check[0] == header]
            lines = [f"namespace {'::'.join(filter(None, [namespace, f'check{at}']))} {{ {code} }}"
                     for at, (_, namespace, code) in enumerate(own)]
            result = self.compile([f"#include <{header}>", '#line 1 "check"', *lines])
            for error in re.split(r"\n(?=.*error: )", result.stderr):
                if message := re.search(r"error: (.*)", error):
                    line = re.search(r"^check:(\d+):", error, re.MULTILINE)
                    failed.setdefault(own[int(line[1]) - 1] if line else (header, "", "#include"), message[1])
            if result.returncode != 0 and not failed:
                raise RuntimeError(f"the compiler failed on {header}: {result.stderr}")
        return failed

    def record(self):
        """Returns the checks that hold for the headers, and prints the others, except for traits that a class does not have."""
        dump = self.compile([f"#include <{header}>" for header in self.headers], "-Xclang", "-ast-dump=json")
        if dump.returncode != 0:
            raise RuntimeError(f"the headers do not compile: {dump.stderr}")
        checks = [(header, "", code) for header in self.headers for code in header_checks.macro_checks((self.include / header).read_text())]
        pure_virtuals = {}
        for file, namespace, node in header_checks.declarations(header_checks.parse(dump.stdout)):
            checks += [(str(Path(file).relative_to(self.include)), namespace, code.replace("{namespace}", namespace))
                       for code in header_checks.checks(node, "", {}, pure_virtuals)]
        failed = self.failures(checks)
        skipped = {check: error for check, error in failed.items() if not re.match(r"IS\((?!constructible)", check[2])}
        print(describe(skipped, "skipped "), end="")
        checks = [check for check in checks if check not in failed]
        return checks + [(header, "", "") for header in set(self.headers) - {check[0] for check in checks}]


def describe(failures, prefix=""):
    return "".join(f"{prefix}{header}: {code}\n    {error}\n" for (header, _, code), error in failures.items())


def read_golden():
    sections = re.findall(r"^\[(\S+) ?(\S*)\]\n([^[\n].*(?:\n[^[\n].*)*)?", GOLDEN.read_text(), re.MULTILINE)
    return [(header, namespace, code) for header, namespace, lines in sections for code in lines.split("\n")]


def add_release(commit, scratch):
    archive = subprocess.run(["git", "-C", ROOT, "archive", commit, "client", "storage", "proto"], stdout=subprocess.PIPE, check=True)
    subprocess.run(["tar", "-x", "-C", scratch], input=archive.stdout, check=True)
    sections = {}
    for header, namespace, code in read_golden() + Compiler(scratch / "include", install(scratch, scratch / "include")).record():
        sections.setdefault(f"{header} {namespace}".strip(), {})[code] = None
    GOLDEN.write_text("\n".join(f"[{name}]\n" + "".join(f"{code}\n" for code in sections[name] if code) for name in sorted(sections)))


SAMPLE = """#define RETRY(call, count) call
namespace sample {
enum class Codec { kNone, kZstd };
using Id = long;
inline constexpr int kLimit = 1;
struct Options { int size; bool sync; };
template <typename T> struct Box { T Get() const; };
struct Listener { virtual void OnEnd(int code) = 0; };
class Writer {
 public:
  Writer(Id id);
  Id Write(const Options& options, int count = 1) const;
 protected:
  int written_;
 private:
  int secret_;
};
}"""
BREAKING = [("RETRY", "AGAIN"), ("call, count", "call"), (", kZstd", ""), ("= long", "= int"), ("constexpr int", "int"),
            ("bool sync", "char sync"), ("int size; bool sync;", "bool sync; int size;"), ("Get", "Take"),
            ("int code", "int code, int more = 0"), ("= 0;", "= 0; virtual void OnStart() = 0;"), ("Writer(", "explicit Writer("),
            ("Id Write", "void Write"), ("count = 1", "count"), ("1) const", "1)"), ("const Options&", "Options&"),
            ("public", "protected"), ("protected", "private"), ("int secret_", "Writer(const Writer&) = delete")]
COMPATIBLE = [("Id Write", "void Write(); Id Write"), ("count = 1", "count = 1, bool flush = false"), ("options", "settings"),
              ("int size;", "int size; int added;"), ("int secret_", "char other_"), ("kZstd", "kLz4, kZstd"), (" = 0;", " {}")]


class HeadersTest(unittest.TestCase):
    def setUp(self):
        self.include = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_released_declarations_still_compile(self):
        checks = read_golden()
        self.assertTrue(checks, f"{GOLDEN} has no checks")
        if failures := Compiler(self.include, install(ROOT, self.include)).failures(checks):
            self.fail(f"released declarations were removed or changed; restore them, for example as wrappers:\n{describe(failures)}")

    def test_only_breaking_changes_fail(self):
        header = self.include / "sample.h"
        header.write_text(SAMPLE)
        compiler = Compiler(self.include, [header.name])
        checks = compiler.record()
        for old, new in BREAKING + COMPATIBLE:
            with self.subTest(old=old, new=new):
                self.assertIn(old, SAMPLE)
                header.write_text(SAMPLE.replace(old, new))
                failures = compiler.failures(checks)
                self.assertEqual(bool(failures), (old, new) in BREAKING, describe(failures))
                self.assertNotIn((header.name, "", "#include"), failures)
        header.unlink()
        self.assertIn((header.name, "", "#include"), compiler.failures(checks))


if __name__ == "__main__":
    if len(sys.argv) == 3 and sys.argv[1] == "--add":
        with tempfile.TemporaryDirectory() as directory:
            add_release(sys.argv[2], Path(directory))
    else:
        unittest.main()
