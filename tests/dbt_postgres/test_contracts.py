"""The keys of a contract are enforced, and its models can be built again."""

from __future__ import annotations

from typing import Any

import pytest
from dbt.tests.util import run_dbt, run_dbt_and_capture

SCHEMA = """
models:
  - name: clients
    config: {materialized: table, contract: {enforced: true}, indexes: [{columns: [mail], unique: true}]}
    columns:
      - {name: id, data_type: int, constraints: [{type: primary_key}]}
      - {name: mail, data_type: text, constraints: [{type: not_null}]}
  - name: carts
    config: {materialized: table, contract: {enforced: true}, indexes: [{columns: [client]}]}
    constraints:
      - {type: foreign_key, columns: [client], to: "ref('clients')", to_columns: [id]}
    columns:
      - {name: id, data_type: int, constraints: [{type: unique}]}
      - {name: client, data_type: int}
"""


class Contracts:
    @pytest.fixture(scope="class")
    def models(self) -> dict[str, str]:
        return {
            "schema.yml": SCHEMA,
            "clients.sql": "select 1 as id, 'a' as mail union all select {{ var('id', 2) }}, 'b'",
            "carts.sql": "select id, {{ var('client', 1) }} as client from {{ ref('clients') }}",
        }


class TestContracts(Contracts):
    def test_keys_hold_in_every_build(self, project: Any) -> None:
        for _ in range(2):
            assert len(run_dbt(["run"])) == 2
        for variables, words in [("{id: 1}", "duplicate key"), ("{client: 9}", "violates the foreign key")]:
            assert words in run_dbt_and_capture(["run", "--vars", variables], expect_pass=False)[1]
