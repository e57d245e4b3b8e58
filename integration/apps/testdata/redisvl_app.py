import os
import signal
import struct
import sys

from redisvl.index import SearchIndex
from redisvl.query import VectorQuery
from redisvl.query.filter import Num, Tag, Text

from harness import URL, produce, record

FIELDS = [
    {"name": "job", "type": "numeric"},
    {"name": "kind", "type": "tag"},
    {"name": "title", "type": "text"},
    {"name": "v", "type": "vector", "attrs": {"algorithm": "hnsw", "dims": 2, "distance_metric": "l2"}},
]


def find(job):
    wanted = (Tag("kind") == "a-1") & (Num("job") > job - 50) & (Text("title") % "mead*")
    return [row["job"] for row in index.query(VectorQuery([job, 1], "v", ["job"], wanted, num_results=1))] == [str(job)]


def submit(job):
    index.load([{"job": job, "kind": "a-1", "title": "green meadows", "v": struct.pack("<2f", job, 1)}], id_field="job")
    assert find(job)


if sys.argv[1] == "produce":
    index = SearchIndex.from_dict({"index": {"name": "jobs", "prefix": "job"}, "fields": FIELDS}, redis_url=URL)
    index.create()
    produce(submit)
else:
    index = SearchIndex.from_existing("jobs", redis_url=URL)
    with open(os.path.join(os.environ["APP_DIR"], "accepted")) as accepted:
        for job in filter(find, map(int, accepted)):
            record("done", job)
    signal.pause()
