"""Reads the items of a workspace from its sources, in about two seconds and without a compiler.

rustdoc's JSON has the same facts, but it needs a compiled workspace, and its format changes with each compiler. This
reader assumes sources that compile. It expands `macro_rules!`, but no procedural macros, and it infers no auto traits.
"""
