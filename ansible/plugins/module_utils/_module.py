# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""What all modules share: their connection, how they write, how they fail."""

from __future__ import annotations

import os
import re
import tempfile
import time
from typing import Any, Callable

from ansible.module_utils.basic import AnsibleModule, env_fallback

from ._client import Answer, Client, ClientError, trimmed
from ._values import Arguments, private_keys

CONNECTION: Arguments = {
    "api_url": {
        "type": "list",
        "elements": "str",
        "required": True,
        "fallback": (env_fallback, ["BALLAST_URL"]),
    },
    "token": {"type": "str", "required": True, "no_log": True, "fallback": (env_fallback, ["BALLAST_TOKEN"])},
    "ca_cert": {"type": "path", "fallback": (env_fallback, ["BALLAST_CA_CERT"])},
    "validate_certs": {"type": "bool", "default": True},
    "timeout": {"type": "int", "default": 30},
}
CHANGE: Arguments = {
    "note": {"type": "str"},
    "wait": {"type": "bool", "default": True},
    "wait_timeout": {"type": "int", "default": 10},
}
PROVISIONAL: Arguments = {
    "confirm_within": {"type": "str"},
    "auto_confirm": {"type": "bool", "default": False},
}

UNITS_MS = {"s": 1_000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
DURATION = re.compile(r"([0-9]{1,9})([smhd])")
# Longest time that a write may wait for all nodes, in seconds.
WRITE_WAIT_MAX_S = 60
# Pause between two looks at something that is waited for, in seconds.
PAUSE_S = 0.5


def run(
    act: Callable[[AnsibleModule, Client], dict[str, Any]],
    arguments: Arguments,
    find_secrets: Callable[[dict[str, Any]], set[str]] = lambda _parameters: set(),
    **more: Any,
) -> None:
    """Runs a module: `act` returns its result. Every error of the API ends it with a sentence. `find_secrets` returns
    the secrets in the parameters that `arguments` does not mark."""

    class Module(AnsibleModule):
        """Hides secrets in every result, including the one for invalid arguments, which `__init__` returns."""

        def hide_secrets(self) -> None:
            parameters = getattr(self, "params", {})
            # People keep keys in one file with certificates, which are no secret.
            found = self.no_log_values | find_secrets(parameters) | set(private_keys(parameters))
            # Ansible hides exact matches only, and messages may quote a secret without its line break.
            self.no_log_values.update(filter(None, found | {trimmed(it) for it in found}))

        def fail_json(self, *args: Any, **kwargs: Any) -> Any:
            self.hide_secrets()
            super().fail_json(*args, **kwargs)

    module = Module({**CONNECTION, **arguments}, supports_check_mode=True, **more)
    module.hide_secrets()
    try:
        module.exit_json(**act(module, client(module)))
    except ClientError as error:
        module.fail_json(msg=str(error), **error.facts)


def client(module: AnsibleModule) -> Client:
    """A client with the connection options."""
    authority = module.params["ca_cert"]
    if authority and "-----BEGIN" in authority:
        handle, path = tempfile.mkstemp(dir=module.tmpdir, suffix=".pem")
        with os.fdopen(handle, "w") as file:
            file.write(authority)
        module.add_cleanup_file(path)
        authority = path
    parameters = module.params
    return Client(
        parameters["api_url"], parameters["token"], authority, parameters["validate_certs"], parameters["timeout"]
    )


def foreseen(module: AnsibleModule, error: ClientError) -> dict[str, Any]:
    """What to return in check mode where the API refuses because of another resource: a task before this one would
    have made it, or deleted it. Every other error is raised."""
    faults = error.facts.get("errors") or []
    is_made_before = error.code in ("not_found", "referenced")
    missing = [
        it["code"] == "unknown_reference" or it.get("message_key", {}).get("id") == "mesh.missing" for it in faults
    ]
    is_made_before = is_made_before or (bool(missing) and all(missing))
    if not module.check_mode or not is_made_before:
        raise error
    module.warn(f"check mode: this task will succeed only if an earlier task resolves this error: {error}")
    return {"changed": True}


def write(
    module: AnsibleModule, api: Client, method: str, path: tuple[str, ...], body: Any = None, **more: Any
) -> Answer:
    """Writes as the options for changes ask for it. In check mode the API only says what would come of it."""
    query = {**write_query(module), **more.pop("query", {})}
    return api.send(method, path, query=query, body=body, wait_s=WRITE_WAIT_MAX_S, **more)


def write_query(module: AnsibleModule) -> dict[str, Any]:
    """The query parameters of a write."""
    parameters = module.params
    query: dict[str, Any] = {"note": parameters.get("note")}
    if module.check_mode:
        query["dry_run"] = True
    elif parameters.get("wait"):
        query.update(wait="applied", wait_timeout_ms=min(parameters["wait_timeout"], WRITE_WAIT_MAX_S) * 1_000)
    if parameters.get("confirm_within"):
        query["confirm_within_ms"] = duration_ms(parameters["confirm_within"])
    if parameters.get("auto_confirm"):
        query["auto_confirm"] = True
    return query


def duration_ms(text: str) -> int:
    """A time with its unit, such as `90s` or `5m`, in ms."""
    parts = DURATION.fullmatch(text.strip())
    if not parts:
        raise ClientError(f"confirm_within must be a duration such as 90s, 5m or 1h (got {text!r})")
    return int(parts[1]) * UNITS_MS[parts[2]]


def unconfirmed(answer: Answer) -> dict[str, int]:
    """The index of a change that waits to be confirmed, as part of a result."""
    index = answer.header("X-Ballast-Unconfirmed")
    return {"unconfirmed": int(index)} if index else {}


def check_carried_out(module: AnsibleModule, answer: Answer, api: Client, changed: bool) -> None:
    """Fails where a node that answers does not work with what was written, and says why. One that does not answer
    catches up when it is back."""
    late = []
    for entry in filter(None, answer.header("X-Ballast-Not-Applied").split(", ")):
        node, _, reason = entry.partition("=")
        if reason == "unreachable":
            module.warn(f"node {node} is not responding; it will catch up when it reconnects")
        else:
            late.append(node)
    if not late:
        return
    told = [problem for problem in api.get("status")["problems"] if any(node in problem for node in late)]
    why = "; ".join(told) or "timed out"
    message = f"the change was saved, but not applied on {', '.join(late)}: {why}"
    raise ClientError(message, code="unfinished", changed=changed)


def poll(what: str, timeout_s: int, look: Callable[[], str], code: str = "unfinished") -> None:
    """Looks again and again until there is nothing left to wait for; `look` says what there is."""
    deadline = time.monotonic() + timeout_s
    while True:
        left = look()
        if not left:
            return
        if time.monotonic() + PAUSE_S > deadline:
            raise ClientError(f"timed out after {timeout_s} s waiting for {what}: {left}", code=code)
        time.sleep(PAUSE_S)
