"""Compares what users program against with the lists of the last release. `.ci/promises` is the command."""
