"""Debian's python3-redis, as people use it, against whatever speaks Redis's protocol: a store that
holds nothing yet. Says what it saw.

    redis_walk.py HOST:PORT strings|pipeline|transaction|events|documents
"""
import sys

import redis


def connect(**more):
    host, port = sys.argv[1].split(':')
    return redis.Redis(host=host, port=int(port), socket_timeout=20, **more)


def refused(call, *args, **kwargs):
    try:
        return call(*args, **kwargs)
    except redis.RedisError as e:
        return f'{type(e).__name__}: {e}'


def strings(r):
    print('ping', r.ping(), r.echo('hello'))
    print('set', r.set('a', '1'), r.get('a'), r.get('none'))
    print('bytes', r.set(b'\0\r\n\xff', bytes(range(256))), r.get(b'\0\r\n\xff') == bytes(range(256)))
    print('many', r.mset({'b': '2', 'c': '3'}), r.mget('a', 'none', 'c'))
    print('old', r.getset('a', '4'), r.getdel('a'), r.getdel('a'), r.set('b', '5', get=True))
    print('about', r.exists('b', 'b', 'none'), r.strlen('b'), r.type('b'), r.getrange('c', 0, -1))
    print('deleted', r.delete('b', 'none'), r.unlink('c'), r.dbsize())
    r.set('big', b'x' * 1_000_000)
    print('big', len(r.get('big')))
    print('text', connect(decode_responses=True).getrange('big', 0, 3))
    print('wrong', refused(r.execute_command, 'GET'), '|', refused(r.execute_command, 'NONSENSE', 'x'))


def pipeline(r):
    # In CP mode each change from writing to reading waits for a commit, so most runs are long.
    runs = [range(i, i + 1) for i in range(500)]
    runs += [range(i, i + 50) for i in range(500, 10_000, 50)]
    expected = []
    with r.pipeline(transaction=False) as p:
        for run in runs:
            for i in run:
                p.set(f'p:{i:04}', i)
            for i in run:
                p.get(f'p:{i:04}')
            expected += [True] * len(run) + [b'%d' % i for i in run]
        answers = p.execute()
    print('answers', len(answers), answers == expected)
    found = list(r.scan_iter('p:*', count=1000))
    print('scan', len(found), len(set(found)), len(list(r.scan_iter('p:00[1-2]?'))))
    print('keys', sorted(r.keys('p:000?'))[-1])
    with r.pipeline() as p:
        print('all at once', p.set('x', 1).mget('x', 'none').delete('x').exists('x').execute())


    with r.pipeline() as p:
        for i in range(3000):
            p.set('x', i)
        p.set('y', 1).setnx('y', 2) if compares(r) else p.get('y')
        print('again', p.set('x', 2).get('x').execute()[-2:])


def compares(r):
    """AP mode takes none, and says so."""
    try:
        return r.setnx('z', 1) is not None
    except redis.ResponseError:
        return False


def transaction(r):
    if not compares(r):
        return print('refused')
    print('once', r.set('t', 1, nx=True), r.set('t', 2, nx=True), r.set('none', 1, xx=True))
    print('many', r.msetnx({'u': 1, 't': 2}), r.setnx('u', 3))

    def add(p):
        value = int(p.get('t'))
        if value < 4:
            r.set('t', value + 1)  # somebody else is quicker
        p.multi()
        p.set('t', value * 100)

    print('watched', r.transaction(add, 't'), r.get('t'))


def events(r):
    """What subscribers hear of each command."""
    r.config_set('notify-keyspace-events', 'KEA')
    heard = connect(decode_responses=True).pubsub()
    heard.psubscribe('__keyevent@0__:*')
    heard.subscribe('__keyspace@0__:k')
    print('subscribed', [heard.get_message(timeout=20)['data'] for _ in range(2)])

    def until(last):
        said = []
        while not said or said[-1] != last:
            message = heard.get_message(timeout=20)
            said.append(message['channel'].split('__:')[1] + ' ' + message['data'])
        return said

    for line in '''set k v|set k v ex 100|persist k|getdel k|mset a 1 b 2|del a b none|incrby n 5|expire n 100
hset h a 1 b 2|hincrby h a 5|hdel h a x|hdel h b|sadd s a b|sadd s a|srem s x|srem s a b
zadd z 1 a 2 b|zincrby z 1 a|zrem z a b|pfadd p x y|pfadd p x|expire n -1'''.replace('\n', '|').split('|'):
        r.execute_command(*line.split())
        r.set('end', 1)
        print(line, until('set end')[:-1])
    r.set('short', 1, px=50)
    print('then', until('expired short'))
    heard.punsubscribe()
    print('left', heard.get_message(timeout=20)['data'])


def documents(r):
    json = r.json()
    cart = {'who': 'Ada', 'items': {'milk': 2, 'eggs': 12}, 'tags': ['new', {'x': None}], 'paid': False}
    print('set', json.set('cart', '$', cart), json.get('cart') == cart, json.get('none'))
    print('places', json.get('cart', '$.items.milk'), json.get('cart', '.items'), json.get('cart', '$.who', '$.none'))
    print('counted', json.numincrby('cart', '$.items.milk', 3), json.type('cart', '$.items.milk'))
    print('within', json.objkeys('cart', '$.items'), json.objlen('cart', '$.items'), json.mget(['cart', 'none'], '$.paid'))
    print('once', refused(json.set, 'cart', '$.who', 'Bob', nx=True))
    print('gone', json.delete('cart', '$.items.eggs'), json.clear('cart', '$.items'), json.get('cart', '$.items'))
    print('all', r.type('cart'), json.forget('cart'), r.exists('cart'))


{'documents': documents, 'strings': strings, 'pipeline': pipeline, 'transaction': transaction, 'events': events}[sys.argv[2]](connect())
