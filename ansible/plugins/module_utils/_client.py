# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""A client of the API. Any node takes any request: the first that answers gets it."""

from __future__ import annotations

import json
import re
import socket
import ssl
import time
import uuid
from typing import Any, Iterator
from urllib.error import HTTPError, URLError
from urllib.parse import quote, urlencode, urlsplit

from ansible.module_utils.urls import open_url

API = "/api/v1"
# Longest wait for a node to accept a connection, in seconds, where others can be asked instead.
CONNECT_TIMEOUT_S = 2
# Pause before all nodes are asked again, in seconds.
PAUSE_S = 0.5
# The largest answer that is read, in bytes: status and configuration of the largest clusters are far below.
ANSWER_MAX_BYTES = 256 << 20
# Another node, or the same one a moment later, may do what these refuse: too much to do, no leader, no answer.
TEMPORARY = (429, 502, 503, 504)
NOT_TRUSTED = (
    "{url}: the server's certificate is not trusted: {why}. Set ca_cert to the cluster's CA certificate "
    "(ca_certificate_pem in `ballastctl cluster status -o json`)"
)


class ClientError(Exception):
    """A request that did not succeed, in a sentence, with what programs want to know of it."""

    def __init__(self, message: str, **facts: Any) -> None:
        super().__init__(message)
        self.facts = facts

    @property
    def code(self) -> str:
        """The kind of problem, as docs/errors.md lists them; empty for an invalid option."""
        return str(self.facts.get("code", ""))


class Unavailable(ClientError):
    """No node answered, or none could carry the request out now."""


class Answer:
    """What a node answered."""

    def __init__(self, status: int, headers: Any, body: bytes) -> None:
        self.status = status
        self.headers = headers
        self.body = body

    def json(self) -> Any:
        """The body, or None where there is none."""
        return json.loads(self.body) if self.body else None

    def header(self, name: str) -> str:
        """A field of the header, or an empty text."""
        return str(self.headers.get(name) or "")


class Client:
    """A client that is signed in by an API token."""

    def __init__(self, urls: list[str], token: str, ca_path: str | None, validate_certs: bool, timeout_s: int) -> None:
        self.urls = [base(url) for url in urls]
        if not self.urls:
            raise ClientError("api_url is empty; set it to the URL of a node, such as https://lb1:7443")
        if timeout_s < 1:
            raise ClientError(f"timeout must be at least 1 second (got {timeout_s})")
        if ca_path:
            check_authority(ca_path)
        self.token = usable_token(token)
        self.ca_path = ca_path
        self.validate_certs = validate_certs
        self.timeout_s = timeout_s

    def get(self, *path: str, query: dict[str, Any] | None = None) -> Any:
        """Reads a document."""
        return self.send("GET", path, query=query).json()

    def send(
        self,
        method: str,
        path: tuple[str, ...],
        query: dict[str, Any] | None = None,
        body: Any = None,
        headers: dict[str, str] | None = None,
        wait_s: int = 0,
    ) -> Answer:
        """Sends a request until a node carries it out, for `timeout_s`. A write is done once, however often it is
        sent. `wait_s` is how long the node is asked to wait before it answers."""
        target = API + "".join("/" + quote(part, safe="") for part in path)
        parameters = {key: flat(value) for key, value in (query or {}).items() if value is not None}
        if parameters:
            target += "?" + urlencode(parameters, doseq=True)
        headers = {"Authorization": f"Bearer {self.token}", "Accept": "application/json", **(headers or {})}
        if method != "GET":
            headers["Idempotency-Key"] = str(uuid.uuid4())
        data = None if body is None else json.dumps(body)
        if data is not None:
            headers.setdefault("Content-Type", "application/json")
        deadline = time.monotonic() + self.timeout_s
        while True:
            failures = []
            for url in self._reachable_first():
                try:
                    answer = self._send_to(url, method, target, data, headers, wait_s)
                except Unavailable as error:
                    failures.append(error)
                    continue
                # The next request goes there at once.
                self.urls.sort(key=lambda other, used=url: other != used)  # type: ignore[misc]
                return answer
            if time.monotonic() + PAUSE_S > deadline:
                raise summary(failures)
            time.sleep(PAUSE_S)

    def _reachable_first(self) -> Iterator[str]:
        """The nodes, those that accept no connection last: one without power would cost the whole timeout."""
        silent = []
        for url in list(self.urls):
            if len(self.urls) == 1 or accepts(url):
                yield url
            else:
                silent.append(url)
        yield from silent

    def _send_to(
        self, url: str, method: str, target: str, data: str | None, headers: dict[str, str], wait_s: int
    ) -> Answer:
        try:
            response = open_url(
                url + target,
                data=data,
                headers=headers,
                method=method,
                timeout=self.timeout_s + wait_s,
                validate_certs=self.validate_certs,
                ca_path=self.ca_path,
                http_agent="ballast-ansible",
                # The token is for this address alone.
                follow_redirects="none",
                use_netrc=False,
            )
            return Answer(response.status, response.headers, read(response))
        except HTTPError as error:
            raise refusal(url, error) from error
        except (URLError, OSError, ValueError) as error:
            raise no_answer(url, error) from error


