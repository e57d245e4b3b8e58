"""Schedules each job with Docket, every second one for later, and runs a worker beside that."""
import asyncio
import threading
from datetime import datetime, timedelta, timezone

from docket import Docket, Worker

import harness

port, address = harness.settings()
URL = f"redis+cluster://{address}" if port == "cluster" else f"redis://{address}/0"


async def finish(job: int) -> None:
    harness.record("done", job)


async def work():
    """Starts the worker again after an error, as a process supervisor would."""
    while True:
        try:
            async with Docket(url=URL) as own:
                own.register(finish)
                async with Worker(own, redelivery_timeout=timedelta(seconds=10)) as worker:
                    await worker.run_forever()
        except Exception as error:
            print(f"the worker has failed: {type(error).__name__}: {error}", flush=True)
            await asyncio.sleep(1)


def submit(job):
    when = datetime.now(timezone.utc) + timedelta(seconds=job % 2)
    asyncio.run_coroutine_threadsafe(docket.add(finish, when=when)(job), loop).result()


loop = asyncio.new_event_loop()
docket = loop.run_until_complete(Docket(url=URL).__aenter__())
docket.register(finish)
working = loop.create_task(work())
threading.Thread(target=loop.run_forever, daemon=True).start()
harness.produce(submit)
