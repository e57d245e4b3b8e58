import asyncio
import sys

from channels_redis.core import RedisChannelLayer

from harness import URL, produce, record

# A full channel drops the messages of a group, so it needs room for the backlog.
layer = RedisChannelLayer(hosts=[URL], capacity=100000, expiry=600)
run = asyncio.new_event_loop().run_until_complete

if sys.argv[1] == "produce":
    for channel in "jobs", "audit":
        run(layer.group_add("workers", channel))
    produce(lambda job: run(layer.group_send("workers", {"job": job})))
else:
    while True:
        record("done", run(layer.receive("jobs"))["job"])
