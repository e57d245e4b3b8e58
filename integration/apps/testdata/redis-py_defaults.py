"""The producers of defaults_test.go on redis-py. The arguments are the port and the lists."""
import itertools
import os
import sys
import threading
import time

import redis

client = redis.Redis(host="127.0.0.1", port=int(sys.argv[1]))


def produce(key):
    for job in itertools.count():
        began, outcome = int(time.time() * 1000), "ok"
        try:
            client.rpush(key, job)
        except redis.RedisError:
            outcome = "error"
        os.write(1, f"{key} {job} {began} {outcome}\n".encode())
        time.sleep(0.05)


threads = [threading.Thread(target=produce, args=[key]) for key in sys.argv[2:]]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
