"""Runs tests of the suite ceph/s3-tests against the mesh of `shoal dev --s3`. `.ci/s3-tests` calls it.

Those in `s3-tests-passing.txt` must pass. With `--try PATTERN` others are run, and added to that list if they pass.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from urllib.parse import urlsplit
from xml.etree import ElementTree

PASSING = Path(__file__).with_name("s3-tests-passing.txt")

#: The modules with tests of S3 itself. The others need further services.
MODULES = ["test_headers", "test_s3"]

#: The suite's users. All of them get the one key.
USERS = ["s3 main", "s3 alt", "s3 tenant", "iam", "iam root", "iam alt root"]


def configuration() -> str:
    endpoint = urlsplit(os.environ["AWS_ENDPOINT_URL"])
    settings = {
        "host": endpoint.hostname,
        "port": endpoint.port,
        "is_secure": False,
        "access_key": os.environ["AWS_ACCESS_KEY_ID"],
        "secret_key": os.environ["AWS_SECRET_ACCESS_KEY"],
        **dict.fromkeys(["display_name", "user_id", "email", "tenant"], "shoal"),
    }
    lines = ["[DEFAULT]", *(f"{name} = {value}" for name, value in settings.items())]
    return "\n".join([*lines, *(f"[{user}]" for user in USERS)])


def run(suite: Path, selection: list[str]) -> dict[str, bool]:
    """Whether each selected test has passed."""
    with tempfile.TemporaryDirectory() as scratch:
        settings, report = Path(scratch, "s3tests.conf"), Path(scratch, "report.xml")
        settings.write_text(configuration())
        # Clients find neither the caller's account nor a proxy.
        variables = {name: os.environ[name] for name in ["PATH", "AWS_ENDPOINT_URL", "AWS_DEFAULT_REGION"]}
        variables |= {"HOME": scratch, "S3TEST_CONF": str(settings), "AWS_EC2_METADATA_DISABLED": "true"}
        options = ["--quiet", "--tb=short", "--disable-warnings", "-p", "no:cacheprovider", f"--junit-xml={report}"]
        command = [sys.executable, "-m", "pytest", *options, *selection]
        subprocess.run(command, cwd=suite / "s3tests/functional", env=variables, check=False)
        outcomes = {}
        for case in ElementTree.parse(report).iter("testcase"):
            module = case.attrib["classname"].rpartition(".")[2]
            outcomes[f"{module}.py::{case.attrib['name']}"] = len(case) == 0
        return outcomes


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("suite", type=Path)
    parser.add_argument("--try", dest="pattern", help="as for pytest -k")
    arguments = parser.parse_args()
    listed = PASSING.read_text().split()
    if arguments.pattern:
        outcomes = run(arguments.suite, [*(f"{module}.py" for module in MODULES), "-k", arguments.pattern])
        new = {name for name, passed in outcomes.items() if passed} - set(listed)
        PASSING.write_text("".join(f"{name}\n" for name in sorted([*listed, *new])))
        print(f"{len(new)} more tests pass")
        failed = [name for name in listed if not outcomes.get(name, True)]
    else:
        outcomes = run(arguments.suite, listed)
        failed = [name for name in listed if not outcomes.get(name)]
        print(f"{len(listed) - len(failed)} of {len(listed)} listed tests pass")
    for name in failed:
        print(f"no longer passes: {name}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
