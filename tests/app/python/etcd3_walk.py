"""Debian's python3-etcd3, as people use it, against whatever speaks etcd's API: a store that holds
nothing yet. Says what it saw, without what differs from run to run (ids, times).

    etcd3_walk.py HOST:PORT kv|txn|lease|watch|compaction|maintenance|members|auth [CA]
"""
import io
import itertools
import json
import queue
import sys

import etcd3


def connect(**more):
    host, port = sys.argv[1].split(':')
    return etcd3.client(host=host, port=int(port), timeout=20, **more)


def say(*words):
    words = [w.decode('latin-1') if isinstance(w, bytes) else w for w in words]
    print(*(w if isinstance(w, str) else json.dumps(w, default=lambda b: b.decode('latin-1'))
            for w in words))


def refused(call, *args, **kwargs):
    """What went wrong, in the server's words: some of the library's exceptions hide them."""
    try:
        call(*args, **kwargs)
        return 'accepted'
    except Exception as e:
        e = e.__context__ or e
        return f'{e.code().name}: {e.details()}' if hasattr(e, 'code') else type(e).__name__


def keys(pairs):
    return [meta.key for _, meta in pairs]


def values(pairs):
    return [value for value, _ in pairs]


def told(event):
    return [type(event).__name__, event.key, event.value, event.prev_value, event.mod_revision]


def say_events(events, count):
    for event in itertools.islice(events, count):
        say(*told(event))


def kv(c):
    say('missing', c.get('a'))
    c.put('a', '1')
    say('put', c.put('a', '2', prev_kv=True).prev_kv.value)
    value, meta = c.get('a')
    say('get', value, meta.create_revision, meta.mod_revision, meta.version, meta.lease_id)
    say('serializable', c.get('a', serializable=True)[0])
    for key, value in (('p/2', ''), ('p/1', 'z'), ('p/3', ''), ('p/2', 'y'), ('p/3', ''),
                       ('p/3', b'\0\xff'), ('q', '')):
        c.put(key, value)
    say('prefix', values(c.get_prefix('p/')), values(c.get_prefix('p/', keys_only=True)))
    say('range', keys(c.get_range('a', 'p/3')))
    for target in 'key', 'version', 'create', 'mod', 'value':
        say('by', target, *(keys(c.get_prefix('p/', sort_order=order, sort_target=target))
                            for order in ('ascend', 'descend')))
    say('all', keys(c.get_all(sort_order='descend')))
    say('once', c.put_if_not_exists('a', 'x'), c.put_if_not_exists('new', 'x'))
    say('replaced', c.replace('a', 'x', 'y'), c.replace('a', '2', '3'), c.get('a')[0])
    say('deleted', c.delete('none'), c.delete('new'), c.delete_prefix('p/').deleted)
    say('deleted', c.delete('a', prev_kv=True, return_response=True).prev_kvs[0].value)
    say('no key', refused(c.put, '', 'x'))
    c.put('big', 'x' * 1500000)
    say('big', len(c.get('big')[0]), refused(c.put, 'big', 'x' * 1600000))


def txn(c):
    t = c.transactions
    once = dict(compare=[t.create('k') == 0, t.version('k') < 1, t.mod('k') == 0],
                success=[t.put('k', 'v'), t.get('k')],
                failure=[t.get('k'), t.delete('k', prev_kv=True)])
    done, (put, got) = c.transaction(**once)
    say('first', done, put.response_put.header.revision, values(got))
    done, (got, gone) = c.transaction(**once)
    say('second', done, values(got), gone.response_delete_range.prev_kvs[0].value)
    say('no value', c.transaction(compare=[t.value('k') != 'v'], success=[], failure=[]))
    c.put('r/1', '1')
    c.put('r/2', '2')
    done, (got,) = c.transaction(compare=[etcd3.transactions.Version('r/', 'r0') > 0],
                                 success=[t.get('r/', 'r0')], failure=[])
    say('range', done, values(got))
    inner = t.txn(compare=[t.value('r/1') > '0'], success=[t.put('in', '')],
                  failure=[t.put('out', '')])
    done, (response,) = c.transaction(compare=[], success=[inner], failure=[])
    say('nested', done, response.response_txn.succeeded, keys(c.get_all()))
    for name, ops in ('twice', [t.put('x', '1'), t.put('x', '2')]), ('many', [t.get('x')] * 129):
        say(name, refused(c.transaction, compare=[], success=ops, failure=[]))


def lease(c):
    held = c.lease(60)
    say('granted', held.ttl, held.granted_ttl, 58 <= held.remaining_ttl <= 60,
        c.lease(60, lease_id=7).id)
    c.put('a', '1', held)
    c.put('b', '2', lease=held)
    say('held', sorted(held.keys), c.get('a')[1].lease_id == held.id)
    say('refreshed', [r.TTL for r in held.refresh()])
    held.revoke()
    say('revoked', keys(c.get_all()), held.granted_ttl, held.remaining_ttl)
    say('lost', [r.TTL for r in held.refresh()], refused(c.put, 'c', '3', held))
    say('lost', refused(held.revoke))
    say('taken', refused(c.lease, 60, lease_id=7))
    brief = c.lease(1)  # the shortest there is; it ends by itself
    events, stop = c.watch('brief')
    c.put('brief', 'x', brief)
    say('brief', brief.ttl)
    say_events(events, 2)
    stop()
    lock = c.lock('one', ttl=10)
    say('locked', lock.acquire(), lock.is_acquired(), c.lock('one').is_acquired(),
        [r.TTL for r in lock.refresh()], keys(c.get_all()))
    say('released', lock.release(), lock.is_acquired(), lock.release())
    with c.lock('two') as lock:
        say('within', lock.is_acquired())
    say('after', lock.is_acquired())


