"""A call makes calls, runs queries and calls named actors, with its job's rights and whatever slots are free."""

from __future__ import annotations

import importlib
import sys
import uuid
from dataclasses import dataclass

import pytest

import shoal

from .conftest import PATIENCE_SECONDS
from .secure_mesh import start_mesh
from .test_named_actors import Cart, result


@dataclass
class Span:
    start: int
    end: int


def test_recursion_ends_on_one_slot_with_the_rights_of_its_key(tmp_path):
    with start_mesh(tmp_path, ["127.0.0.1"], "--allow-exec", "--local-access", "owner", "--slots", "1") as (peer,):
        key = peer.new_key("runner", "--bucket", "shop", "--exec")
        mesh = shoal.connect(peer.gateway, key=key, python=sys.executable)

        def total(span):
            if span.end - span.start == 1:
                return Span(0, span.start)
            middle = (span.start + span.end) // 2
            halves = [mesh.submit(total, Span(span.start, middle)), mesh.submit(total, Span(middle, span.end))]
            return Span(0, sum(its.result().end for its in shoal.as_completed(halves)))

        assert result(mesh.submit(total, Span(0, 8))) == Span(0, 28)

        def create(bucket):
            mesh.sql(f"CREATE TABLE {bucket}.t AS SELECT 7 AS n")
            return mesh.sql(f"SELECT n FROM {bucket}.t").rows(), mesh._key

        rows, key_there = result(mesh.submit(create, "shop"))
        assert rows == [(7,)] and key.rpartition("_")[2] not in key_there
        with pytest.raises(shoal.Error, match="runner"):
            result(mesh.submit(lambda: mesh.submit(create, "lab")))


def test_a_call_ends_with_its_children_and_has_their_errors_and_prints(workers, capsys):
    cart = workers.named_actor(Cart, f"shop/{uuid.uuid4().hex}")

    def child(n):
        print(f"child {n}")
        cart.add(n)

    def parent():
        for n in range(3):
            workers.submit(child, n)
        return workers.submit(abs, -7), cart

    seven, handle = result(workers.submit(parent))
    assert seven == 7 and sorted(result(handle.read())) == [0, 1, 2]
    assert sorted(capsys.readouterr().err.splitlines()) == ["child 0", "child 1", "child 2"]
    with pytest.raises(ZeroDivisionError):
        result(workers.submit(lambda: workers.submit(divmod, 1, 0).result()))


def test_children_have_the_own_modules_and_the_settings(workers, write):
    write(
        {
            "rates.py": "import os\nos.environ['CURRENCY'] = 'EUR'\nRATE = 2\ndef price(n):\n    return n * RATE, os.environ['CURRENCY']\n"
        }
    )
    rates = importlib.import_module("rates")

    rates.RATE = 3
    workers.sql("SET VARIABLE shop = 'tea'")

    def parent():
        return workers.submit(rates.price, 5).result(), workers.sql("SELECT getvariable('shop')").rows()

    assert result(workers.submit(parent)) == ((15, "EUR"), [("tea",)])


def test_another_mesh_and_a_transaction_are_refused(workers, mesh):
    with pytest.raises(shoal.Error, match="another mesh"):
        workers.submit(lambda: mesh.status())
    with workers.transaction(), pytest.raises(shoal.Error, match="transaction"):
        workers.submit(lambda: workers.status())


@pytest.mark.slow
def test_endless_recursion_is_refused(workers):
    def deeper():
        return workers.submit(deeper).result()

    with pytest.raises(shoal.Error, match="32 deep"):
        workers.submit(deeper).result(3 * PATIENCE_SECONDS)


def test_a_call_that_imports_the_package_spoils_no_later_call(tmp_path):
    with start_mesh(tmp_path, ["127.0.0.1"], "--allow-exec", "--local-access", "owner", "--slots", "1") as (peer,):
        mesh = shoal.connect(peer.gateway, key=peer.new_key("runner", "--exec"), python=sys.executable)
        assert result(mesh.submit(lambda: shoal.__name__)) == "shoal"
        assert result(mesh.submit(lambda span: span.end, Span(1, 2))) == 2


def test_a_module_keeps_its_mesh_for_calls_after_it_went_without(workers, write):
    write({"fanning.py": "mesh = None\ndef fan(n):\n    return mesh.submit(abs, n).result()\n"})
    fanning = importlib.import_module("fanning")
    fanning.mesh = workers
    workers.scatter(fanning)
    assert result(workers.submit(lambda: fanning.fan(-3))) == 3


def test_a_value_that_refers_to_the_mesh_passes_from_call_to_call(workers):
    cart = workers.named_actor(Cart, f"shop/{uuid.uuid4().hex}")

    class Node:
        def __init__(self):
            self.data = bytes(1 << 17)

        def size(self):
            return workers.submit(len, "abc").result()

    keep = workers.options(keep=True)
    for node in workers.submit(Node), keep.submit(Node), workers.scatter(Node()):
        assert result(workers.submit(lambda given: given.size(), node)) == 3
    for submit in workers.submit, keep.submit:
        pair = submit(lambda: (cart, bytes(1 << 17)))
        result(workers.submit(lambda given: given[0].add(1).result(), pair))
    assert result(cart.read()) == [1, 1]
    with pytest.raises(shoal.Error, match="not there inside of a call"):
        workers.actor(list, [workers.scatter(Node())])


def test_a_returned_future_stands_for_what_its_call_returned(workers):
    def parent():
        child = workers.submit(list, "ab")
        child.result().clear()
        return child

    assert result(workers.submit(parent)) == ["a", "b"]
    with pytest.raises(TypeError, match="refers to the mesh"):
        result(workers.submit(lambda: workers.sql("SELECT 1")))
    with pytest.raises(TypeError, match="return the value itself"):
        result(workers.submit(lambda: workers.scatter(1)))
