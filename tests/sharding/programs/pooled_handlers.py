"""Runs async alarm handlers under Django, for django_pool_test.py. Prints what they have seen, as JSON.

pooled_handlers.py RUNTIME_DIR SERVICE DATABASES_AS_JSON MAX_HANDLERS [running|stopped]

The last word adds a shard with 16 plain handlers.
"""

import asyncio
import json
import sys
from datetime import UTC, datetime

import django.conf
import django.db
from asgiref.sync import ThreadSensitiveContext, sync_to_async

import memberd.aio

runtime_dir, service, databases, max_handlers, *other_shard = sys.argv[1:]
django.conf.settings.configure(DATABASES=json.loads(databases))
django.setup()
count, rows = int(max_handlers), []
together = asyncio.Barrier(count + 1)


@sync_to_async
def query(text, *values):
    with django.db.connection.cursor() as cursor:
        return cursor.execute(text, values).fetchone()


async def ring(key, game):
    rows.append(await query("SELECT pg_backend_pid(), pg_try_advisory_lock(hashtext(%s))", service))
    await together.wait()
    await together.wait()


async def main():
    options = {"database": f"sqlite:///{service}.db"}
    async with memberd.aio.connect(runtime_dir, 60) as cluster:
        if other_shard:
            other = await cluster.shard(f"{service}-other", 0, on_alarm=lambda key, game: None, **options)
            if other_shard == ["stopped"]:
                await other.stop()
        games = await cluster.shard(service, 0, on_alarm=ring, max_handlers=count, **options)
        for number in range(count):
            async with games.hold(str(number), wait=60) as game:
                game.alarm = datetime.now(UTC)
        await together.wait()
        async with ThreadSensitiveContext():  # A web request gets a connection while all handlers run.
            await query("SELECT 1")
        await together.wait()
    print(json.dumps({"sessions": len({pid for pid, _ in rows}), "inside_lock": sum(got for _, got in rows)}))


asyncio.run(main())
