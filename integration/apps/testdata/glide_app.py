"""Stores each job with GLIDE in a string and a hash of different slots, and reads the accepted ones back."""
import os

import glide_sync as glide

import harness

port, address = harness.settings()
host, number = address.split(":")
addresses = [glide.NodeAddress(host, int(number))]
if port == "cluster":
    client = glide.GlideClusterClient.create(glide.GlideClusterClientConfiguration(addresses, request_timeout=30_000))
else:
    client = glide.GlideClient.create(glide.GlideClientConfiguration(addresses, request_timeout=30_000))


def submit(job):
    client.mset({f"title:{job}": f"job {job}", f"owner:{job}": "ada"})
    client.hset(f"state:{job}", {"step": "new"})


def verify(job):
    found = client.mget([f"title:{job}", f"owner:{job}"]) + [client.hget(f"state:{job}", "step")]
    if found != [f"job {job}".encode(), b"ada", b"new"]:
        print(f"VIOLATION: job {job} is {found}", flush=True)
        os._exit(1)


harness.produce_and_verify(submit, verify)
