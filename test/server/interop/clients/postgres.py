"""Two nodes of a PostgreSQL cluster as Patroni keeps them: its own code at the JSON gateway, and
nothing of PostgreSQL. One leads, the other follows what it says, and takes over.

    postgres.py ENDPOINT,... PREFIX
"""
import sys

from patroni.dcs import get_dcs
from patroni.exceptions import DCSError


def node(name, **more):
    """Its lease has to outlast the wait for the slowest of the other clients, in which it renews nothing."""
    return get_dcs({
        "scope": "db", "namespace": sys.argv[2], "name": name, "ttl": 300, "loop_wait": 10, "retry_timeout": 10,
        "etcd3": {"hosts": [url.split("//")[1] for url in sys.argv[1].split(",")], "username": "u", "password": "p", **more},
    })


def ready():
    print("ready", flush=True)
    return sys.stdin.readline().strip()


def until(call):
    """Patroni's loop: what fails is tried again in the next round."""
    while True:
        try:
            if result := call():
                return result
        except DCSError:
            pass


def heard(dcs, lsn):
    """Waits as a replica does, woken by the watch, until it has heard of that position."""
    until(lambda: dcs.get_cluster().last_lsn == lsn or dcs.watch(None, 1) and False)


def told():
    """The leader renews its lease and says how far it is, and the replica hears of it."""
    global lsn
    lsn += 1
    until(lambda: one.get_cluster() and one.update_leader(lsn))
    heard(two, lsn)
    print("the replica knows", lsn)


one, two, lsn = node("one"), node("two"), 0
print("initialize", one.initialize(sysid="1"), two.initialize(sysid="2"))
print("members", one.touch_member({"role": "master"}), two.touch_member({"role": "replica"}))
print("leader", one.attempt_to_acquire_leader(), two.attempt_to_acquire_leader())
while ready() != "all back":
    told()
ready()
told()
print("given up", bool(one.delete_leader(lsn)))
until(lambda: two.get_cluster().is_unlocked())
print("taken over", two.attempt_to_acquire_leader())
until(lambda: not one.get_cluster().is_unlocked())
print("leader", one.get_cluster().leader.name, sorted(m.name for m in one.get_cluster().members))
ready()
# It asks for the members before it logs in, which is refused: here it does not ask.
one = node("one", use_proxies=True)
print("logged in", one.touch_member({"role": "replica"}), one.get_cluster().leader.name)