def watch(c):
    # Several on the one stream, each with its own way to hear.
    one, stop_one = c.watch('a')
    many, stop_many = c.watch_prefix('p/', prev_kv=True)
    heard = queue.Queue()
    callbacks = [c.add_watch_callback('a', heard.put, range_end='b'),
                 c.add_watch_prefix_callback('p/', heard.put)]
    t = c.transactions
    for change in (lambda: c.put('a', '1'), lambda: c.put('p/1', 'x'),
                   lambda: c.transaction([], [t.put('p/2', 'y'), t.delete('p/1')], [])):
        change()
        say('heard', *(told(e) for e in heard.get().events))
    for each in callbacks:
        c.cancel_watch(each)
    c.delete('a')
    c.put('p/2', 'z')
    say_events(one, 2)
    say_events(many, 4)
    stop_one()
    stop_many()
    say('stopped', list(one), heard.empty())
    c.get('a')  # so that this node has heard of it all
    past, stop = c.watch_prefix('p/', start_revision=3, prev_kv=True)
    say_events(past, 4)
    stop()
    responses, stop = c.watch_response('p/1', start_revision=4)
    response = next(responses)
    say('response', response.header.revision, [told(e) for e in response.events])
    stop()
    late, stop = c.watch('late', start_revision=8)
    for value in '7', '8':
        c.put('late', value)
    say_events(late, 1)
    stop()
    say('once', told(c.watch_once('a', start_revision=1)))
    say('once', told(c.watch_prefix_once('p/', start_revision=4)))
    say('silence', refused(c.watch_once, 'a', timeout=0.1))


def compaction(c):
    for value in '2', '3', '4', '5':
        c.put('k', value)
    say('future', refused(c.compact, 6))
    say('compacted', refused(c.compact, 3), refused(c.compact, 4, physical=True))
    say('again', refused(c.compact, 3))
    events, _ = c.watch('k', start_revision=2)
    try:
        next(events)
    except etcd3.exceptions.RevisionCompactedError as e:
        say('watch', e.compacted_revision)
    # The stream goes on.
    events, stop = c.watch('k', start_revision=4)
    say_events(events, 2)
    stop()


def maintenance(c):
    def seen(alarms):
        return [(a.alarm_type, a.member_id) for a in alarms]

    c.put('k', 'v' * 4096)
    status = c.status()
    me = status.leader
    say('status', status.version.split('.')[0], status.db_size > 4096, status.raft_index > 0,
        status.raft_term > 0, me.id in [m.id for m in c.members])
    say('hash', c.hash() > 0)
    c.defragment()
    file = io.BytesIO()
    c.snapshot(file)
    say('snapshot', len(file.getvalue()) > 4096, len(file.getvalue()) % 512)
    say('raised', seen(c.create_alarm()), seen(c.list_alarms()))
    say('full', refused(c.put, 'k', 'v'))
    say('full', refused(c.lease, 60), c.get('k')[1].version)
    say('disarmed', seen(c.disarm_alarm()), seen(c.list_alarms()), seen(c.disarm_alarm()))
    say('of one', len(c.create_alarm(me.id)), len(list(me.active_alarms)),
        len(c.disarm_alarm(me.id)))


def members(c):
    """Of three, which go on when a fourth is added that never comes."""
    say('members', len(list(c.members)),
        all(m.name and m.peer_urls and m.client_urls for m in c.members))
    c.delete('nothing')  # separates membership changes; see changes_members() in as_etcd.cc
    say('known', refused(c.add_member, next(c.members).peer_urls))
    say('no url', refused(c.add_member, ['nonsense']))
    c.delete('nothing')
    new = c.add_member(['http://127.0.0.1:1'])
    say('added', new.name, list(new.peer_urls), list(new.client_urls), len(list(c.members)))
    c.delete('nothing')
    new.update(['http://127.0.0.1:2'])
    say('updated', [list(m.peer_urls) for m in c.members if m.id == new.id])
    c.delete('nothing')
    new.remove()
    c.delete('nothing')
    say('removed', len(list(c.members)), refused(new.remove))


def auth(ca):
    """Of root:rpw, and alice:apw who may do all to [a, b) and read c. Logins want TLS."""
    say('nobody', refused(connect(ca_cert=ca).get, 'a'))
    say('wrong', refused(connect, ca_cert=ca, user='alice', password='wrong'))
    root = connect(ca_cert=ca, user='root', password='rpw')
    alice = connect(ca_cert=ca, user='alice', password='apw')
    root.put('c', '1')
    alice.put('a', '1')
    say('alice', alice.get('a')[0], alice.get('c')[0], alice.replace('a', '1', '2'))
    for call in ((alice.put, 'c', '2'), (alice.get, 'd'), (alice.delete_prefix, 'd'),
                 (alice.put_if_not_exists, 'd', '2'), (alice.add_member, ['http://127.0.0.1:1'])):
        say('denied', refused(*call))
    events, stop = alice.watch('a', start_revision=2)
    say_events(events, 2)
    stop()
    held = alice.lease(60)
    alice.put('ab', '1', held)
    say('lease', list(held.keys), [r.TTL for r in held.refresh()])
    held.revoke()
    file = io.BytesIO()
    root.snapshot(file)
    root.defragment()
    say('root', len(file.getvalue()) % 512, root.status().version.split('.')[0])


if sys.argv[2] == 'auth':
    auth(sys.argv[3])
else:
    globals()[sys.argv[2]](connect())
