<?php
// Laravel's Redis queue with the default key prefix. It follows the protocol of harness.py.
require 'Illuminate/autoload.php';
require 'Predis/autoload.php';

function path($name) { return getenv('APP_DIR') . "/$name"; }
function record($name, $job) { file_put_contents(path($name), "$job\n", FILE_APPEND); }

class Work
{
    public function fire($job, $data)
    {
        record('done', $data['job']);
        $job->delete();
    }
}

class Queue extends Illuminate\Queue\RedisQueue
{
    // fill appends jobs in batches, which leaves the keys as that many calls of push would.
    public function fill($count)
    {
        foreach (array_chunk(range(1, $count), 1000) as $jobs) {
            $name = $this->getQueue(null);
            $payload = fn ($job) => $this->createPayload('Work', $name, ['job' => $job, 'text' => bin2hex(random_bytes(400))]);
            $this->getConnection()->rpush($name, array_map($payload, $jobs));
            $this->getConnection()->rpush("$name:notify", array_fill(0, count($jobs), 1));
        }
    }
}

function connect()
{
    $container = new Illuminate\Container\Container;
    $settings = ['options' => ['prefix' => 'laravel_database_'], 'default' => ['url' => getenv('REDIS_URL')]];
    $queue = new Queue(new Illuminate\Redis\RedisManager($container, 'predis', $settings), 'default', null, 10);
    $queue->setContainer($container);
    return $queue;
}

$queue = connect();
if ($argv[1] === 'fill') {
    $queue->fill((int) $argv[2]);
    exit;
}
for ($job = 1; ; $job++) {
    try {
        if ($argv[1] === 'work') {
            ($next = $queue->pop()) ? $next->fire() : usleep(20000);
            continue;
        }
        usleep(20000);
        clearstatcache();
        if (file_exists(path('pause'))) {
            record('paused', $job);
        } else {
            $queue->push('Work', ['job' => $job]);
            record('accepted', $job);
        }
    } catch (Throwable $error) {
        echo $error->getMessage(), "\n";
        if ($argv[1] !== 'work') record('failed', $job);
        usleep(100000);
        $queue = connect();
    }
}
