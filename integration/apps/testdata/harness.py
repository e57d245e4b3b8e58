"""The protocol between the Python applications and apps_test.go."""
import itertools
import os
import signal
import sys
import time

URL = os.environ["REDIS_URL"]


def record(name, job):
    with open(os.path.join(os.environ["APP_DIR"], name), "a") as file:
        file.write(f"{job}\n")


def produce(submit, while_paused=lambda: None):
    for job in itertools.count(1):
        time.sleep(0.02)
        if os.path.exists(os.path.join(os.environ["APP_DIR"], "pause")):
            record("paused", job)
            while_paused()
            continue
        try:
            submit(job)
        except Exception as error:
            print(f"job {job} failed: {type(error).__name__}: {error}", flush=True)
            record("failed", job)
        else:
            record("accepted", job)


def settings():
    """Returns "cluster" or "endpoint", and an address; see programs_test.go."""
    with open(os.environ["APP_SETTINGS"]) as file:
        return file.read().split()


def produce_and_verify(submit, verify):
    """Is produce, but at the pause it verifies each accepted job and records it as done."""
    accepted = []

    def submit_and_note(job):
        submit(job)
        accepted.append(job)

    def verify_all():
        while accepted:
            try:
                verify(accepted[-1])
            except Exception as error:
                print(f"job {accepted[-1]} could not be read: {type(error).__name__}: {error}", flush=True)
                return
            record("done", accepted.pop())

    produce(submit_and_note, verify_all)


def store_and_find(store, find):
    """Runs the producer or the worker of an application that stores its jobs. A stored job that is not found at once ends the producer."""
    def submit(job):
        store(job)
        if not find(job):
            sys.exit(f"VIOLATION: job {job} was stored, but is not found")

    if sys.argv[1] == "produce":
        produce(submit)
    with open(os.path.join(os.environ["APP_DIR"], "accepted")) as accepted:
        for job in filter(find, map(int, accepted)):
            record("done", job)
    signal.pause()
