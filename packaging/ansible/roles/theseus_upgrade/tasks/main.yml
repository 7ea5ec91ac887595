# In a delegated task, variables such as ansible_host are the control node's, so the command is put together first.
- name: Read the settings
  ansible.builtin.set_fact:
    theseus_command: >-
      {{ [theseus_program, 'upgrade', theseus_login, '--output', 'json', '-f', inventory_hostname ~ '.yaml',
          '--cluster', inventory_hostname] + theseus_connection_flags }}

- name: Work on the control node
  delegate_to: localhost
  become: false
  vars:
    ansible_become: false # an inventory's variable would override the keyword
    theseus_target: "{{ theseus_to | default('', true) | string | regex_replace('^[vV]', '') }}"
  block:
    - name: Check the target
      ansible.builtin.assert:
        # Without quotes, 3.10 is read as 3.1.
        that: theseus_to != 3.1 and theseus_target is match('^(3[.][0-9]+([.][0-9]+)?)?$')
        fail_msg: theseus_to must be a version in quotes, such as "3.7" or "3.7.5"
        quiet: true

    - name: Check that the play has batches
      ansible.builtin.assert:
        that: ansible_play_batch != ansible_play_hosts_all or ansible_play_batch | length <= theseus_batch | int
        fail_msg: >-
          this play would upgrade all {{ ansible_play_batch | length }} clusters at once:
          give it "serial: 1" and "max_fail_percentage: 0", or raise theseus_batch
        quiet: true
      when: theseus_target != '' and not ansible_check_mode

    - name: Create the working directory
      ansible.builtin.file:
        path: "{{ theseus_directory }}"
        state: directory
        mode: "0700"
      when: not ansible_check_mode and theseus_target != ''

    - name: Read the versions
      ansible.builtin.command:
        argv: "{{ theseus_command }}"
        chdir: "{{ theseus_directory if theseus_directory is directory else omit }}"
      register: theseus_overview
      check_mode: false
      changed_when: false

    - name: Keep the versions
      ansible.builtin.set_fact:
        theseus_members: "{{ (theseus_overview.stdout | from_json).members }}"

    - name: Decide whether the cluster is past the target
      ansible.builtin.set_fact:
        theseus_left_alone: >-
          {{ theseus_target != '' and (theseus_members | selectattr('theseus', 'defined') | list | length > 0
             or theseus_members | selectattr('version', 'version', (theseus_target ~ '.999').split('.')[:3] | join('.'), '>')
                | list | length > 0) }}

    - name: Report the versions
      ansible.builtin.debug:
        msg: >-
          {{ inventory_hostname }} runs {{ theseus_members | map(attribute='version') | unique | join(', ') }}{{
          '; it is left alone, because a member is newer than the target or runs Theseus' if theseus_left_alone else '' }}

    - name: Upgrade
      ansible.builtin.command:
        argv: "{{ theseus_command + ['--to', theseus_target, '--dry-run' if ansible_check_mode else '--yes'] + theseus_upgrade_flags }}"
        chdir: "{{ theseus_directory if theseus_directory is directory else omit }}"
      register: theseus_run
      check_mode: false
      when: theseus_target != '' and not theseus_left_alone
      changed_when: theseus_run.rc == 0 and (theseus_run.stdout_lines[-1] | from_json).summary.result != 'nothing to do'
