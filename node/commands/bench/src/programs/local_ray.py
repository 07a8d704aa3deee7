"""Starts Ray on loopback, without the parts that contact other machines."""

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

ENVIRONMENT = {
    # Also on Linux: Ray takes the loopback address, and does not look for a route to a public DNS server.
    "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "0",
    "RAY_USE_TLS": "0",
    "RAY_USAGE_STATS_ENABLED": "0",
    "RAY_DATA_USAGE_DISABLED": "1",
    "AWS_EC2_METADATA_DISABLED": "true",
    "RAY_DATA_DISABLE_PROGRESS_BARS": "1",
    # By default its workers yield to every other process, so a busy machine would slow only Ray.
    "RAY_worker_niceness": "0",
}


@contextmanager
def local_ray(cpus: int) -> Iterator[Any]:
    """Gives the module `ray` with a running node. Nothing may have imported it before."""
    os.environ.update(ENVIRONMENT)
    import ray

    # Both parts ask cloud metadata services, the first even without dashboard and usage statistics.
    # If a release of Ray lacks one of these names, `patch` raises before anything starts.
    with (
        patch("ray._private.node.Node.start_api_server"),
        patch("ray._private.accelerators.get_all_accelerator_resource_names", return_value=set()),
        patch("ray._private.ray_constants.ENABLE_RAY_CLUSTER", False),
        tempfile.TemporaryDirectory(prefix="ray-") as folder,
    ):
        try:
            ray.init(
                address="local",
                num_cpus=cpus,
                num_gpus=0,
                include_dashboard=False,
                logging_level="error",
                log_to_driver=False,
                _node_ip_address="127.0.0.1",
                _temp_dir=folder,
            )
            yield ray
        finally:
            ray.shutdown()
