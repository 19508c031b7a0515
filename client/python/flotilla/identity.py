"""The metadata of each call: the client's rack, and an API key or a token that Login exchanges for an identity provider's JWT."""

from __future__ import annotations

import functools
import math
import os
import re
import threading
import time
import weakref
from typing import Callable

from flotilla.callbacks import check_plain_function
from flotilla.errors import Error, Retry
from flotilla.process import log
from flotilla.v1 import security_pb2

LOGIN_INTERVAL_S_MIN = 0.25
RENEWAL_RETRY_S = 1.0

Metadata = list[tuple[str, str]]
Login = Callable[[security_pb2.LoginRequest], security_pb2.LoginResponse]


def bearer(secret: str) -> Metadata:
    return [("authorization", f"Bearer {secret}")] if secret else []


class Identity:
    """An API key, or no credential. Any thread may use it."""

    def __init__(self, secret: str = "") -> None:
        #: What calls carry at present. A token may have expired.
        self.current = bearer(secret)
        #: The JWT of the last login attempt.
        self.jwt = ""
        self.rack = ""
        self._rack_header: Metadata = []

    def set_rack(self, rack: str) -> None:
        """Once, before start(). Empty: none."""
        if not re.fullmatch(r"[A-Za-z0-9._-]{0,249}", rack):
            raise ValueError(f"{rack!r} is not a valid rack (rack or FLOTILLA_RACK); use at most 249 letters, digits, '.', '_', '-'")
        self.rack, self._rack_header = rack, [("flotilla-rack", rack)] if rack else []
        self.current += self._rack_header

    def start(self, login: Login) -> None:
        """Also in the child of a fork. `login` is a bound method that makes one attempt."""

    def close(self) -> None:
        pass

    def metadata(self, timeout: float) -> Metadata:
        """For a call. Without a valid token this waits for one login attempt, and raises its error."""
        return self.current

    def failed(self, metadata: Metadata, error: Error, retry: Retry) -> Error:
        """The error of a call that carried `metadata`. A rejected token is dropped, and the error gets the advice `retry`."""
        return error


class ProviderIdentity(Identity):
    """Logs in on a thread of its own: when a call has no valid token, and at half of a token's lifetime."""

    def __init__(self, read_jwt: Callable[[], str]) -> None:
        super().__init__()
        self._read_jwt = read_jwt
        self._closed = False

    def start(self, login: Login) -> None:
        self._changed = threading.Condition()
        self._token = ""
        self._expires_at = self._not_before = -math.inf
        self._login_at = math.inf
        self._attempts = 0
        self._failure: Error | None = None  # of the last attempt
        # The reference is weak, so that the renewal ends with a client that is never closed.
        owner = weakref.WeakMethod(login, lambda _: self.close())
        # Not at the first call, which may come while Python ends: no thread starts then.
        threading.Thread(target=self._run, args=[owner], name="flotilla login", daemon=True).start()

    def close(self) -> None:
        with self._changed:
            self._closed = True
            self._changed.notify_all()

    def metadata(self, timeout: float) -> Metadata:
        with self._changed:
            if time.monotonic() < self._expires_at:
                return self.current
            self._login_at, attempts = self._not_before, self._attempts
            self._changed.notify_all()
            if not self._changed.wait_for(lambda: self._closed or self._attempts > attempts, min(timeout, threading.TIMEOUT_MAX)):
                raise Error("DEADLINE_EXCEEDED", "the login has not completed in time", Retry.SAFE)
            if self._closed:
                raise Error("CLOSED", "the client is closed")
            if self._failure is not None:  # the call itself was not sent
                raise _with_retry(self._failure, Retry.NEVER if self._failure.retry is Retry.NEVER else Retry.SAFE)
            return self.current

    def failed(self, metadata: Metadata, error: Error, retry: Retry) -> Error:
        if error.reason != "UNAUTHENTICATED":
            return error
        with self._changed:
            if metadata == self.current:
                self._expires_at = -math.inf
        return _with_retry(error, retry)

    def _run(self, owner: weakref.WeakMethod[Login]) -> None:
        while self._wait_until_due() and (login := owner()):
            self._attempt(login)
            del login

    def _wait_until_due(self) -> bool:
        """False: the client is closed."""
        with self._changed:
            while not self._closed and (left := self._login_at - time.monotonic()) > 0:
                self._changed.wait(min(left, threading.TIMEOUT_MAX))
            return not self._closed

    def _attempt(self, login: Login) -> None:
        try:
            self.jwt = self._read_jwt()
            sent_at = time.monotonic()
            response = login(security_pb2.LoginRequest(provider_token=self.jwt, renew=self._token if sent_at < self._expires_at else ""))
        except Exception as failure:
            error = failure if isinstance(failure, Error) else Error("INTERNAL", f"a bug of the client: {failure!r}")
            return self._note_failure(_with_retry(error, error.retry))  # the copy has no traceback, which refers to the client
        with self._changed:
            self._token, self.current = response.token, bearer(response.token) + self._rack_header
            self._expires_at = sent_at + response.lifetime_ms / 1000
            self._end_attempt(None, sent_at + response.lifetime_ms / 2000)

    def _note_failure(self, error: Error) -> None:
        with self._changed:
            now = time.monotonic()
            renewing = now < self._expires_at and not self._closed
            is_first = self._failure is None or self._failure.retry is not Retry.NEVER
            self._end_attempt(error, now + RENEWAL_RETRY_S if renewing else math.inf)
        if renewing and is_first and error.retry is Retry.NEVER:
            log.warning("the token could not be renewed: %s", error.message)

    def _end_attempt(self, failure: Error | None, next_at: float) -> None:
        self._failure = failure
        self._not_before = time.monotonic() + max(LOGIN_INTERVAL_S_MIN, failure.retry_after if failure else 0.0)
        self._login_at = max(next_at, self._not_before)
        self._attempts += 1
        self._changed.notify_all()


