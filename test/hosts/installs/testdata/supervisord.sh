# supervisord is the unit, and etcd is its command. Its Python package is that of the machine that runs the test.
install /srv/etcd/etcd /usr/local/bin
for program in supervisord supervisorctl; do
	printf '#!/usr/bin/python3\nimport sys\nsys.path.append("/opt/python")\nfrom supervisor.%s import main\nmain()\n' \
		$program >/usr/bin/$program
	chmod 755 /usr/bin/$program
done
mkdir -p /etc/supervisor/conf.d
cat >/etc/supervisor/supervisord.conf <<END
[supervisord]
[unix_http_server]
file=/run/supervisor.sock
[rpcinterface:supervisor]
supervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface
[supervisorctl]
serverurl=unix:///run/supervisor.sock
[include]
files=conf.d/*.conf
END
cat >/etc/supervisor/conf.d/etcd.conf <<END
[program:etcd]
command=/usr/local/bin/etcd --name kv --data-dir /var/lib/etcd
  --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://$ADDRESS:2379
autorestart=true
END
cat >/etc/systemd/system/supervisor.service <<END
[Service]
ExecStart=/usr/bin/supervisord -n -c /etc/supervisor/supervisord.conf
KillMode=process
[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload
systemctl enable --quiet --now supervisor
