"""What a run needs from the machine. It is checked before anything starts."""
import argparse
import importlib.util
import shutil

from comparison.plan import REPLICAS, SUSTAINED

# No system writes faster to three replicas on a disk that they share.
RECORD_BYTES_PER_S_MAX = 500e6
# Logs, indexes and data that a flush holds twice.
SPACE_OVERHEAD = 1.3
SPARE_BYTES = 2e9


def space_needed(options: argparse.Namespace, workload: str) -> float:
    """For one measurement, in bytes."""
    payload = options.sustained_gb * 1e9 if workload == SUSTAINED else options.seconds * RECORD_BYTES_PER_S_MAX
    return payload * REPLICAS * SPACE_OVERHEAD + SPARE_BYTES


def missing(options: argparse.Namespace, workloads: set[str]) -> list[str]:
    """A message for each thing that is missing."""
    families = {system.removesuffix("-durable") for system in options.systems}
    if not options.build.is_dir():
        return [f"{options.build} is not a directory; build the preset release, or use --build"]
    built = {"server/flotillad": "flotillad", "client/cli/flotilla": "flotilla", "tests/python_stubs/flotilla": "flotilla_python_stubs"}
    built |= {"client/gateway/flotilla-gateway": "flotilla_gateway"} if "gateway" in families else {}
    problems = [f"{options.build / name} does not exist; build the target {target}, or use --build"
                for name, target in built.items() if not (options.build / name).exists()]
    tools = [("go", "Go 1.27 or later", {"nats"}), ("javac", "a JDK 25 or later", {"kafka", "gateway"}),
             ("mvn", "Maven", {"kafka", "gateway"})]
    problems += [f"{program} is not on the PATH; install {name}, or leave {' and '.join(sorted(users & families))} out of --systems"
                 for program, name, users in tools if users & families and not shutil.which(program)]
    problems += [f"Python has no module {module}; install Debian's {package}"
                 for module, package in (("grpc", "python3-grpcio"), ("confluent_kafka", "python3-confluent-kafka"))
                 if not importlib.util.find_spec(module)]
    needed = max(space_needed(options, workload) for workload in workloads)
    if not options.directory.is_dir():
        problems.append(f"{options.directory} is not a directory; use --directory")
    elif (free := shutil.disk_usage(options.directory).free) < needed:
        problems.append(f"{options.directory} has {free / 1e9:.0f} GB free, and the run needs {needed / 1e9:.0f} GB; "
                        "use another --directory, or lower --sustained-gb and --seconds")
    return problems
