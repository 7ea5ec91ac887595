# A user without sudo starts etcd from a script.
install -d -o admin /home/admin/kv
install /srv/etcd/etcd /home/admin/kv
cat >/home/admin/kv/start.sh <<END
cd /home/admin/kv
nohup ./etcd --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://$ADDRESS:2379 >etcd.log 2>&1 &
echo \$! >pid
END
su admin -c 'sh /home/admin/kv/start.sh'
