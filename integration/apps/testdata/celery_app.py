from celery import Celery

from harness import URL, produce, record

app = Celery("celery_app", broker=URL, backend=URL)


@app.task(name="work")
def work(job):
    record("done", job)
    return job


if __name__ == "__main__":
    produce(work.delay)
