"""Classes and sentinels behave in a call as they do in the program."""

from __future__ import annotations

import dataclasses
import datetime
import enum
from typing import Any, NamedTuple

import pytest

import shoal

from .conftest import in_turn

NOT_FOUND = object()


class Planet(enum.Enum):
    EARTH = (5.9, 6.3)
    TERRA = EARTH

    def __init__(self, mass: float, radius: float) -> None:
        self.mass, self.radius = mass, radius


class Labelled(str, enum.Enum):
    label: str

    def __new__(cls, text: str, code: int, label: str) -> Any:
        member = str.__new__(cls, text)
        member._value_, member.label = code, label
        return member


class Status(Labelled):
    OPEN = ("open", 1, "Still open")


class Access(enum.IntFlag):
    NONE = 0
    READ = 1
    WRITE = 2
    BOTH = 3


class Holiday(datetime.date, enum.Enum):
    NEW_YEAR = (2026, 1, 1)


class Marker(enum.Enum):
    UNSET = object()


@pytest.mark.parametrize("kind", [Planet, Status, Access, Holiday, Marker])
def test_an_enum_keeps_its_members_and_aliases(workers: shoal.Mesh, kind: Any) -> None:
    def describe(given: list[Any]) -> Any:
        return given, [its.name for its in kind], [(name, getattr(kind, name)) for name in kind.__members__]

    members = list(kind.__members__.values())
    assert in_turn(workers, describe, members, times=4) == [describe(members)] * 4


def test_members_of_an_enum_keep_their_attributes(workers: shoal.Mesh) -> None:
    def describe() -> Any:
        Planet.EARTH.mass += 1
        status = Status.OPEN
        return Planet.EARTH.mass, status.label, status.upper(), status.value, Access.BOTH & ~Access.READ

    assert set(in_turn(workers, describe)) == {(6.9, "Still open", "OPEN", 1, Access.WRITE)}


def test_a_class_keeps_its_slots(workers: shoal.Mesh) -> None:
    class Point:
        __slots__ = ("__hidden", "x")

        def __init__(self, x: int) -> None:
            self.x = self.__hidden = x

    assert workers.submit(lambda point: Point(point.x + 1), Point(1)).result().x == 2
    with pytest.raises(AttributeError, match="'y'"):
        workers.submit(setattr, Point(1), "y", 2).result()


def test_a_named_tuple_goes_along(workers: shoal.Mesh) -> None:
    class Span(NamedTuple):
        start: int
        end: int = 9

    span = workers.submit(Span, 1).result()
    assert (type(span), span.end) == (Span, 9)


def test_a_base_or_metaclass_may_insist_on_keywords_and_attributes(workers: shoal.Mesh) -> None:
    class Checked(type):
        def __new__(cls, name: str, bases: Any, namespace: Any, **keywords: Any) -> Any:
            assert "table" in namespace
            return super().__new__(cls, name, bases, namespace, **keywords)

    class Model(metaclass=Checked):
        table = key = ""

        def __init_subclass__(cls, *, key: str) -> None:
            cls.key = key

    class User(Model, key="id"):
        table = "users"

    def describe() -> Any:
        class Order(Model, key="number"):
            table = "orders"

        return User.table, User.key, Order.key

    assert workers.submit(describe).result() == ("users", "id", "number")


def test_a_field_without_a_default_has_none_in_a_call(workers: shoal.Mesh) -> None:
    @dataclasses.dataclass
    class Trip:
        km: int
        stops: int = 0

    def required() -> list[str]:
        return [field.name for field in dataclasses.fields(Trip) if field.default is dataclasses.MISSING]

    assert workers.submit(required).result() == ["km"]


def test_a_sentinel_comes_back_as_itself(workers: shoal.Mesh) -> None:
    other = object()
    found = workers.submit(lambda given: [given, NOT_FOUND], workers.scatter(other))
    assert found.result() == [other, NOT_FOUND]
    assert workers.submit(lambda given: given[1] is NOT_FOUND, found).result()


def test_an_empty_object_comes_back_with_what_the_call_gave_it(workers: shoal.Mesh) -> None:
    class Model:
        def fit(self) -> Model:
            self.weight = 2
            return self

    model = Model()
    assert (workers.submit(model.fit).result().weight, vars(model)) == (2, {})
