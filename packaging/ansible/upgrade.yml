# Reports the etcd versions of the clusters in the group "etcd_clusters". It upgrades those that have theseus_to in
# batches, and begins no further batch after a failure. Each host of the inventory stands for one cluster.
#
# The keywords of a play do not see the inventory's variables, so the first play sorts the clusters into two groups.
# Those are in no fixed order, but their intersections with etcd_clusters are in the inventory's.
- name: Find the clusters that have a target
  hosts: etcd_clusters
  gather_facts: false
  tasks:
    - name: Group the clusters
      ansible.builtin.group_by:
        key: "{{ 'theseus_to_upgrade' if theseus_to | default('') else 'theseus_to_report' }}"
      changed_when: false

- name: Report the etcd versions
  hosts: "{{ 'etcd_clusters:&theseus_to_report' if 'theseus_to_report' in groups else '!all' }}"
  gather_facts: false
  roles:
    - theseus_upgrade

- name: Upgrade etcd
  hosts: "{{ 'etcd_clusters:&theseus_to_upgrade' if 'theseus_to_upgrade' in groups else '!all' }}"
  gather_facts: false
  strategy: linear # the free strategy ignores max_fail_percentage
  serial: >-
    {{ groups.theseus_to_upgrade | default([]) | map('extract', hostvars) | map(attribute='theseus_batch', default=1)
       | map('int') | min | default(1) }}
  max_fail_percentage: 0
  roles:
    - theseus_upgrade
