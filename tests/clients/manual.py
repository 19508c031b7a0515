"""The examples of client/docs, and one program for each language that runs the example named by its first argument.

    manual.py cpp FILE      writes the program for C++

The program's second argument is the cluster's address; it replaces every address with the port 9650.
A frame has the imports that examples may rely on.
"""

import pathlib
import re
import sys
import textwrap
import typing

DOCS = pathlib.Path(__file__).resolve().parents[2] / "client/docs"
CPP_HEADERS = ("compacted_topic", "consumer", "coordination", "group_consumer", "producer", "queue", "topics", "transaction")

# The program, with @EXAMPLES@ and @CALLS@; an example as a function; its call.
FRAMES = {
    "python": (
        "import asyncio, datetime, os, signal, sys\nimport flotilla\nADDRESS = sys.argv[2]\nclient = flotilla.connect(ADDRESS)\n"
        "@EXAMPLES@\n@CALLS@\nclient.close()\n",
        "def @NAME@():\n@CODE@",
        'if sys.argv[1] == "@NAME@": @NAME@()',
    ),
    "js": (
        'import { connect, FlotillaError } from "flotilla-client";\nconst ADDRESS = process.argv[3];\nconst client = connect(ADDRESS);\n'
        "@EXAMPLES@\n@CALLS@\nawait client.close();\n",
        "async function @NAME@() {\n@CODE@}",
        'if (process.argv[2] === "@NAME@") await @NAME@();',
    ),
    "java": (
        "import flotilla.client.*; import java.time.*; import java.util.*; import java.util.concurrent.*;\n"
        "class Main { static String ADDRESS; static Flotilla client;\n"
        "public static void main(String[] words) throws Exception { ADDRESS = words[1]; client = Flotilla.connect(ADDRESS);\n"
        "@CALLS@\nclient.close(); }\n@EXAMPLES@ }\n",
        "static void @NAME@() throws Exception {\n@CODE@}",
        'if (words[0].equals("@NAME@")) @NAME@();',
    ),
    "go": (
        'package main\nimport ("context"; "errors"; "fmt"; "os"; "os/signal"; "strings"; "syscall"; "time"\n'
        '"flotilla.internal/flotilla"; "flotilla.internal/flotilla/flotillav1")\n'
        "var _ = []any{errors.Is, fmt.Print, signal.Notify, strings.Repeat, syscall.SIGTERM, time.Now, flotillav1.Codec_CODEC_NONE}\n"
        "var ctx, ADDRESS = context.Background(), os.Args[2]\nvar client = must(flotilla.Connect(ADDRESS, nil))\n"
        "func check(err error) { if err != nil { panic(err) } }\nfunc must[T any](value T, err error) T { check(err); return value }\n"
        "@EXAMPLES@\nfunc main() {\n@CALLS@\ncheck(client.Close())\n}\n",
        "func @NAME@() {\n@CODE@}",
        'if os.Args[1] == "@NAME@" { @NAME@() }',
    ),
    "cpp": (
        "".join(f"#include <{name}>\n" for name in ("atomic", "chrono", "csignal", "cstdlib", "iostream", "string", "vector"))
        + "".join(f'#include "client/cpp/{name}.h"\n' for name in CPP_HEADERS)
        + "using namespace flotilla::client;\nusing namespace std::chrono_literals;\nstatic std::string ADDRESS;\n@EXAMPLES@\n"
        "int main(int, char** words) {\nADDRESS = words[2];\nClient client({.brokers = {ADDRESS}});\nError error;\n@CALLS@\n"
        'if (!error.ok()) std::cerr << error << "\\n";\nreturn error.ok() ? 0 : 1;\n}\n',
        "static Error @NAME@([[maybe_unused]] Client& client) {\n{\n@CODE@}\nreturn {};\n}",
        'if (std::string(words[1]) == "@NAME@") error = @NAME@(client);',
    ),
}


class Example(typing.NamedTuple):
    name: str  # an identifier, of the page and the heading
    code: dict[str, str]  # by fence
    prints: list[str]  # its first lines. If there are none, it has to end by itself


def examples():
    for page in sorted(DOCS.glob("*.md")):
        for heading, text in re.findall(r"^##+ (.*?)\n(.*?)(?=^##+ |\Z)", page.read_text(), re.S | re.M):
            if code := dict(re.findall(r"</summary>\s*```(\w+)\n(.*?)```", text, re.S)):
                prints = re.search(r"```text\n(.*?)```", text, re.S)
                yield Example(re.sub(r"\W+", "_", f"{page.stem} {heading}".lower()), code, prints[1].splitlines() if prints else [])


def program(fence):
    frame, function, call = FRAMES[fence]
    chosen = {one.name: re.sub(r'"[^"\n]*:9650"', "ADDRESS", one.code[fence]) for one in examples() if one.code.get(fence)}
    functions = [function.replace("@NAME@", name).replace("@CODE@", textwrap.indent(code, "    ")) for name, code in chosen.items()]
    return frame.replace("@CALLS@", "\n".join(call.replace("@NAME@", name) for name in chosen)).replace("@EXAMPLES@", "\n".join(functions))


if __name__ == "__main__":
    pathlib.Path(sys.argv[2]).write_text(program(sys.argv[1]))
