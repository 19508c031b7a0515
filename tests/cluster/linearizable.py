"""Whether the calls on one register can be put into one order that agrees with real time and with every answer.

A search over the possible orders (Wing and Gong), which never visits the same set of done calls with the same value
twice. It knows nothing of revisions.
"""
import math
from typing import NamedTuple

ANY = object()


class Call(NamedTuple):
    began: float
    ended: float  # math.inf: no answer; it takes effect at any later time, or never
    found: object = ANY  # the value that it read, or that its condition held for
    not_found: object = ANY  # the value for which its condition failed
    wrote: object = ANY


def is_linearizable(history, value=None):
    calls = sorted(history, key=lambda call: call.began)
    # A state: the value, how many calls were looked at, and which of these are not done.
    states = [(value, 0, frozenset())]
    seen = set()
    while states:
        value, count, pending = states.pop()
        first_end = min((calls[i].ended for i in pending), default=math.inf)
        while count < len(calls) and calls[count].began <= first_end:
            first_end = min(first_end, calls[count].ended)
            pending |= {count}
            count += 1
        if first_end == math.inf:
            return True
        for i in sorted(pending, key=lambda i: -calls[i].ended):  # what ends first is tried first
            call = calls[i]
            state = (value if call.wrote is ANY else call.wrote, count, pending - {i})
            if call.found in (ANY, value) and call.not_found != value and state not in seen:
                seen.add(state)
                states.append(state)
    return False
