"""Passes blocks of regtest to Bitcoin Core's validation: judge-blocks.py FILE

Each line of the file has a block in hexadecimal digits. After each, this prints the height of the best valid chain.
"""

import contextlib
import pathlib
import sys
import tempfile

import pbk

with tempfile.TemporaryDirectory() as folder:
    manager = pbk.load_chainman(folder, pbk.ChainType.REGTEST)
    for line in pathlib.Path(sys.argv[1]).read_text().split():
        with contextlib.suppress(pbk.ProcessBlockException):
            manager.process_block(pbk.Block(bytes.fromhex(line)))
        print(manager.get_active_chain().height)
    del manager
