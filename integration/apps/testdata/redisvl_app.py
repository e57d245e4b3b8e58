"""Stores each job with RedisVL, and finds it with a filtered vector query and with a hybrid query."""
import struct
import sys

from redisvl.index import SearchIndex
from redisvl.query import HybridQuery, VectorQuery
from redisvl.query.filter import Num, Tag, Text

from harness import URL, store_and_find

FIELDS = [
    {"name": "job", "type": "numeric"},
    {"name": "kind", "type": "tag"},
    {"name": "title", "type": "text"},
    {"name": "v", "type": "vector", "attrs": {"algorithm": "hnsw", "dims": 2, "distance_metric": "l2"}},
]
# The text search of each hybrid query finds this document, and the vector search does not.
LIGHTHOUSE = -1000


def store(job, title="green meadows"):
    index.load([{"job": job, "kind": "a-1", "title": title, "v": struct.pack("<2f", job, 1)}], id_field="job")


def jobs(query):
    return [int(row["job"]) for row in index.query(query)]


def find(job):
    recent = Num("job") > job - 50
    nearest = VectorQuery([job, 1], "v", ["job"], (Tag("kind") == "a-1") & recent & (Text("title") % "mead*"), num_results=1)
    hybrid = HybridQuery("lighthouse", "title", [job, 1], "v", combination_method="LINEAR", linear_alpha=0.9,
                         return_fields=["job"], num_results=2, stopwords=None)
    return jobs(nearest) == [job] and jobs(hybrid) == [LIGHTHOUSE, job]


if sys.argv[1] == "produce":
    index = SearchIndex.from_dict({"index": {"name": "jobs", "prefix": "job"}, "fields": FIELDS}, redis_url=URL)
    index.create()
    store(LIGHTHOUSE, "lighthouse")
else:
    index = SearchIndex.from_existing("jobs", redis_url=URL)
store_and_find(store, find)
