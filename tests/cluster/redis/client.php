<?php
// SPDX-License-Identifier: Apache-2.0
// PHP's session handler for Redis. test_redis_clients.py has the rules.
set_error_handler(fn($level, $message) => throw new ErrorException($message));
$url = parse_url(getenv('REDIS_URL'));
ini_set('session.save_handler', 'redis');
ini_set('session.save_path', "tcp://{$url['host']}:{$url['port']}?auth={$url['pass']}");
$db = new Redis();
$db->connect($url['host'], $url['port']);
$db->auth($url['pass']);

function check(bool $holds): void
{
    $holds or throw new Exception('a check has failed');
}

for ($rounds = 1; !$db->exists('stop'); $rounds++) {
    session_id('ann');
    check(session_start() && ($_SESSION['n'] ?? 0) === $rounds - 1);
    $_SESSION['n'] = $rounds;
    check(session_write_close() && $db->ttl('PHPREDIS_SESSION:ann') > 0);
    check(session_start() && $_SESSION['n'] === $rounds && session_write_close());
    check($db->incr(getenv('NAME')) === $rounds);
}
check(session_start() && session_destroy() && !$db->exists('PHPREDIS_SESSION:ann'));