def _with_retry(error: Error, retry: Retry) -> Error:
    return Error(error.reason, error.message, retry, error.metadata, error.retry_after)


def identity_of(
    api_key: str | None,
    token_file: str | os.PathLike[str] | None,
    token_callback: Callable[[], str] | None,
    *,
    encrypted: bool,
    has_certificate: bool,
) -> Identity:
    """From the options of connect(), or else from the environment."""
    variable = ""
    if api_key is None and token_file is None and token_callback is None:
        api_key = os.environ.get("FLOTILLA_API_KEY", "").strip()
        variable = "FLOTILLA_API_KEY" if api_key else "FLOTILLA_TOKEN_FILE"
        token_file = None if api_key else os.environ.get(variable)
    key, path = (api_key or "").strip(), os.fspath(token_file or "")
    given = [bool(key), bool(path), token_callback is not None]
    if not any(given):
        return Identity()
    if sum(given) > 1:
        raise ValueError("give only one of api_key, token_file and token_callback")
    if not encrypted:
        what = "an API key (api_key or FLOTILLA_API_KEY)" if key else "a token (token_file, token_callback or FLOTILLA_TOKEN_FILE)"
        raise ValueError(f"{what} is not sent without TLS; give ca=...")
    if key and not re.fullmatch(r"[!-~]+", key):
        raise ValueError("the API key has a space or a character that is not ASCII; copy it again")
    if re.match(r"\s*eyJ[\w-]+\.[\w-]+\.", path):  # errors name the path
        raise ValueError("token_file or FLOTILLA_TOKEN_FILE is a JWT; give the path of a file that contains it")
    if variable and has_certificate:
        option = "the key as api_key" if key else "the path as token_file"
        log.warning("%s takes precedence over the certificate; unset it, or pass %s if that is intended", variable, option)
    if token_callback is None:
        return Identity(key) if key else ProviderIdentity(functools.partial(_jwt_of_file, path))
    check_plain_function("token_callback", token_callback)
    return ProviderIdentity(functools.partial(_jwt_of_callback, token_callback))


def _jwt_of_file(path: str) -> str:
    try:
        with open(path, "rb") as file:
            return _jwt_in(file.read().decode(errors="replace"), f"the token file {path}")
    except OSError as failure:
        raise Error("UNAUTHENTICATED", f"the token file {path} cannot be read: {failure.strerror}") from None


def _jwt_of_callback(callback: Callable[[], object]) -> str:
    try:
        text = callback()
    except BaseException as failure:  # SystemExit would end the thread
        raise Error("UNAUTHENTICATED", f"the token callback failed: {type(failure).__name__}: {failure}") from None
    if not isinstance(text, str):
        raise Error("UNAUTHENTICATED", f"the token callback returned {type(text).__name__}; return the JWT as a str")
    return _jwt_in(text, "the result of the token callback")


def _jwt_in(text: str, source: str) -> str:
    jwt = text.removeprefix("\ufeff").strip()
    if "\0" in jwt:
        raise Error("UNAUTHENTICATED", f"{source} is in UTF-16; save it as UTF-8")
    if not jwt:
        raise Error("UNAUTHENTICATED", f"{source} is empty")
    if not re.fullmatch(r"[!-~]+", jwt):
        raise Error("UNAUTHENTICATED", f"{source} has a space, a line break or a character that is not ASCII; it must be only the JWT")
    return jwt
