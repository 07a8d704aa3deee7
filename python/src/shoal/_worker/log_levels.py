"""The levels of the program's loggers, which hold in its calls too."""

from __future__ import annotations

import logging
from typing import Any

from .imports import imported_versions
from .wire import hook

#: The name and level of each logger that has a level.
LogLevels = tuple[tuple[str, int], ...]

_applied: LogLevels = ()
#: The number of imports by then. A later one may have set levels that the program has changed since.
_imports = 0


def log_levels() -> LogLevels:
    """Reads the levels. A logger without a handler shows nothing below ``WARNING``."""
    loggers = [logging.root, *logging.root.manager.loggerDict.values()]
    return tuple(
        (logger.name, logger.level if logger.hasHandlers() else max(logger.level, logging.WARNING))
        for logger in loggers
        if isinstance(logger, logging.Logger) and (logger.level or logger is logging.root)
    )


class WithLogLevels:
    """Is unpickled as its value, and sets the levels."""

    def __init__(self, value: Any, levels: LogLevels) -> None:
        self._reduced = set_log_levels, (value, levels)

    def __reduce__(self) -> tuple[Any, ...]:
        return self._reduced


@hook
def set_log_levels(value: Any, levels: LogLevels) -> Any:
    """Sets the levels, and returns the value. Records without a handler are printed."""
    global _applied, _imports
    if (levels, len(imported_versions)) != (_applied, _imports):
        for name, level in {**dict.fromkeys(dict(_applied), logging.NOTSET), **dict(levels)}.items():
            logging.getLogger(name).setLevel(level)
        if logging.lastResort is not None:
            logging.lastResort.setLevel(logging.NOTSET)
        _applied, _imports = levels, len(imported_versions)
    return value
