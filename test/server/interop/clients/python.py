"""Does with Debian's python3-etcd3 what main.go beside it does with the Go client, as far as it
goes: that one knows one address, and leaves it to its user to go on elsewhere and to watch again.

    python.py ENDPOINT,... PREFIX
"""
import sys
import time

import etcd3
import grpc

hosts = [url.split("//")[1].split(":")[0] for url in sys.argv[1].split(",")]
prefix = sys.argv[2]


def connect(**login):
    return etcd3.client(host=hosts[0], timeout=5, **login)


def tried(what, call):
    """Prints what came of a call, or the server's words."""
    try:
        print(what + ":", call())
    except grpc.RpcError as err:
        print(what + ":", err.details())
    except etcd3.exceptions.Etcd3Exception as err:
        print(what + ":", type(err).__name__)


def ready():
    print("ready", flush=True)
    return sys.stdin.readline().strip()


def keys(cli):
    for key in "abc":
        cli.put(prefix + key, "1")
    tried("get", lambda: [(v, m.key.decode()[len(prefix):]) for v, m in cli.get_prefix(prefix, sort_order="descend")])
    a, do = prefix + "a", cli.transactions
    for _ in range(2):
        tried("txn", lambda: cli.transaction([do.value(a) == "1"], [do.put(a, "2")], [do.get(a)])[0])
    tried("delete", lambda: cli.delete(prefix + "b"))
    tried("members", lambda: [len(m.client_urls) for m in cli.members])
    with cli.lock(prefix + "lock", ttl=60) as lock:
        tried("locked", lock.is_acquired)
        tried("second lock", lambda: cli.lock(prefix + "lock").acquire(timeout=0))
    tried("locked", lock.is_acquired)


def restarts():
    """Writes through who is there, and watches from where it was when the watch broke."""
    n, seen, lease = 0, 0, None
    while (line := ready()) != "all back":
        n += 1
        while True:
            try:
                cli = connect()
                cli.put_if_not_exists(prefix + "watched%d" % n, line)
                lease = lease or cli.lease(300)
                lease.etcd_client = cli
                lease.refresh()
                events, cancel = cli.watch_prefix(prefix + "watched", start_revision=seen + 1)
                event = next(events)
                cancel()
                break
            except (etcd3.exceptions.Etcd3Exception, grpc.RpcError):
                hosts.append(hosts.pop(0))
                time.sleep(0.05)
        seen = event.mod_revision
        print("event", event.key.decode()[len(prefix):], event.value)


keys(connect())
restarts()
ready()
client = connect()
tried("watch a", lambda: next(client.watch(prefix + "a", start_revision=2)[0]))
ready()
tried("get a", lambda: client.get(prefix + "a")[0])
tried("connect", lambda: connect(user="u", password="wrong"))
# With the right one it would send its token over TLS only: so wants gRPC for Python.
