"""The protocol between the Python applications and apps_test.go."""
import itertools
import os
import time

URL = os.environ["REDIS_URL"]


def record(name, job):
    with open(os.path.join(os.environ["APP_DIR"], name), "a") as file:
        file.write(f"{job}\n")


def produce(submit):
    for job in itertools.count(1):
        time.sleep(0.02)
        if os.path.exists(os.path.join(os.environ["APP_DIR"], "pause")):
            record("paused", job)
            continue
        try:
            submit(job)
        except Exception as error:
            print(f"job {job} failed: {error!r}", flush=True)
            record("failed", job)
        else:
            record("accepted", job)
