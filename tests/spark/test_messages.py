"""The messages that Shoal declares by hand are those of PySpark's descriptors."""

from __future__ import annotations

import importlib
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

FOLDER = Path(__file__).parents[2] / "node" / "spark" / "spark-protocol" / "src" / "messages"

#: Our names for messages whose own would hide a type of Rust.
RENAMED = {"text": "string"}

#: Protobuf's types, by their numbers in a descriptor. An enum is read as a number, an inner message as bytes.
TYPES = {1: "double", 2: "float", 3: "int64", 5: "int32", 8: "bool", 9: "string", 11: "bytes", 12: "bytes", 14: "int32"}


def plain(name: str) -> str:
    return name.replace("_", "").lower()


def with_nested(descriptors: Any) -> Iterator[Any]:
    for descriptor in descriptors:
        yield descriptor
        yield from with_nested(descriptor.nested_types)


@pytest.mark.parametrize("path", sorted(FOLDER.glob("*.rs")), ids=lambda path: path.stem)
def test_fields_have_the_numbers_names_and_types_of_the_protocol(path: Path) -> None:
    modules = [importlib.import_module(f"pyspark.sql.connect.proto.{name}_pb2") for name in ["base", path.stem]]
    known = {plain(it.name): it for m in modules for it in with_nested(m.DESCRIPTOR.message_types_by_name.values())}
    messages = re.split(r"\n    (?=[A-Z]\w* \{)", path.read_text())[1:]
    assert messages
    for message in messages:
        name = plain(message.split()[0])
        fields = known[RENAMED.get(name, name)].fields_by_number
        for number, field_name, bracket, kind in re.findall(r"(\d+) (\w+): ([(\[{]?)(\w+)", message):
            field = fields[int(number)]
            ours = (plain(field_name), "bytes" if bracket == "{" else kind, bracket == "[")
            assert ours == (plain(field.name), TYPES[field.type], field.is_repeated), name
