"""Times a model from Parquet to Parquet, for `shoal bench programs`: in a plain loop, on a mesh and by Ray Data.

The argument is JSON with `gateway`, `cores`, `runs`, `ray` and `texts`. It prints JSON.
"""

import json
import logging
import multiprocessing
import os
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import numpy
import pyarrow as pa
import pyarrow.parquet as pq
import shoal
from local_ray import local_ray

MODEL = "Xenova/all-MiniLM-L6-v2"
MODEL_FILES = ("onnx/model_quantized.onnx", "tokenizer.json")
#: The second run has one file more.
FILES = 100
BATCH_ROWS = 64
WORDS_MIN, WORDS_MAX = 8, 32
#: The model quantizes each batch as a whole, so a vector depends a little on the other texts of its batch.
COSINE_MIN = 0.97


class Embedder:
    def __init__(self, weights: str, vocabulary: str) -> None:
        os.environ.update(ORT_DISABLE_TELEMETRY="1", TOKENIZERS_PARALLELISM="false", RAYON_NUM_THREADS="1")
        import onnxruntime
        import tokenizers

        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1
        self.model = onnxruntime.InferenceSession(weights, options)
        tokenizer = tokenizers.Tokenizer.from_str(Path(vocabulary).read_text("utf-8"))
        tokenizer.padding = tokenizers.Padding()
        self.tokenizer = tokenizer.compile()

    def __call__(self, batch: Any) -> Any:
        tokens = self.tokenizer.encode_batch(batch["text"].to_pylist())
        ids, mask = numpy.array([it.ids for it in tokens]), numpy.array([it.attention_mask for it in tokens])
        [states] = self.model.run(None, {"input_ids": ids, "attention_mask": mask, "token_type_ids": 0 * ids})
        sums = (states * mask[:, :, None].astype("float32")).sum(axis=1)
        vectors = sums / numpy.linalg.norm(sums, axis=1, keepdims=True)
        offsets = numpy.arange(0, vectors.size + 1, vectors.shape[1], dtype="int32")
        return pa.table({"id": batch["id"], "vector": pa.ListArray.from_arrays(offsets, vectors.ravel())})


def fetch_model() -> list[str]:
    os.environ["HF_HUB_DISABLE_TELEMETRY"] = "1"
    from huggingface_hub import hf_hub_download, try_to_load_from_cache

    cached = {file: try_to_load_from_cache(MODEL, file) for file in MODEL_FILES}
    return [path if isinstance(path, str) else hf_hub_download(MODEL, file) for file, path in cached.items()]


def write_texts(folder: Path, vocabulary: str, rows_per_file: int) -> list[Path]:
    """Random words of the model's vocabulary. No text is repeated, so a first run has nothing to reuse."""
    known = json.loads(Path(vocabulary).read_bytes())["model"]["vocab"]
    words, draw = sorted(word for word in known if word.isascii() and word.isalpha()), random.Random(1)
    files = [folder / f"{number:03}.parquet" for number in range(FILES + 1)]
    for number, file in enumerate(files):
        ids = range(number * rows_per_file, (number + 1) * rows_per_file)
        texts = [" ".join(draw.choices(words, k=draw.randint(WORDS_MIN, WORDS_MAX))) for _ in ids]
        pq.write_table(pa.table({"id": ids, "text": texts}), file)
    return files


def embed_files(model: list[str], output: str, files: list[Path]) -> None:
    """The plain loop of one process."""
    embedder = Embedder(*model)
    for file in files:
        batches = pq.ParquetFile(file).iter_batches(BATCH_ROWS, use_threads=False)
        pq.write_table(pa.concat_tables(map(embedder, batches)), f"{output}/{file.name}")


def are_equal(one: Any, other: Any) -> bool:
    """Whether both tables have the same ids, and like vectors for each."""
    tables = one.sort_by("id"), other.sort_by("id")
    if tables[0]["id"] != tables[1]["id"]:
        return False
    left, right = (numpy.stack(table["vector"].to_numpy()) for table in tables)
    return bool((left * right).sum(axis=1).min() >= COSINE_MIN)


def timed(write: Callable[[str], object]) -> tuple[float, Any]:
    """The seconds that it takes to fill a local folder, and the rows in it."""
    with tempfile.TemporaryDirectory() as output:
        started = time.perf_counter()
        write(output)
        return time.perf_counter() - started, pq.read_table(output)


