# The etcd to go to, such as "3.7" or "3.7.5". Without it, the role only reports.
theseus_to: ""
# How many clusters may be upgraded at a time.
theseus_batch: 1
# The program on the control node, and the directory for its inventories, backups and reports. Keep that directory.
theseus_program: theseus
theseus_directory: "{{ playbook_dir }}/theseus"
# The SSH login of one member's host. Theseus uses the control node's SSH configuration, and finds the other members.
theseus_login: >-
  {% set own = hostvars[inventory_hostname] -%}
  {% set user = own.ansible_ssh_user | default(own.ansible_user) | default('') -%}
  {% set host = own.ansible_ssh_host | default(own.ansible_host) | default(inventory_hostname) -%}
  {% set port = own.ansible_ssh_port | default(own.ansible_port) | default('') -%}
  ssh://{{ user ~ '@' if user else '' }}{{ '[' ~ host.strip('[]') ~ ']' if ':' in host else host }}{{ ':' ~ port if port else '' }}
# Flags with which to reach the cluster, such as [--password-file, FILE] or [--copy-secrets].
theseus_connection_flags: []
# Flags of the upgrade, such as [--releases, URL].
theseus_upgrade_flags: []
