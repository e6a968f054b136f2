"""A server of shard_history_test.py, with threads or with asyncio. tests/sharding/programs/history_appender.cpp is the
same in C++.

    history_appender.py threads|typed|asyncio DATABASE checked|unchecked|alarms|separate-commit|unsaved-effects

Each line of the input, "KEY ITEM", appends the item to the key's list. Many are served at once. The answer is a line
"ITEM ok INDEX", "ITEM elsewhere" or "ITEM unknown". Any other exception ends the program. `unchecked` removes the check
of the row version.

With `alarms`, a line has a third word: the key's new alarm in microseconds, "None", "keep", or "delete" to delete the
key instead of appending. "ok" is also followed by the alarm that the hold has found, and by the list's first item. A
block that deletes first writes "ITEM deletes ITEMS...". The handler writes "- acts KEY FIRST LENGTH LAST" about the
list that it sees, and then appends "fired@TIME", or sometimes deletes the key.

Two variants have a fault, and delete nothing. `separate-commit` saves the handler's change first, and then clears the
alarm. With `unsaved-effects`, a handler doesn't wait for the save of the value that it sees.
"""

import asyncio
import contextlib
import os
import random
import sys
import threading
import time
import traceback

import memberd
import memberd.aio
import memberd.database.postgres
from memberd.shard.alarm_schedule import as_datetime, as_microseconds
from memberd.shard.base import ShardBase
from memberd.shard.rows import Row

KIND, DATABASE, CHECK = sys.argv[1:]
THREADS, EXPIRY_SHARE, input_lock, output_lock = 8, 0.15, threading.Lock(), threading.Lock()
HAS_ALARMS, HANDLER_S = CHECK not in ("checked", "unchecked"), 0.02  # Some faults must meet a handler.
OPTIONS = {"database": DATABASE, "default": list, "limit": 5, "type": list[str] if KIND == "typed" else None}


def say(*words):
    with output_lock:
        os.write(1, f"{' '.join(map(str, words))}\n".encode())


@contextlib.contextmanager
def answering(item):
    result = []
    try:
        yield result
        answer = f"ok {' '.join(map(str, result))}"
    except memberd.Elsewhere:
        answer = "elsewhere"
    except memberd.UnknownOutcome:
        answer = "unknown"
    except Exception:
        traceback.print_exc()
        os._exit(1)
    say(item, answer)


def next_request():
    with input_lock:
        return sys.stdin.readline().split()


def delete(entry, item):
    say(item, "deletes", *entry.value)
    entry.delete()


def change(entry, result, item, alarm="keep"):
    result += len(entry.value), as_microseconds(entry.alarm), *[(*entry.value[:1], item)[0]] * HAS_ALARMS
    if alarm == "delete":
        return delete(entry, item)
    entry.value.append(item)
    if alarm != "keep":
        entry.alarm = None if alarm == "None" else as_datetime(int(alarm))


def act(key, entry):
    say("- acts", key, entry.value[0] if entry.value else "-", len(entry.value), (entry.value or "-")[-1])
    item = f"fired@{time.time_ns() // 1000}"
    if CHECK == "alarms" and random.random() < EXPIRY_SHARE:
        delete(entry, item)
    else:
        entry.value.append(item)


def fire(key, entry):
    act(key, entry)
    time.sleep(HANDLER_S)


async def fire_in_task(key, entry):
    act(key, entry)
    await asyncio.sleep(HANDLER_S)


def separate_commits(key, row, old, new):
    if row.alarm is None and row.value and row.value[-1].startswith("fired@"):
        return [(key, Row(row.value, 1), old, new + 1), (key, row, new + 1, new)]
    return [(key, row, old, new)]


def save_separately(database, *arguments, save=memberd.database.threaded.Database.save):
    for commit in separate_commits(*arguments):
        save(database, *commit)


async def save_separately_in_task(database, *arguments, save=memberd.database.aio.AsyncDatabase.save):
    for commit in separate_commits(*arguments):
        await save(database, *commit)


async def wait_for_nothing(shard, key):
    pass


def serve_with_thread(lists):
    while request := next_request():
        with answering(request[1]) as result, lists.hold(request[0], wait=1) as entry:
            change(entry, result, *request[1:])


async def serve_with_tasks():
    async def append(key, item, *alarm):
        with answering(item) as result:
            async with lists.hold(key, wait=1) as entry:
                await asyncio.sleep(0)
                change(entry, result, item, *alarm)

    async with memberd.aio.connect() as cluster, asyncio.TaskGroup() as tasks:
        lists = await cluster.shard("lists", 0, on_alarm=fire_in_task if HAS_ALARMS else None, **OPTIONS)
        while request := await asyncio.to_thread(next_request):
            tasks.create_task(append(*request))


if CHECK == "unchecked":
    for name in "UPDATE", "UPDATE_OR_INSERT":
        before, after = getattr(memberd.database.postgres, name).split("AND version = ($4::bigint[])")
        # PostgreSQL needs the type of $4.
        setattr(memberd.database.postgres, name, f"{before}AND 0 <> ($4::bigint[]){after}")
if CHECK == "separate-commit":
    memberd.database.threaded.Database.save = save_separately
    memberd.database.aio.AsyncDatabase.save = save_separately_in_task
if CHECK == "unsaved-effects":
    ShardBase._commit_what_block_sees = wait_for_nothing
if KIND == "asyncio":
    asyncio.run(serve_with_tasks())
else:
    shard = memberd.connect().shard("lists", 0, on_alarm=fire if HAS_ALARMS else None, **OPTIONS)
    for _ in range(THREADS):
        (thread := threading.Thread(target=serve_with_thread, args=[shard], daemon=True)).start()
    while thread.is_alive():
        # Python runs a signal's handler only on the main thread, and can miss it there before a read that never ends.
        time.sleep(0.1)
