"""The two things for which ordinary programs reach into the JVM: log4j, and Hadoop's settings."""

from __future__ import annotations

import functools
import sys
import time
from typing import Any

LEVELS = ["ALL", "TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL", "OFF"]


class JavaObject:
    """Has the given members, and refuses all others."""

    def __init__(self, path: str, **members: Any) -> None:
        vars(self).update(members, _path=path)

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(
            f"Shoal runs no JVM, so there is no {vars(self).get('_path')}.{name}. "
            "Use PySpark's public methods, and for files Python's own or the package shoal."
        )


class Logger:
    """Writes to the standard error, in the format of Spark's log."""

    def __init__(self, name: str) -> None:
        self._name, self._level = name, None if name else "WARN"
        for level in LEVELS[1:-1]:
            setattr(self, level.lower(), functools.partial(self.log, level))

    def setLevel(self, level: str) -> None:
        if level.upper() not in LEVELS:
            raise ValueError(f"Supplied level {level} did not match one of: {','.join(LEVELS)}")
        self._level = level.upper()

    def getLevel(self) -> str:
        return self._level or logger("").getLevel()

    def log(self, level: str, message: object) -> None:
        if LEVELS.index(level) >= LEVELS.index(self.getLevel()):
            print(time.strftime("%y/%m/%d %H:%M:%S"), level, f"{self._name or 'root'}: {message}", file=sys.stderr)


@functools.cache
def logger(name: str) -> Logger:
    return Logger(name)


def jvm() -> JavaObject:
    manager = JavaObject("LogManager", getLogger=logger, getRootLogger=lambda: logger(""))
    levels = JavaObject("Level", **{level: level for level in LEVELS})
    log4j = JavaObject("org.apache.log4j", LogManager=manager, Logger=manager, Level=levels)
    return JavaObject("_jvm", org=JavaObject("org", apache=JavaObject("org.apache", log4j=log4j)))


def java_context(session: Any) -> JavaObject:
    settings = JavaObject(
        "hadoopConfiguration()",
        set=lambda key, value: session.conf.set(f"spark.hadoop.{key}", value),
        get=lambda key, default=None: session.conf.get(f"spark.hadoop.{key}", default),
    )
    return JavaObject("_jsc", hadoopConfiguration=lambda: settings)
