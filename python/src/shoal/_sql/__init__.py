"""Runs statements, and converts their inputs and answers."""
