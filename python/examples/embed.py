"""Embed a folder of texts with a model, on peers that have none of its packages, and search the vectors.

Kill it or the whole mesh at any time, and run it again: finished tasks are not computed twice.
It needs Python 3.14, because ONNX Runtime has no build for 3.15.

    pip install huggingface_hub
    shoal put notes/ texts/
    python embed.py "what do whales eat?"
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pyarrow as pa
from huggingface_hub import hf_hub_download

import shoal

MODEL = "Xenova/all-MiniLM-L6-v2"
FILES = ("onnx/model_quantized.onnx", "tokenizer.json")


class Embedder:
    """Is built once in each process, and called for each batch. Only the peers import its packages."""

    def __init__(self, weights: bytes, vocabulary: bytes) -> None:
        os.environ["ORT_DISABLE_TELEMETRY"] = "1"
        import onnxruntime
        import tokenizers

        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1
        self.model = onnxruntime.InferenceSession(weights, options)
        tokenizer = tokenizers.Tokenizer.from_str(vocabulary.decode())
        tokenizer.padding = tokenizers.Padding()
        self.tokenizer = tokenizer.compile()

    def __call__(self, batch: pa.RecordBatch) -> pa.Table:
        import numpy

        tokens = self.tokenizer.encode_batch(batch["line"].to_pylist())
        ids, mask = numpy.array([its.ids for its in tokens]), numpy.array([its.attention_mask for its in tokens])
        [states] = self.model.run(None, {"input_ids": ids, "attention_mask": mask, "token_type_ids": 0 * ids})
        sums = (states * mask[:, :, None]).sum(axis=1)
        vectors = sums / numpy.linalg.norm(sums, axis=1, keepdims=True)
        return pa.table({"line": batch["line"], "vector": pa.array(vectors.tolist(), pa.list_(pa.float32()))})


# The model goes along too, so the peers need no internet.
model = [Path(hf_hub_download(MODEL, file)).read_bytes() for file in FILES]
mesh = shoal.connect(packages=["onnxruntime", "tokenizers~=1.0"])

embedded = mesh.map(Embedder, "texts/", args=model, batch_size=64, rows_per_task=256, concurrency=2, reuse=True)
embedded.save("vectors/", overwrite=True)

question = mesh.map(Embedder, pa.table({"line": [" ".join(sys.argv[1:])]}), args=model).arrow()
nearest = mesh.sql("""
    SELECT array_distance(texts.vector, question.vector) AS distance, texts.line
    FROM 'vectors/' AS texts, question
    ORDER BY 1, 2
    LIMIT 3
""")
for distance, line in nearest.rows():
    print(f"{distance:.2f}  {line}")
