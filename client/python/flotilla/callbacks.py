"""Checks of the program's handlers and callbacks. Calling a generator function or a coroutine function runs none of its code."""

from __future__ import annotations

import inspect


def not_run_error(name: str, result: object) -> TypeError | None:
    """`result`: what the function has returned."""
    if inspect.iscoroutine(result):
        result.close()
        return TypeError(f"{name} returned a coroutine, which has not run; await it, and use flotilla.aio for coroutine functions")
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        return TypeError(f"{name} returned a generator, which has not run; use a function without `yield`")
    return None


def check_plain_function(name: str, function: object) -> None:
    """For a callback that is called where no error could reach the program."""
    if inspect.iscoroutinefunction(function) or inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"{name} would never run; use a function without `async` and `yield`")
