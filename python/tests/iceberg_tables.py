"""Writes Iceberg tables with `pyiceberg`, also with the delete files that it does not write itself."""

from __future__ import annotations

import time
import uuid
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
from pyiceberg import manifest
from pyiceberg.catalog.sql import SqlCatalog
from pyiceberg.table.snapshots import Operation, Snapshot, Summary
from pyiceberg.table.update import AddSnapshotUpdate, SetSnapshotRefUpdate
from pyiceberg.typedef import Record


class HintingCatalog(SqlCatalog):  # type: ignore[misc]
    """Writes a version hint after each commit, so that its tables can be read by their folders."""

    def create_table(self, *args: Any, **kwargs: Any) -> Any:
        return with_hint(super().create_table(*args, **kwargs))

    def commit_table(self, *args: Any, **kwargs: Any) -> Any:
        return with_hint(super().commit_table(*args, **kwargs))


def with_hint(committed: Any) -> Any:
    metadata = Path(committed.metadata_location.removeprefix("file://"))
    metadata.with_name("version-hint.text").write_text(metadata.name)
    return committed


def catalog_in(folder: Path) -> Any:
    """A catalogue with the namespace `shop`, whose tables lie in `folder`/shop/."""
    catalog = HintingCatalog("test", uri=f"sqlite:///{folder}/catalog.db", warehouse=folder.as_uri())
    catalog.create_namespace("shop")
    return catalog


def data_files(table: Any) -> list[str]:
    """The paths of the table's data files, the oldest first."""
    entries = [
        entry for its in table.current_snapshot().manifests(table.io) for entry in its.fetch_manifest_entry(table.io)
    ]
    entries = [entry for entry in entries if entry.data_file.content == manifest.DataFileContent.DATA]
    return [entry.data_file.file_path for entry in sorted(entries, key=lambda entry: entry.sequence_number)]


def delete_positions(table: Any, positions: dict[str, list[int]], sequence_number: int | None = None) -> None:
    """Commits a position delete file. Without a sequence number it inherits the commit's."""
    pairs = sorted((path, position) for path, some in positions.items() for position in some)
    columns = [("file_path", pa.string(), 2147483546), ("pos", pa.int64(), 2147483545)]
    schema = pa.schema(pa.field(name, of, False, {"PARQUET:field_id": str(its)}) for name, of, its in columns)
    path = f"{table.location()}/data/{uuid.uuid4()}-deletes.parquet"
    with table.io.new_output(path).create() as file:
        pq.write_table(pa.table(list(zip(*pairs, strict=True)), schema=schema), file)
    commit_file(table, path, "POSITION_DELETES", "PARQUET", len(pairs), sequence_number)


def commit_file(
    table: Any, path: str, content: str, file_format: str, rows: int = 1, sequence_number: int | None = None
) -> None:
    """Commits a file of any kind to a table that has no partitions."""
    snapshot_id, number = table.metadata.new_snapshot_id(), table.metadata.next_sequence_number()
    output = table.io.new_output(f"{table.location()}/metadata/{snapshot_id}-m0.avro")
    writer = manifest.write_manifest(2, table.spec(), table.schema(), output, snapshot_id, "null")
    if content != "DATA":
        writer.content = lambda: manifest.ManifestContent.DELETES
    file = manifest.DataFile.from_args(
        content=manifest.DataFileContent[content],
        file_path=path,
        file_format=manifest.FileFormat[file_format],
        partition=Record(),
        record_count=rows,
        file_size_in_bytes=1,
    )
    added = manifest.ManifestEntryStatus.ADDED
    with writer:
        writer.add_entry(
            manifest.ManifestEntry.from_args(
                status=added, snapshot_id=snapshot_id, sequence_number=sequence_number, data_file=file
            )
        )
    parent, listed = table.current_snapshot(), f"{table.location()}/metadata/snap-{snapshot_id}.avro"
    output = table.io.new_output(listed)
    with manifest.write_manifest_list(2, output, snapshot_id, parent.snapshot_id, number, "null") as manifests:
        manifests.add_manifests([writer.to_manifest_file(), *parent.manifests(table.io)])
    snapshot = Snapshot(
        snapshot_id=snapshot_id,
        parent_snapshot_id=parent.snapshot_id,
        sequence_number=number,
        timestamp_ms=int(time.time() * 1000),
        manifest_list=listed,
        summary=Summary(Operation.OVERWRITE),
        schema_id=table.schema().schema_id,
    )
    main = SetSnapshotRefUpdate(ref_name="main", type="branch", snapshot_id=snapshot_id)
    table.catalog.commit_table(table, (), (AddSnapshotUpdate(snapshot=snapshot), main))
    table.refresh()
