"""Restores three things that Python 3.10 and 3.11 have removed, and that sawtooth-sdk 1.2.5 uses. Import it before the SDK."""

import asyncio
import inspect
import types


def coroutine(function):
    function = types.coroutine(function)

    async def run(*arguments):
        result = function(*arguments)
        return await result if inspect.isawaitable(result) else result

    return run


class Task(asyncio.Task):
    all_tasks = staticmethod(asyncio.all_tasks)


class Queue(asyncio.Queue):
    def __init__(self, loop=None):
        super().__init__()


asyncio.coroutine, asyncio.Task, asyncio.Queue = coroutine, Task, Queue
