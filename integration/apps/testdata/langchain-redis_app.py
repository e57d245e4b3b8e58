"""Stores each job in langchain-redis's vector store, its chat history and its cache of model replies."""
import math

from langchain_core.embeddings import Embeddings
from langchain_core.outputs import Generation
from langchain_redis import RedisCache, RedisChatMessageHistory, RedisVectorStore
from redis import Redis
from redisvl.query.filter import Tag

from harness import URL, store_and_find


class NumberEmbeddings(Embeddings):
    """Gives each number its own direction, so the application needs no model."""

    def embed_query(self, text):
        number = int(text) if text.isdigit() else 1  # the library embeds a sentence to learn the dimension
        return [math.sin(math.sqrt(prime) * number) for prime in (2, 3, 5, 7, 11, 13, 17, 19)]

    def embed_documents(self, texts):
        return [self.embed_query(text) for text in texts]


client = Redis.from_url(URL, protocol=2)  # the chat history cannot read the RESP3 form of FT.INFO
vectors = RedisVectorStore(NumberEmbeddings(), index_name="jobs", redis_client=client, metadata_schema=[{"name": "kind", "type": "tag"}])
cache = RedisCache(redis_client=client, ttl=3600)


def history(job):
    return RedisChatMessageHistory(f"session-{job}", redis_client=client)


def store(job):
    vectors.add_texts([str(job)], [{"kind": "open job"}])
    chat = history(job)
    chat.add_user_message(f"run {job}")
    chat.add_ai_message("done")
    cache.update(f"run {job}", "model", [Generation(text=str(job))])


def find(job):
    documents = vectors.similarity_search(str(job), k=1, filter=Tag("kind") == "open job")
    return ([document.page_content for document in documents] == [str(job)]
            and [message.content for message in history(job).messages] == [f"run {job}", "done"]
            and cache.lookup(f"run {job}", "model") == [Generation(text=str(job))])


store_and_find(store, find)
