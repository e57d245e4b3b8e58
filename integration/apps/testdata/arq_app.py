"""Ignores the result of enqueue_job, as a caller without job ids does, so a job that arq takes for a duplicate counts as lost."""
import asyncio

from arq import create_pool
from arq.connections import RedisSettings
from redis.asyncio.client import Pipeline
from redis.exceptions import WatchError

from harness import URL, produce, record


async def finish(context, job):
    record("done", job)


class WorkerSettings:
    functions = [finish]
    redis_settings = RedisSettings.from_dsn(URL)
    job_timeout = 5  # a job whose worker has exited runs again after this time; the default of five minutes outlasts the test


async def execute(pipeline, original=Pipeline.execute):
    """redis-py reports a connection that breaks during EXEC as a WatchError, which arq also takes for a duplicate, with any server."""
    try:
        return await original(pipeline)
    except WatchError as error:
        if "ConnectionError" in str(error):
            raise ConnectionError(error) from error
        raise


if __name__ == "__main__":
    Pipeline.execute = execute
    with asyncio.Runner() as runner:
        pool = runner.run(create_pool(WorkerSettings.redis_settings))
        produce(lambda job: runner.run(pool.enqueue_job("finish", job)))
