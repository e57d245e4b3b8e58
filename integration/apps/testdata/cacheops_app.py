import sys
import time

import django
from django.conf import settings

from harness import URL, produce, record

settings.configure(
    INSTALLED_APPS=["django.contrib.contenttypes", "cacheops"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    CACHEOPS_REDIS=URL,
    CACHEOPS={"contenttypes.*": {"ops": "all", "timeout": 3600}},
)
django.setup()

from django.contrib.contenttypes.models import ContentType
from django.db import connection


def check(job):
    """A job is done if a query is first answered from the cache, and then invalidated."""
    row = ContentType.objects.create(app_label=str(job), model="cached")
    ContentType.objects.get(pk=row.pk)
    ContentType.objects.filter(pk=row.pk).update(model="unseen")  # does not invalidate
    before = ContentType.objects.get(pk=row.pk).model
    row.model = "saved"
    row.save()
    if (before, ContentType.objects.get(pk=row.pk).model) == ("cached", "saved"):
        record("done", job)


if sys.argv[1] == "produce":
    with connection.schema_editor() as editor:
        editor.create_model(ContentType)
    produce(check)
else:
    time.sleep(3600)
