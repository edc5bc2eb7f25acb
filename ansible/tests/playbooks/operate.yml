---
# After examples.yml. Needs `down`, the address of a node that does not answer.
- name: Change, look, move, save and delete
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Say what a change of one setting would do
      ballast.lb.pool:
        name: web
        algorithm: p2c
      check_mode: true
      diff: true
      register: change
      failed_when: >-
        change is not changed or change.resource.spec.members | length != 2
        or change.diff.before.spec.algorithm != 'least_connections' or change.diff.after.spec.algorithm != 'p2c'

    - name: Give a monitor another type
      ballast.lb.monitor:
        name: alive
        type: tcp
      register: change
      failed_when: change is not changed or change.resource.spec.interval_ms != 2000

    - name: Add a member with another weight
      ballast.lb.pool_member:
        pool: web
        address: 192.0.2.23
        port: 8080
        weight: 3
      register: change
      failed_when: change is not changed or change.member.weight != 3

    - name: Refuse to drain a member that the pool needs
      ballast.lb.pool_member: {pool: web, member: "192.0.2.21:8080", state: drained, min_healthy: 3}
      register: change
      failed_when: change.code | default('') != 'too_few_healthy_members'

    - name: Refuse to drain a member that does not exist, also in check mode
      ballast.lb.pool_member: {pool: web, member: nobody, state: drained}
      check_mode: true
      register: change
      failed_when: change.code | default('') != 'not_found'

    - name: Disable a machine in all its pools, twice
      ballast.lb.server: {address: 192.0.2.23, state: disabled}
      loop: [true, false]
      register: taken
      failed_when: taken.changed != item or taken.server.state != 'idle'

    - name: Enable the members that were in service
      ballast.lb.server:
        address: 192.0.2.23
        state: enabled
        members: "{{ taken.results[0].taken_out }}"
        wait: false
      register: change
      failed_when: "change.previous_states != {'dns/192.0.2.23:53': 'disabled', 'web/192.0.2.23:8080': 'disabled'}"

    - name: Read the machine's state
      ballast.lb.server_info: {address: 192.0.2.23}
      register: listed
      failed_when: listed.servers[0].state != 'in_service'

    - name: Search for a request that was never sent
      ballast.lb.request_info: {request_id: unknown, status: 5xx}
      register: listed
      failed_when: listed.requests != [] or listed.is_truncated

    - name: Add a member that has a name
      ballast.lb.pool_member: {pool: web, member: spare, address: 192.0.2.24, port: 8080, state: drained}

    - name: Remove it by its address
      ballast.lb.pool_member: {pool: web, address: 192.0.2.24, port: 8080, state: absent}
      register: change
      failed_when: change is not changed or change.diff.before.name != 'spare'

    - name: Take the shares of a split from a variable
      ballast.lb.policy:
        name: canary
        labels: {tier: 1}
        rules:
          - name: split
            request_headers: {set: {X-Version: 2}}
            action:
              split:
                pools: [{pool: web, percent: "{{ 100 - share | int }}"}, {pool: shop, percent: "{{ share }}"}]
      vars: {share: "10"}
      check_mode: true
      register: change
      failed_when: change.resource.spec.rules.0.action.split.pools.1.percent != 10

    - name: Find the files of ballastctl export --split
      ansible.builtin.find: {paths: "{{ playbook_dir }}/exported", patterns: "*.yaml", recurse: true}
      register: exported

    - name: Apply them, which changes nothing
      ballast.lb.config:
        declaration: >-
          {{ query('ansible.builtin.file', *exported.files | map(attribute='path')) | map('from_yaml') | list }}
      register: change
      failed_when: change is changed or change.resources | length != 2

    - name: Clean up after a pool that is gone
      ballast.lb.pool_member:
        pool: gone
        member: 192.0.2.23:8080
        state: absent
      register: change
      failed_when: change is failed or change is changed

    - name: Declare a pool whose port is a text, as templates make it
      ballast.lb.config:
        declaration:
          pools:
            - name: passing
              labels: {made-by: config}
              spec:
                members: [{address: 192.0.2.21, port: "{{ 8000 + 80 }}"}]
      register: change
      failed_when: change is not changed

    - name: Read it
      ballast.lb.resource_info:
        kind: pool
        labels:
          made-by: config
        status: true
      register: found
      failed_when: found.resources | map(attribute='name') != ['passing'] or 'nodes' not in found.resources.0.status

    - name: Delete what the declaration no longer has
      ballast.lb.config:
        declaration:
          pools: []
        prune: true
        allow_empty: true
        label: made-by=config
      register: change
      failed_when: change.resources | map(attribute='action') != ['delete']

    - name: Wait until every node works with that
      ballast.lb.wait:
        nodes: [lb1, lb2, witness]
        index: "{{ change.index }}"

    - name: Convert an HAProxy configuration, without masking its private key or variables
      ballast.lb.import_info:
        files:
          haproxy.cfg: |
            listen legacy
              mode http
              bind :18443 ssl crt /etc/haproxy/shop.pem
              server one "192.0.2.21:${PORT}"
          shop.pem: "{{ query('ansible.builtin.file', 'shop.pem', 'shop.key') | join('\n') }}"
        variables: {PORT: 8080}
        prefix: old-
        labels: {made-by: import}
      register: imported
      failed_when: >-
        imported is changed or imported.report.product != 'haproxy' or imported.report.summary.denied != 0
        or imported.report.entries | length != 4 or imported.configuration.pools.0.spec.members.0.port != 8080

    - name: Apply the result
      ballast.lb.config:
        declaration: "{{ imported.configuration }}"
      register: change
      failed_when: change is failed or change.resources | map(attribute='action') != ['create'] * 3

    - name: Delete the imported resources
      ballast.lb.config:
        declaration: {certificates: [], pools: [], virtual_servers: []}
        prune: true
        allow_empty: true
        label: made-by=import
        delete_max_percent: 100
      register: change
      failed_when: change is failed or change.resources | map(attribute='action') != ['delete'] * 3

    - name: Ban a client and lift the ban, twice each
      ballast.lb.ban:
        virtual_server: site
        network: 203.0.113.7
        state: "{{ item.0 }}"
      loop: [[present, true], [present, false], [absent, true], [absent, false]]
      register: ban
      failed_when: ban is failed or ban.changed != item.1

    - name: Create a pool for a new version
      ballast.lb.pool: {name: blog-v2}

    - name: Start, abort and finish a rollout, twice each
      ballast.lb.rollout: {site: blog, pool: blog-v2, steps: [20], state: "{{ item.0 }}"}
      loop: [[running, true], [running, false], [aborted, true], [aborted, false], [finished, true], [finished, false]]
      register: release
      failed_when: release is failed or release.changed != item.1 or release.rollout.settings.steps != [20]

    - name: Delete the pool of the new version
      ballast.lb.pool: {name: blog-v2, state: absent}

    - name: Create a deny list
      ballast.lb.region: {name: blocked}

    - name: Block a network and unblock it, twice each
      ballast.lb.incident_action:
        action: block
        name: blocked
        network: 203.0.113.7
        duration_s: 600
        state: "{{ item.0 }}"
      loop: [[present, true], [present, false], [absent, true], [absent, false]]
      register: blocking
      failed_when: blocking is failed or blocking.changed != item.1

    - name: Delete the deny list
      ballast.lb.region: {name: blocked, state: absent}

    - name: Explain an allowed and a denied mesh call
      ballast.lb.mesh_call_info: {service: orders, from: storefront, method: "{{ item.0 }}", path: /orders/1}
      loop: [[GET, true], [POST, false]]
      register: call
      failed_when: call.allowed != item.1 or call.explanation.local_port != 9001

    - name: Create an enrollment token
      ballast.lb.mesh_token: {service: orders, single_use: true}
      register: enrollment
      failed_when: enrollment.secret is not match('blsm_')
      no_log: true

    - name: Rotate the mesh's CA
      ballast.lb.mesh_ca: {state: rotated}
      register: rotated
      failed_when: rotated.rotation.step != 'switched' or rotated.rotation.old_tokens | length != 1

    - name: Retire the old CA, once
      ballast.lb.mesh_ca: {state: finished, force: true}
      loop: [true, false]
      register: change
      failed_when: change.changed != item or change.ca_fingerprint != rotated.ca_fingerprint

    - name: Refuse to revoke a workload that does not exist
      ballast.lb.mesh_workload: {service: orders, name: nobody, state: revoked}
      register: change
      failed_when: change.code | default('') != 'not_found'

    - name: List connections on all nodes
      ballast.lb.connection_info:
        client: 203.0.113.0/24
        connection_state: established
        synced: true
      register: listed
      failed_when: listed.connections != [] or listed.errors != [] or listed is changed

    - name: See who owns the floating address
      ballast.lb.cluster_info:
      register: cluster
      until: cluster.ha.groups.0.owners | length == 1
      retries: 30
      delay: 1

    - name: Move it to the other node
      ballast.lb.failover:
        node: "{{ cluster.ha.groups.0.owners.0 }}"
      register: change
      failed_when: change.moves | map(attribute='group') != ['blue']

    - name: Leave it there
      ballast.lb.failover:
        group: blue
        to: "{{ change.moves.0.to }}"
      register: change
      failed_when: change is changed

    - name: Save everything
      ballast.lb.backup:
        dest: "{{ playbook_dir }}/ballast.age"
        passphrase: a passphrase for the suite alone

