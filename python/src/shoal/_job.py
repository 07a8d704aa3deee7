"""A job of the mesh, by its id."""

from __future__ import annotations

import time
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from ._error import Error, error_of
from ._listing import Job, job_of
from ._sql.answer import Answer
from ._transport.records import Batches, Records
from ._transport.submission import PASSING, RECOVERY_SECONDS_MAX, Duration, Submission, seconds_of
from ._verification import warn_of_findings

if TYPE_CHECKING:
    from ._session import Session

#: The pauses between looks at a job that is waited for, in seconds.
POLL_SECONDS_MIN = 0.02
POLL_SECONDS_MAX = 1.0


class JobHandle:
    """A job that runs or ran, whichever peer took it. Each call asks the mesh; only :meth:`cancel` ends the job."""

    def __init__(self, session: Session, id: str, *, verifies: bool = False) -> None:
        self._owes_findings = verifies
        self._session = session
        #: Another program finds the job by it, with ``mesh.job(id)``.
        self.id = id
        self._path = f"jobs/{quote(id, safe='')}"

    def __repr__(self) -> str:
        return f"job {self.id}"

    @property
    def state(self) -> str:
        """``planning``, ``running``, ``done``, ``cancelled`` or ``failed``."""
        return self.status().state

    def status(self) -> Job:
        """The job as it is now."""
        return job_of(self._ask("GET"))

    def wait(self, timeout: Duration | None = None) -> Job:
        """Waits until the job is done. Raises its error, or ``TimeoutError`` after ``timeout`` seconds."""
        seconds = seconds_of(timeout)
        began = seen = time.monotonic()
        while True:
            try:
                job = self.status()
                seen = time.monotonic()
            except Error as error:
                if error.kind not in PASSING or seen == began or time.monotonic() - seen > RECOVERY_SECONDS_MAX:
                    raise
            if self._owes_findings and job.state in ("done", "failed"):
                self._owes_findings = False
                warn_of_findings(self.id, self.report, is_done=job.state == "done")
            if job.state == "done":
                return job
            if job.state == "failed":
                raise error_of(job.details.get("error") or {})
            if job.state == "cancelled":
                raise Error(f"job {self.id} was cancelled", "", "cancelled")
            waited = time.monotonic() - began
            if seconds is not None and waited >= seconds:
                raise TimeoutError(f"job {self.id} is still {job.state}, and goes on")
            pause = min(max(waited / 10, POLL_SECONDS_MIN), POLL_SECONDS_MAX)
            time.sleep(pause if seconds is None else min(pause, seconds - waited))
            self._session._refresh_peers()

    def result(self, timeout: Duration | None = None) -> Answer:
        """Waits as :meth:`wait` does, and gives the stored answer. That of a job which stores files lists them."""
        if timeout is not None or self._owes_findings:
            self.wait(timeout)

        def fetch() -> Batches:
            submission = Submission(self._session, self._session._gateway(), f"{self._path}/result")
            return Batches(Records(submission, ExitStack()))

        return Answer(fetch, session=self._session)

    def cancel(self) -> None:
        """Ends the job everywhere. Nothing happens if it has ended."""
        self._ask("DELETE")

    def remove(self) -> None:
        """Removes the job and its stored answer, once it has ended. A write that is repeated is still made once."""
        self._ask("DELETE", "/record")

    def why(self) -> list[str]:
        """What the job waits for, the gravest first. ``status().details["waits"]`` has the same for programs."""
        return [wait["message"] for wait in self._ask("GET").get("waits", [])]

    def logs(self) -> list[dict[str, str]]:
        """What the job's programs wrote to their standard error: ``peer``, ``program`` and ``stderr`` of each."""
        logs: list[dict[str, str]] = self._ask("GET", "/logs")
        return logs

    def report(self) -> dict[str, Any]:
        """What a job that has ended tells besides its answer, such as ``counters`` by group, and ``warnings``."""
        report: dict[str, Any] = self._ask("GET", "/report")
        return report

    def _ask(self, method: str, rest: str = "") -> Any:
        return self._session._with_failover(lambda peer: peer.json(method, self._path + rest))


def send_detached(submission: Submission) -> JobHandle:
    """Sends a detached job."""
    submission.connect().close()
    return JobHandle(submission._session, submission.job, verifies=submission._terms.verify)
