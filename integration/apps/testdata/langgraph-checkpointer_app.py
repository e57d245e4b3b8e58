"""Runs each job as a thread of a LangGraph graph, which stops for an approval and resumes from its checkpoint."""
import operator
from typing import Annotated, TypedDict

from langgraph.checkpoint.redis import RedisSaver
from langgraph.graph import START, StateGraph
from langgraph.types import Command, interrupt

from harness import URL, store_and_find

CHECKPOINTS = 4  # the input, the start, and one after each step


class State(TypedDict):
    steps: Annotated[list[str], operator.add]


def draft(_: State) -> State:
    return {"steps": ["drafted"]}


def approve(_: State) -> State:
    return {"steps": [interrupt("approve?")]}


saver = RedisSaver(URL)
saver.setup()
graph = StateGraph(State).add_sequence([draft, approve]).add_edge(START, "draft").compile(checkpointer=saver)


def thread(job):
    return {"configurable": {"thread_id": f"job-{job}"}}


def store(job):
    graph.invoke({"steps": [f"job {job}"]}, thread(job))
    graph.invoke(Command(resume="approved"), thread(job))


def find(job):
    steps = graph.get_state(thread(job)).values.get("steps")
    return steps == [f"job {job}", "drafted", "approved"] and len(list(graph.get_state_history(thread(job)))) == CHECKPOINTS


store_and_find(store, find)
