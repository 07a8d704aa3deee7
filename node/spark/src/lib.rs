//! Serves Spark Connect: Spark's clients run their programs on the mesh.
