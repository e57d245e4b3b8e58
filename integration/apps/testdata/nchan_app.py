"""The producer and the worker each run an nginx with nchan. A job is a message that one stores, and the other delivers by long polling."""
import ctypes
import http.client
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time

from harness import URL, produce, record

CONFIG = """
daemon off;
master_process off;
pid %(dir)s/pid;
error_log stderr warn;
events {}
http {
  access_log off;
  client_body_temp_path %(dir)s; proxy_temp_path %(dir)s; fastcgi_temp_path %(dir)s; uwsgi_temp_path %(dir)s; scgi_temp_path %(dir)s;
  upstream store { nchan_redis_server %(url)s; }
  server {
    listen 127.0.0.1:%(port)d;
    location = /jobs {
      nchan_pubsub;
      nchan_channel_id jobs;
      nchan_redis_pass store;
      nchan_message_buffer_length 100000;
    }
  }
}
"""
PR_SET_PDEATHSIG = 1


def start_nginx():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    directory = tempfile.mkdtemp(dir=os.environ["APP_DIR"])
    config = os.path.join(directory, "nginx.conf")
    with open(config, "w") as file:
        file.write(CONFIG % {"dir": directory, "url": URL, "port": port})

    def end_with_parent():
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)

    return subprocess.Popen(["nchan-nginx", "-p", directory, "-c", config], preexec_fn=end_with_parent), port


def request(method, body=None, headers={}):
    if nginx.poll() is not None:
        sys.exit(f"nginx has exited with {nginx.returncode}")
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
    try:
        connection.request(method, "/jobs", body, headers)
        response = connection.getresponse()
        if response.status >= 300:
            raise http.client.HTTPException(f"status {response.status}")
        return response.read().decode(), response.headers
    finally:
        connection.close()


nginx, port = start_nginx()
if sys.argv[1] == "produce":
    produce(lambda job: request("POST", str(job)))
position = {}
while True:
    try:
        job, headers = request("GET", headers=position)
    except (OSError, http.client.HTTPException) as error:
        print(f"the poll failed: {error!r}", flush=True)
        time.sleep(0.1)
        continue
    record("done", job)
    position = {"If-Modified-Since": headers["Last-Modified"], "If-None-Match": headers["Etag"]}
