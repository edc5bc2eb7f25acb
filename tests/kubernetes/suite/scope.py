"""The objects that a running case has created."""

from collections.abc import Callable
from functools import partial

from lab.api import Json, Ref
from lab.cluster import Lab
from lab.wait import Failure, expect
from suite.fixtures import INFRA


class Scope:
    """Creates, finds and finally deletes the objects of one case."""

    def __init__(self, lab: Lab, timeout_s: float) -> None:
        self.lab = lab
        self.api = lab.api
        self.timeout_s = timeout_s
        self.created: list[Ref] = []

    def wait(self, check: Callable[..., object], *arguments: object) -> None:
        """Poll a check until it passes or the timeout expires."""
        self.lab.processes.wait(partial(check, *arguments), self.timeout_s)

    def apply(self, document: Json) -> None:
        """Apply an object, by default in the infrastructure namespace."""
        ref = Ref.of(self.api.apply(document | {"metadata": {"namespace": INFRA} | document["metadata"]}))
        if ref not in self.created:
            self.created.append(ref)

    def select(self, text: str) -> list[Ref]:
        """Resolve Kind, Kind/name or Kind/namespace/name to at least one object."""
        kind, *rest = text.split("/")
        if len(rest) == 2:
            return [Ref(kind, *rest)]
        if own := [ref for ref in self.created if ref.kind == kind and rest in ([], [ref.name])]:
            return own
        if not rest:
            raise Failure(f"the case has no {kind}")
        return [Ref(kind, INFRA, rest[0])]

    def one(self, text: str) -> Ref:
        """Resolve a reference to exactly one object."""
        first, *others = self.select(text)
        if others:
            raise Failure(f"{text} matches several objects")
        return first

    def close(self) -> None:
        """Delete the objects and wait for their finalizers. Namespaces stay, because deleting one takes seconds."""
        refs = [ref for ref in reversed(self.created) if ref.kind != "Namespace"]

        def delete() -> None:
            refs[:] = [ref for ref in refs if self.api.delete(ref)]
            expect(not refs, "the case's objects are deleted", refs)

        self.wait(delete)
