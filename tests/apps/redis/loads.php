<?php
// The PHP libraries under a load of redis_loads_test.py: php loads.php NAME PORT...
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';
require 'Predis/autoload.php';

error_reporting(E_ALL & ~E_DEPRECATED);
define('PORTS', array_map('intval', array_slice($argv, 2)));
[$count, $bulk, $read, $filler] = json_decode(file_get_contents('load.json'));
define('BATCHES', array_chunk(range(0, $count - 1), $bulk));
define('READ', $read);
define('FILLER', $filler);

function payload(int|string $name): string
{
    return "$name:" . FILLER;
}

function report(string $event, int|string $value): void
{
    echo "= $event $value\n";
}

function predis(Predis\Client $client): void
{
    foreach (BATCHES as $batch) {
        $transaction = $client->transaction();
        foreach ($batch as $n) {
            $transaction->hset('items', $n, payload($n));
        }
        $transaction->execute();
    }
    $fields = new Predis\Collection\Iterator\HashKey($client, 'items', null, 1000);
    report('stored', count(iterator_to_array($fields)));
    foreach ($client->hmget('items', range(0, READ - 1)) as $text) {
        report('attempt1', md5($text));
    }
    $client->del('items');
    report('left', $client->hlen('items'));
}

class Job
{
    public function __construct(public string $text, public int $due = 0)
    {
    }
}

function laravelQueue(string $driver, int $port): Illuminate\Queue\RedisQueue
{
    $container = new Illuminate\Container\Container();
    $servers = ['default' => ['host' => '127.0.0.1', 'port' => $port]];
    $redis = new Illuminate\Redis\RedisManager($container, $driver, $servers);
    $queue = new Illuminate\Queue\RedisQueue($redis);
    $queue->setContainer($container);
    return $queue;
}

function workOnce(Illuminate\Queue\RedisQueue $queue): void
{
    if (!$reserved = $queue->pop()) {
        usleep(100_000);
        return;
    }
    $job = unserialize($reserved->payload()['data']['command']);
    if (str_starts_with($job->text, 'retried:') && $reserved->attempts() === 1) {
        $reserved->release(1);
        return;
    }
    report(time() < $job->due ? 'early' : "attempt{$reserved->attempts()}", md5($job->text));
    $reserved->delete();
}

function laravel(string $driver): void
{
    [$producer, $worker] = array_map(fn ($port) => laravelQueue($driver, $port), PORTS);
    foreach (BATCHES as $batch) {
        $producer->bulk(array_map(fn ($n) => new Job(payload($n)), $batch));
    }
    report('stored', $worker->size());
    for ($n = 0; $n < READ; $n++) {
        workOnce($worker);
    }
    $producer->clear('default');
    $producer->push(new Job(payload('retried')));
    $producer->later(1, new Job(payload('delayed'), time() + 1));
    while ($worker->size() > 0) {
        workOnce($worker);
    }
    report('left', $producer->size());
}

match ($argv[1]) {
    'predis' => predis(new Predis\Client('tcp://127.0.0.1:' . PORTS[0])),
    'laravel_phpredis' => laravel('phpredis'),
    'laravel_predis' => laravel('predis'),
};
