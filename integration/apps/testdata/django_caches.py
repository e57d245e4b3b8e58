"""Stores a job, a lock and a session, floods and clears the cache, and prints what is left after each step.

The settings are those of the module that DJANGO_SETTINGS_MODULE names.
"""

import os
import sys
from importlib import import_module

from celery import Celery
from django.conf import settings
from django.core.cache import cache, caches

celery = Celery()
celery.config_from_object("django.conf:settings", namespace="CELERY")
sessions = import_module(settings.SESSION_ENGINE).SessionStore


def report(step: str, session_key: str) -> None:
    with celery.connection() as broker:
        jobs = broker.default_channel.queue_declare("celery").message_count
    locks = int(caches["protected"].has_key("lock"))
    signed_in = int(sessions(session_key).get("user") == "signed in")
    print(f"{step}: jobs={jobs} locks={locks} sessions={signed_in}")


def main() -> None:
    celery.send_task("work")
    caches["protected"].add("lock", 1, 3600)
    session = sessions()
    session["user"] = "signed in"
    session.save()

    value = os.urandom(32 << 10)
    for i in range(int(sys.argv[1]) // len(value)):
        cache.set(f"page:{i}", value)
    report("flooded", session.session_key)
    cache.clear()
    report("cleared", session.session_key)


main()
