"""Settings in context variables, such as the precision of decimals. Those of an import hold where it is needed."""

from __future__ import annotations

import contextvars
import sys
from typing import Any

Settings = dict["contextvars.ContextVar[Any]", Any]


def settings_now() -> Settings:
    return {variable: _copy(value) for variable, value in contextvars.copy_context().items()}


def changed_settings(before: Settings) -> Settings:
    """Those that differ from an earlier ``settings_now``."""
    return {variable: its for variable, its in settings_now().items() if not _is_same(before.get(variable), its)}


def apply_settings(settings: Settings) -> None:
    for variable, value in settings.items():
        variable.set(_copy(value))


def copy_of_context() -> contextvars.Context:
    """A context with the current settings, in which a call may change them."""
    context = contextvars.Context()
    context.run(apply_settings, dict(contextvars.copy_context()))
    return context


def _is_of_decimal(value: Any) -> bool:
    """That module changes its settings in place, and makes them at their first use."""
    decimal = sys.modules.get("decimal")
    return decimal is not None and isinstance(value, decimal.Context)


def _copy(value: Any) -> Any:
    return value.copy() if _is_of_decimal(value) else value


def _is_same(before: Any, now: Any) -> bool:
    if not _is_of_decimal(now):
        return before is now
    earlier, later = (before or type(now)()).copy(), now.copy()
    # Flags only tell what has been computed.
    earlier.clear_flags()
    later.clear_flags()
    return repr(earlier) == repr(later)
