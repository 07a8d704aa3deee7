"""Files that appear under a prefix, as a source."""

from __future__ import annotations

import gzip
import io

import pyarrow.parquet
from streams import Streams, eventually


def test_each_file_is_read_once_whatever_its_name_and_format(mesh: Streams) -> None:
    def put(name: str, data: bytes) -> None:
        mesh.run("put", "-", f"@/inbox/{name}", "--format", "bytes", stdin=data)

    parquet = io.BytesIO()
    pyarrow.parquet.write_table(pyarrow.table({"n": [4, 5]}), parquet)
    put("m.csv", b"n\n0\nnine\n1\n")
    put("_SUCCESS", b"done")
    mesh.create("SOURCE", "@/t", "(n BIGINT) WITH (connector = 'files', path = '@/inbox/', interval = '200 ms')")
    mesh.holds("@/t", range(2))
    put("a/early.jsonl.gz", gzip.compress(b'{"n": 2}\n{"n": 3}\n'))
    put("z.parquet", parquet.getvalue())
    put("broken.parquet", b"PAR1 and no more")
    put("m.csv", b"n\n-1\n")
    mesh.holds("@/t", range(6))
    origins = [(mesh.named(f"@/inbox/{it}"),) for it in ["broken.parquet", "m.csv", "m.csv, line 3"]]
    mesh.shows("SELECT origin FROM '@/t.errors' ORDER BY origin", origins)
    # A name is remembered for as long as its file is there.
    mesh.run("rm", "@/inbox/m.csv")
    eventually(lambda: mesh.state("@/t")["position"], {"files": 4, "remembered": 3})
    put("m.csv", b"n\n6\n")
    mesh.holds("@/t", range(7))
