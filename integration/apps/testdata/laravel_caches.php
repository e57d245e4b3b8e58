<?php
// Stores a job, a lock and a session, floods and clears the cache, and prints what is left after each step.
// The configuration reads the environment as a new Laravel application does.
require 'Illuminate/autoload.php';
require 'Predis/autoload.php';

function connection(string $variable, int $default): array
{
    $database = getenv($variable);
    return ['url' => getenv('REDIS_URL'), 'database' => $database === false ? $default : $database];
}

$app = new Illuminate\Foundation\Application(sys_get_temp_dir());
$app->instance('config', new Illuminate\Config\Repository([
    'database' => ['redis' => [
        'client' => 'predis',
        'options' => ['prefix' => 'laravel_database_'],
        'default' => connection('REDIS_DB', 0),
        'cache' => connection('REDIS_CACHE_DB', 1),
    ]],
    'cache' => [
        'default' => 'redis',
        'prefix' => 'laravel_cache',
        'stores' => ['redis' => ['driver' => 'redis', 'connection' => 'cache', 'lock_connection' => 'default']],
    ],
    'queue' => ['default' => 'redis', 'connections' => ['redis' => ['driver' => 'redis', 'connection' => 'default', 'queue' => 'default']]],
    'session' => ['driver' => 'redis', 'connection' => null, 'lifetime' => 120, 'cookie' => 'session'],
]));
$app->register(Illuminate\Filesystem\FilesystemServiceProvider::class);
$app->register(Illuminate\Redis\RedisServiceProvider::class);
$app->register(Illuminate\Cache\CacheServiceProvider::class);
$app->register(Illuminate\Queue\QueueServiceProvider::class);
$app->register(Illuminate\Session\SessionServiceProvider::class);

$app['queue']->push('Work', ['job' => 1]);
$app['cache']->lock('report', 3600)->get();
$session = $app['session']->driver();
$session->put('user', 'signed in');
$session->save();

$report = function (string $step) use ($app, $session): void {
    $lock = $app['cache']->lock('report', 3600);
    $held = !$lock->get();
    if (!$held) {
        $lock->release();
    }
    $signedIn = str_contains($session->getHandler()->read($session->getId()), 'signed in');
    printf("%s: jobs=%d locks=%d sessions=%d\n", $step, $app['queue']->size(), $held, $signedIn);
};

$value = random_bytes(32 << 10);
for ($i = 0; $i < (int) $argv[1] / strlen($value); $i++) {
    $app['cache']->forever("page:$i", $value);
}
$report('flooded');

$clear = new Illuminate\Cache\Console\ClearCommand($app['cache'], $app['files']);
$clear->setLaravel($app);
$clear->run(new Symfony\Component\Console\Input\ArrayInput([]), new Symfony\Component\Console\Output\NullOutput());
$report('cleared');
