<?php
// SPDX-License-Identifier: Apache-2.0
// The locks, limiters and caches of PHP. test_redis_libraries.py has the rules.
error_reporting(E_ALL & ~E_DEPRECATED);
require 'Illuminate/Cache/autoload.php';
require 'Illuminate/Redis/autoload.php';
require 'Symfony/Component/Cache/autoload.php';

$url = parse_url(getenv('REDIS_URL'));
$name = getenv('NAME');
$manager = new Illuminate\Redis\RedisManager(null, 'phpredis', [
    'default' => ['host' => $url['host'], 'port' => $url['port'], 'password' => $url['pass'] ?? null,
        'read_timeout' => 60]]);
$cache = new Illuminate\Cache\Repository(new Illuminate\Cache\RedisStore($manager, 'laravel'));
$limiter = new Illuminate\Cache\RateLimiter($cache);
$db = $manager->connection()->client();

function check(bool $holds): void
{
    $holds or throw new Exception('a check has failed');
}

// Prints the code of the exception that an application gets for a refusal. Later calls must work.
if ($argc > 1) {
    try {
        match ($argv[1]) {
            'putMany' => $cache->putMany(range(0, 100), 60),
            'tags' => $cache->tags('t')->put('a', 1, 60),
            'large' => $cache->put('a', str_repeat('x', 2 << 20), 60),
            'keys' => $db->eval("return redis.call('del', KEYS[1], KEYS[2])", ['a', 'b'], 2),
            'runaway' => $db->eval('while true do end'),
            'exec' => $db->multi()->set('a', str_repeat('x', 2 << 20))->expire('a', 60)->exec(),
        };
    } catch (RedisException $exception) {
        echo strtok($exception->getMessage(), ' ');
    }
    check($cache->put('after', $argv[1], 60) && $cache->get('after') === $argv[1]);
    exit;
}

$symfony = new Symfony\Component\Cache\Adapter\RedisAdapter($db, $name);
ini_set('session.save_handler', 'redis');
ini_set('session.save_path', "tcp://{$url['host']}:{$url['port']}?auth={$url['pass']}");
ini_set('redis.session.locking_enabled', '1');
ini_set('redis.session.lock_expire', '100');
ini_set('redis.session.lock_retries', '-1');
$libraries = [
    'lock:Laravel' => fn($library) => $cache->lock('lock', 100)->block(100,
        fn() => $db->set($library, $db->get($library) + 1)),
    // Laravel's limiter reads before it counts, so with any server it is exact only under a lock.
    'limiter:Laravel' => fn($library, $window) => $cache->lock($window . ':lock', 100)->block(100,
        fn() => $limiter->attempt($window, 4, fn() => $db->incr($library), 1000)),
    'lock:PHP-sessions' => function ($library) use ($db) {
        session_id('shared');
        check(session_start());
        $db->set($library, $_SESSION['n'] = ($_SESSION['n'] ?? 0) + 1);
        check(session_write_close());
    }];
for ($rounds = 1; !$db->exists('stop'); $rounds++) {
    foreach ($libraries as $library => $work) {
        $work($library, 'window' . intdiv($db->incr("tickets:$library") - 1, 10));
    }
    $cache->putMany(["$name:a" => $rounds, "$name:b" => 'b'], 100);
    // Both programs write these two keys, as Cache::flexible writes a value and its time.
    $cache->putMany(['value' => "$name:$rounds", 'created' => "$name:$rounds"], 100);
    check(count(array_unique($cache->many(['value', 'created']))) === 1);
    check($cache->get("$name:a") == $rounds && !$cache->add("$name:b", 'other', 100));
    check($symfony->save($symfony->getItem('a')->set($rounds)) && $symfony->getItem('a')->get() === $rounds);
    $db->incr($name);
}
