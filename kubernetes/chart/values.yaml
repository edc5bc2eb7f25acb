# From `cargo xtask dist --image`. The tag defaults to the chart's appVersion.
image:
  repository: ballast
  tag: ""
imagePullSecrets: []

# Ballast inside Kubernetes, on the host network. Set either cluster.nodes or ballast.urls.
cluster:
  # TCP ports that Services and Gateways cannot use, because the nodes' own daemons listen on them on all addresses.
  reservedPorts: [22, 2379, 2380, 6443, 7400, 7443, 10250, 10256]
  # The Kubernetes nodes that run ballastd, such as {name: worker-1, address: 192.0.2.11}. Three or more tolerate a
  # failure. An entry can have its own `config`.
  nodes: []
  # The settings of the traffic group that holds `addresses`. No other VRRP router on the network may use its ID.
  trafficGroup:
    virtual_router_id: 151
  # Settings for node.toml, such as `log: {access_log: stdout}`. The chart sets the name, state_dir and listen addresses.
  config:
    # An unprivileged container cannot mount a BPF file system.
    kernel: {pin_dir: ""}
  # The directory on each node for its keys and the configuration. Uninstalling the chart keeps it.
  stateDirectory: /var/lib/ballast-kubernetes
  apiPort: 7443
  clusterPort: 7400
  # The pause between nodes in a rolling update.
  minReadySeconds: 20
  # Default uses the node's resolver. ClusterFirstWithHostNet also resolves the names of Services.
  dnsPolicy: Default
  podAnnotations: {}
  priorityClassName: system-node-critical
  tolerations: [{operator: Exists}]
  # Do not set a CPU limit: a throttled node misses its VRRP advertisements.
  resources:
    requests: {cpu: 250m, memory: 256Mi}

# An existing Ballast cluster outside Kubernetes.
ballast:
  # The API URLs of the nodes.
  urls: []
  # The SHA-256 fingerprint of the API's CA. If empty, the system's CAs are trusted.
  caFingerprint: ""
  # A Secret whose key `token` has an editor token with the scope ballast.lb/controller=NAME. With cluster.nodes, the
  # chart creates it.
  tokenSecret: ballast-token

# Floating addresses to assign, as addresses, ranges or networks. Required. With cluster.nodes, up to 64 addresses.
addresses: []
# Further addresses, for the objects that name a pool in ballast.lb/address-pool, such as {internal: [10.0.0.10-10.0.0.19]}.
addressPools: {}
# The prefix and label of the Ballast resources. Controllers that share a Ballast cluster need different names.
name: kubernetes
controllerName: ballast.lb/controller
# The name of the GatewayClass and the IngressClass.
className: ballast
defaultIngressClass: false
# Fixed addresses for all Ingresses.
ingressAddresses: []
# A TLS Secret, as NAMESPACE/NAME, for Ingress hosts without a certificate of their own.
defaultCertificate: ""
# Let Ingresses use ExternalName Services, which can name other namespaces and any host that the nodes can reach.
externalNames: true
# Also serve LoadBalancer Services without a loadBalancerClass.
defaultLoadBalancer: false
# Give new addresses to objects whose addresses are no longer in `addresses`.
reassignAddresses: false
# Send traffic to node ports, if the Ballast nodes have no route to pods.
nodePorts: false
# A link from the console to a dashboard, with {plural}, {namespace} and {name}.
sourceUrl: ""

# The controller's pods. One is the leader, and the others are standbys.
replicas: 2
nodeSelector: {}
podAnnotations: {}
priorityClassName: ""
# Replace a pod on a failed node after 10 seconds instead of 5 minutes.
tolerations:
  - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
  - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
resources:
  requests: {cpu: 100m, memory: 128Mi}
