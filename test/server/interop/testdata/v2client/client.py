"""Uses python3-etcd against the endpoint in its argument, after main.go has enabled authentication."""
import sys
from urllib.parse import urlparse

import etcd

url = urlparse(sys.argv[1])
client = etcd.Client(host=url.hostname, port=url.port, username="root", password="secret", allow_reconnect=True)
print("leader", client.leader["name"], len(client.members))

first = client.write("/py/a", "é&=1", prevExist=False)
print(client.read("/py/a", quorum=True).value == "é&=1", first.newKey)
try:
    client.test_and_set("/py/a", "2", "wrong")
except etcd.EtcdCompareFailed:
    print("compare failed")
client.write("/py/b", "2", ttl=1)
print([client.watch("/py", index=first.modifiedIndex + i, recursive=True, timeout=0).action for i in range(3)])

lock = etcd.Lock(client, "job")
print("locked", lock.acquire(lock_ttl=600), etcd.Lock(client, "job").acquire(blocking=False))
lock.release()
try:
    etcd.Client(host=url.hostname, port=url.port).write("/py/a", "guest")
except etcd.EtcdInsufficientPermissions:
    print("guest refused")
