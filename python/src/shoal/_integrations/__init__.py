"""Runs the work of Dask, joblib and ``concurrent.futures`` on the peers."""
