"""The settings that a program gets from outside."""

from __future__ import annotations

import argparse
import json
import os
import shlex

from ._refusals import refuse

_KEYS = {
    "--master": "spark.master",
    "--name": "spark.app.name",
    "--py-files": "spark.submit.pyFiles",
    "--files": "spark.files",
    "--archives": "spark.archives",
}


def settings() -> dict[str, str]:
    """Returns those of `shoal spark submit`, or else of `PYSPARK_SUBMIT_ARGS`, which notebooks set."""
    if "SHOAL_SPARK_CONF" in os.environ:
        return dict(json.loads(os.environ["SHOAL_SPARK_CONF"]))
    parser = argparse.ArgumentParser("PYSPARK_SUBMIT_ARGS", add_help=False, allow_abbrev=False)
    parser.add_argument("--conf", "-c", action="append", default=[])
    parser.add_argument("--properties-file")
    for option, key in _KEYS.items():
        parser.add_argument(option, dest=key)
    given = vars(parser.parse_known_args(shlex.split(os.environ.get("PYSPARK_SUBMIT_ARGS", "")))[0])
    if given["properties_file"]:
        refuse("--properties-file in PYSPARK_SUBMIT_ARGS", "Use --conf, or `shoal spark submit`.")
    named = {key: given[key] for key in _KEYS.values() if given[key]}
    return {**dict(setting.partition("=")[::2] for setting in given["conf"]), **named}
