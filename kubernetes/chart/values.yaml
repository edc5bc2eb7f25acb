# From `cargo xtask dist --image`. The tag defaults to the chart's appVersion.
image:
  repository: ballast
  tag: ""
imagePullSecrets: []

ballast:
  # The API URLs of the nodes. Required.
  urls: []
  # The SHA-256 fingerprint of the API's CA. If empty, the system's CAs are trusted.
  caFingerprint: ""
  # A Secret whose key `token` has an editor token with the scope ballast.lb/controller=NAME.
  tokenSecret: ballast-token

# Floating addresses to assign, as addresses, ranges or networks. Required.
addresses: []
# The prefix and label of the Ballast resources. Controllers that share a Ballast cluster need different names.
name: kubernetes
controllerName: ballast.lb/controller
# The name of the GatewayClass and the IngressClass.
className: ballast
defaultIngressClass: false
# Fixed addresses for all Ingresses.
ingressAddresses: []
# Also serve LoadBalancer Services without a loadBalancerClass.
defaultLoadBalancer: false
# Give new addresses to objects whose addresses are no longer in `addresses`.
reassignAddresses: false
# Send traffic to node ports, if the Ballast nodes have no route to pods.
nodePorts: false
# A link from the console to a dashboard, with {plural}, {namespace} and {name}.
sourceUrl: ""

resources:
  requests: {cpu: 100m, memory: 128Mi}
