"""The scenarios. The first line of the docstring of each is its goal."""
