"""Random generators that go along. A copy would draw the same numbers in each call.

So a generator that nobody has seeded is made anew for each call. One that was seeded goes as it is.

A long NumPy seed may be the system's or the user's. The first call therefore gets such a generator as it is, and each
later call one that is derived from its seed. That is right in both cases.
"""

from __future__ import annotations

import random
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from .._worker.scope import module_variable

#: numpy seeds a generator with 128 random bits. A seed with fewer than so many is the user's.
RANDOM_SEED_BITS_MIN = 96

#: The number of generators with long seeds whose calls are counted.
GENERATORS_MAX = 10_000

_WORD = 0xFFFFFFFF

#: The number of calls that have got each such bit generator, the most recent last.
_calls_by_generator: dict[Any, int] = {}
#: While one call is packed: its number for each of those in it.
_numbers_of_call: ContextVar[dict[Any, int] | None] = ContextVar("numbers_of_call", default=None)


@contextmanager
def packing_one_call() -> Iterator[None]:
    """Values that are packed in this block reach only one call."""
    before = _numbers_of_call.set({})
    try:
        yield
    finally:
        _numbers_of_call.reset(before)


def reduce_generator(value: Any) -> Any:
    """How a generator is pickled; ``NotImplemented`` where it is copied, and for other values."""
    kind = type(value)
    if kind is random.Random or kind is random.SystemRandom:
        if value is getattr(random.seed, "__self__", None):
            return module_variable, ("random", "_inst")
        return (kind, ()) if kind is random.SystemRandom or _is_unseeded_twister(value) else NotImplemented
    numpy = sys.modules.get("numpy.random")
    if numpy is None or not str(kind.__module__).startswith("numpy.random"):
        return NotImplemented
    if value is numpy.mtrand._rand:
        return module_variable, ("numpy.random.mtrand", "_rand")
    if kind in (numpy.Generator, numpy.RandomState) and _is_unseeded(value._bit_generator):
        return NotImplemented if _number_of_call(value._bit_generator) == 0 else (kind, (value._bit_generator,))
    if not isinstance(value, numpy.BitGenerator) or not _is_unseeded(value) or (number := _number_of_call(value)) == 0:
        return NotImplemented
    # No generator from `spawn` has this key.
    return kind, () if number is None else (numpy.SeedSequence(value._seed_seq.entropy, spawn_key=(_WORD, number)),)


def _number_of_call(bits: Any) -> int | None:
    """The number of earlier calls with this generator. ``None`` if many calls may load the pickle."""
    numbers = _numbers_of_call.get()
    if numbers is not None and bits not in numbers:
        numbers[bits] = _calls_by_generator.pop(bits, 0)
        _calls_by_generator[bits] = numbers[bits] + 1
        if len(_calls_by_generator) > GENERATORS_MAX:
            _calls_by_generator.pop(next(iter(_calls_by_generator)), None)
    return None if numbers is None else numbers[bits]


def _is_unseeded(bits: Any) -> bool:
    """Whether a bit generator of numpy has its seed from the system."""
    seeds = bits._seed_seq
    if not isinstance(getattr(seeds, "entropy", None), int) or seeds.spawn_key:
        return False
    # A long seed is the user's if the program holds it too, in a variable or as a constant.
    unheld = type(seeds)()
    is_held = sys.getrefcount(seeds.entropy) > sys.getrefcount(unheld.entropy)
    if is_held or seeds.entropy.bit_length() < RANDOM_SEED_BITS_MIN:
        return False
    # `jumped` and an assigned state leave a seed that says nothing: the stream is then another one than the seed's.
    now, seeded = bits.state["state"], type(bits)(seeds).state["state"]
    stream = "key" if "counter" in now else "inc"
    return str(now.get(stream)) == str(seeded.get(stream))


def _is_unseeded_twister(generator: random.Random) -> bool:
    """Whether a ``random.Random`` has its seed from the system, and has not been drawn from.

    Undoes the last two passes of ``init_by_array`` (Matsumoto and Nishimura, 2002). That leaves
    the words of the seed, over and over: the system's seed is so long that none comes again.
    """
    *state, position = generator.getstate()[1]
    if position != len(state) or state[0] != 0x80000000:
        return False
    start = [19650218]
    for at in range(1, len(state)):
        start.append((1812433253 * _fold(start[-1]) + at) & _WORD)
    mixed = {at: ((state[at] + at) ^ _fold(state[at - 1]) * 1566083941) & _WORD for at in range(3, len(state))}
    words = {(mixed[at] - (start[at] ^ _fold(mixed[at - 1]) * 1664525)) & _WORD for at in range(4, len(state))}
    return len(words) > len(state) * 0.9


def _fold(word: int) -> int:
    return word ^ word >> 30
