import dramatiq
from dramatiq.brokers.redis import RedisBroker

from harness import URL, produce, record

dramatiq.set_broker(RedisBroker(url=URL))


@dramatiq.actor
def work(job):
    record("done", job)


if __name__ == "__main__":
    produce(work.send)
