"""RDDs as DataFrames of pickled blocks. See docs/design/spark.md.

The methods of `rdd` build a `lineage`. `stages` cuts that at shuffles and caches, and runs each stage as a job whose
Python function is a `task`.
"""