def trimmed(secret: str) -> str:
    """A secret without the whitespace and byte order mark that pipes and editors add."""
    return secret.strip().strip("\ufeff").strip()


def usable_token(token: str) -> str:
    """The token as it is sent. Python's own error for an invalid header value would print it."""
    token = trimmed(token)
    if not token:
        raise ClientError("token is empty; set it or BALLAST_TOKEN to an API token")
    if not re.fullmatch(r"[!-~]+", token):
        raise ClientError("token (or BALLAST_TOKEN) must contain only printable ASCII, without spaces or line breaks")
    return token


def base(url: str) -> str:
    """The address of a node without what people copy along with it."""
    if "@" in url or "blst_" in url:
        raise ClientError("api_url must not contain credentials; use the token option")
    url = url.strip().rstrip("/")
    url = url[: -len(API)] if url.endswith(API) else url
    if urlsplit(url).scheme != "https" or not urlsplit(url).hostname:
        raise ClientError(f"api_url must be the HTTPS URL of a node, such as https://lb1:7443 (got {url!r})")
    return url


def check_authority(path: str) -> None:
    """Says what is wrong with a file of certificates before a node is blamed for it."""
    try:
        ssl.create_default_context(cafile=path)
    except (OSError, ValueError) as error:
        raise ClientError(f"cannot load ca_cert from {path}: {error}") from error


def accepts(url: str) -> bool:
    """Whether a node completes a TLS handshake: the kernel also accepts connections for a frozen process."""
    parts = urlsplit(url)
    # Nothing is sent on this connection, and the request verifies the certificate on its own.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    try:
        with socket.create_connection((str(parts.hostname), parts.port or 443), CONNECT_TIMEOUT_S) as connection:
            context.wrap_socket(connection, server_hostname=parts.hostname).close()
    except (OSError, ValueError):
        return False
    return True


def flat(value: Any) -> Any:
    """A query parameter as the API reads it."""
    return str(value).lower() if isinstance(value, bool) else value


def read(response: Any) -> bytes:
    """The body of an answer."""
    body: bytes = response.read(ANSWER_MAX_BYTES + 1)
    if len(body) > ANSWER_MAX_BYTES:
        raise ClientError(f"the response exceeds the limit of {ANSWER_MAX_BYTES} bytes")
    return body


def refusal(url: str, error: HTTPError) -> ClientError:
    """What a node said when it refused (RFC 9457)."""
    try:
        problem = json.loads(read(error))
    except (OSError, ValueError):
        problem = None
    if not isinstance(problem, dict):
        # No node answers so: a proxy between, or another program.
        problem = {"title": "the response is not from the Ballast API", "detail": str(error)}
        problem["code"] = "invalid_response"
    fields = ("code", "message_key", "errors", "referrers", "request_id")
    facts = {key: problem[key] for key in fields if problem.get(key)}
    message = f"{problem.get('title')}: {problem.get('detail')}"
    if str(problem.get("detail")).lower().startswith(str(problem.get("title")).lower()):
        message = str(problem.get("detail"))
    if error.code == 401:
        message = f"the token was rejected: {problem.get('detail')}"
    kind = Unavailable if error.code in TEMPORARY else ClientError
    return kind(f"{url}: {message}" if kind is Unavailable else message, status=error.code, url=url, **facts)


def no_answer(url: str, error: Exception) -> ClientError:
    """Why a node gave no answer."""
    reason = getattr(error, "reason", error)
    if isinstance(reason, ssl.SSLCertVerificationError):
        return ClientError(NOT_TRUSTED.format(url=url, why=reason.verify_message), url=url, code="no_response")
    if isinstance(reason, socket.timeout):
        reason = "timed out"
    return Unavailable(f"{url}: {getattr(reason, 'strerror', None) or reason}", url=url)


def summary(failures: list[Unavailable]) -> Unavailable:
    """One error for what all nodes said. What a node answered tells more than that another one did not."""
    facts = next((it.facts for it in failures if "status" in it.facts), {})
    several = "no node can serve the request right now: " if facts else "cannot reach any node: "
    return Unavailable(several + "; ".join(str(it) for it in failures), **{"code": "no_response", **facts})