- name: Be told what is wrong
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Go on with the next node where one is down
      ballast.lb.resource_info:
        api_url: ["{{ down }}", "{{ lookup('ansible.builtin.env', 'BALLAST_URL') | split(',') | first }}"]
        kind: pool

    - name: Ask a node that is down
      ballast.lb.resource_info:
        api_url: "{{ down }}"
        kind: pool
        timeout: 1
      register: answer
      failed_when: answer.msg is not search('cannot reach any node.*refused') or answer.code != 'no_response'

    - name: Use a wrong token
      ballast.lb.resource_info:
        token: wrong
        kind: pool
      register: answer
      failed_when: answer.msg is not search('the token was rejected')

    - name: Use a token that ends with a line break
      ballast.lb.cluster_info:
        token: "{{ vault_ballast_token }}\n"

    - name: Change a node that does not exist
      ballast.lb.node: {name: lb9, capacity: 2}
      register: answer
      failed_when: answer.msg is not search('node lb9 does not exist.*lb1')

    - name: Trust another authority
      ballast.lb.resource_info:
        ca_cert: "{{ playbook_dir }}/files/shop.pem"
        kind: pool
      register: answer
      failed_when: answer.msg is not search('certificate is not trusted')

    - name: Give a member a port that there is not
      ballast.lb.pool:
        name: web
        members:
          - {address: 192.0.2.21, port: 80800}
      register: answer
      failed_when: answer.msg is not search('members.0..port')
