"""A module beside a program, which the peers do not have."""

from dataclasses import dataclass


@dataclass
class Square:
    side: int


def area(side: int) -> int:
    return side * side
