"""Types of command-line arguments, for argparse."""
import argparse
import math
from collections.abc import Callable, Collection


def some_of(kind: str, names: Collection[str]) -> Callable[[str], list[str]]:
    """Names with commas between them. The result is in the order of `names`."""
    def parse(text: str) -> list[str]:
        if unknown := set(text.split(",")) - set(names):
            raise argparse.ArgumentTypeError(f"unknown {kind} {min(unknown)!r}; choose from {', '.join(names)}")
        return [name for name in names if name in text.split(",")]
    return parse


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def at_least(minimum: float) -> Callable[[str], float]:
    def number(text: str) -> float:
        if not minimum <= float(text) < math.inf:
            raise argparse.ArgumentTypeError(f"must be a number of at least {minimum:g}")
        return float(text)
    return number
