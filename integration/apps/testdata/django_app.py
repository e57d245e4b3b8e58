import os
import sys
import time

from django.conf import settings
from django.core.cache import cache

from harness import URL, produce, record

settings.configure(CACHES={"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": URL}})


def entries(job):
    return {f"first:{job}": job, f"second:{job}": [job]}


def write(job):
    cache.set_many(entries(job) | {"temporary:a": 1, "temporary:b": 2})
    cache.incr("temporary:a")
    cache.delete_many(["temporary:a", "temporary:b"])


if sys.argv[1] == "produce":
    cache.clear()
    produce(write)
else:
    with open(os.path.join(os.environ["APP_DIR"], "accepted")) as accepted:
        for job in map(int, accepted):
            if cache.get_many(entries(job)) == entries(job):
                record("done", job)
    time.sleep(3600)
