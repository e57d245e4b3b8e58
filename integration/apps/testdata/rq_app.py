from redis import Redis
from rq import Queue

from harness import URL, produce

queue = Queue(connection=Redis.from_url(URL))
produce(lambda job: queue.enqueue("harness.record", "done", job))
