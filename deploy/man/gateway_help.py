"""The options, settings and exit codes of flotilla-gateway, for its man page and its reference page."""
import dataclasses
import re
import subprocess

EXIT_CODES = """
0|stopped by SIGTERM or SIGINT; --check-config: the settings are valid
1|a port or file is unusable, or the cluster refused the gateway's credentials
64|invalid arguments
78|invalid configuration
"""
FILES = """
/etc/flotilla/gateway.yaml|the configuration of flotilla-gateway.service
/usr/share/flotilla/gateway.yaml|a commented example
"""


@dataclasses.dataclass
class Setting:
    name: str
    default: str
    meaning: str


@dataclasses.dataclass
class GatewayHelp:
    options: str  # the help text before the settings
    settings: list[Setting]


def read(program: str) -> GatewayHelp:
    text = subprocess.run([program, "--help"], check=True, capture_output=True, text=True).stdout
    options, settings = text.split("\nSettings, ")
    rows = re.findall(r"^  (\w+\.\w+)(?: \[(.*)\])?\n +(.*)$", settings, re.M)
    return GatewayHelp(options, [Setting(*row) for row in rows])