class Benchmark:
    """Each side gives its seconds and its rows. They build the model anew in each run, once for each core."""

    def __init__(self, mesh: Any, model: list[str], cores: int) -> None:
        self.mesh, self.model, self.cores = mesh, model, cores
        self.reused_rows = 0

    def by_loop(self, pool: ProcessPoolExecutor, files: list[Path]) -> tuple[float, Any]:
        shares = [files[core :: self.cores] for core in range(self.cores)]
        return timed(lambda output: list(pool.map(partial(embed_files, self.model, output), shares)))

    def on_mesh(self, folder: str, **options: Any) -> tuple[float, Any]:
        started = time.perf_counter()
        job = self.mesh.map(Embedder, folder, args=self.model, batch_size=BATCH_ROWS, concurrency=self.cores, **options)
        job.save("vectors/", overwrite=True)
        seconds, self.reused_rows = time.perf_counter() - started, job.reused_rows
        return seconds, self.mesh.sql("SELECT id, vector FROM 'vectors/'").arrow()

    def by_ray(self, ray: Any, files: list[Path]) -> tuple[float, Any]:
        def write(output: str) -> None:
            ray.data.read_parquet([str(file) for file in files], override_num_blocks=len(files)).map_batches(
                Embedder,
                fn_constructor_args=self.model,
                batch_size=BATCH_ROWS,
                batch_format="pyarrow",
                compute=ray.data.ActorPoolStrategy(size=self.cores),
                num_cpus=1,
            ).write_parquet(output)

        # The default reader starts actors of its own, and makes one block of small files: work for only one core.
        ray.data.DataContext.get_current().use_datasource_v2 = False
        return timed(write)


def main(gateway: str, cores: int, runs: int, ray: bool, texts: int) -> Any:
    mesh, model = shoal.connect(gateway, python=sys.executable), fetch_model()
    benchmark = Benchmark(mesh, model, cores)
    measured: dict[str, list[tuple[float, bool]]] = {}

    def note(who: str, seconds: float, rows: Any, wanted: Any) -> None:
        measured.setdefault(who, []).append((seconds, are_equal(rows, wanted)))

    with (
        tempfile.TemporaryDirectory() as folder,
        ProcessPoolExecutor(cores, multiprocessing.get_context("spawn")) as pool,
    ):
        *files, new_file = write_texts(Path(folder), model[1], texts // FILES)
        for file in files:
            mesh.put(file, "texts/")
        for file in (few := files[:cores]):
            mesh.put(file, "warm-up/")
        _, new_rows = benchmark.by_loop(pool, [new_file])
        for run in range(runs):
            benchmark.by_loop(pool, few)
            seconds, wanted = benchmark.by_loop(pool, files)
            note("loop", seconds, wanted, wanted)

            benchmark.on_mesh("warm-up/")
            note("mesh", *benchmark.on_mesh("texts/"), wanted)
            reusing = partial(benchmark.on_mesh, "texts/", reuse=True, version=str(run))
            note("mesh, first with reuse", *reusing(), wanted)
            added = mesh.put(new_file, "texts/")
            note("mesh, second with reuse", *reusing(), pa.concat_tables([wanted, new_rows]))
            mesh.rm(added)

            if ray:
                # Its actors hold a logical CPU each. Without more, nothing could read or write beside them.
                with local_ray(2 * cores) as node:
                    logging.getLogger(node.data.__name__).setLevel(logging.ERROR)
                    benchmark.by_ray(node, few)
                    note("ray", *benchmark.by_ray(node, files), wanted)

    medians = {who: statistics.median(seconds for seconds, _ in its) for who, its in measured.items()}
    return {
        "texts": wanted.num_rows,
        "times": [
            {"who": who, "seconds": it, "ratio": it / medians["loop"], "equal": all(ok for _, ok in measured[who])}
            for who, it in medians.items()
        ],
        "second_run_ratio": medians["mesh, second with reuse"] / medians["mesh, first with reuse"],
        "reused_rows": benchmark.reused_rows,
    }


if __name__ == "__main__":
    print(json.dumps(main(**json.loads(sys.argv[1]))))
