# docs/start/kubernetes.md has the procedures.

image:
  # Required: where you have pushed the image.
  repository: ""
  # Else the chart's version.
  tag: ""
  # Such as sha256:0123...; it pins the image, whatever the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Nodes. Raising it adds nodes and restarts none; decommission nodes before you lower it.
replicas: 3
# How many of them form the cluster at its first start. The others join.
founders: 3

rollout:
  # Restart a node only while it can be spared, and check each upgrade and rollback first. It needs
  # two Roles in the namespace. Without it, an upgrade can stop a second node while one is down.
  enabled: true
  # Of the two pods that do that.
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 128Mi}
  podLabels: {}
  podAnnotations: {}
# The code that a refused upgrade names. It lets that one change pass.
force: ""

# Names the objects; else the release's name does. Choose before the first start.
fullnameOverride: ""

# A Secret with `admin-token` and `raft-secret`; else the one named like the release.
secret: ""

# Any keys of docs/reference/configuration.md, such as `num.partitions: 6`.
settings: {}

# Serve the schema registry on port 8081. It takes over the topic _schemas.
schemaRegistry: false

# Serve records and jobs over HTTP on port 8082, with the logins of the Kafka port. Under tls.admin it has TLS.
http: false

tls:
  # A Secret with `tls.crt`, `tls.key` and `ca.crt`. It turns TLS on for clients.
  secret: ""
  # Also between nodes. Choose before the first start: nodes that differ cannot connect.
  raft: true
  # Also on the admin port.
  admin: true
  # Clients' certificates: none, requested or required. With SASL, the last closes the admin port
  # to passwords, unless `settings` has admin.password.login.enable.
  clientAuth: none

sasl:
  # A Secret with the `password` of the first user, a super user. It turns SASL and ACLs on.
  secret: ""
  user: admin

racks:
  # Spread the pods over zones, and make each pod's zone its rack. Needs Kubernetes 1.35.
  enabled: false
  label: topology.kubernetes.io/zone

external:
  # LoadBalancer or NodePort: a Service per node, for clients outside Kubernetes.
  type: ""
  # Where they reach a node; {id} stands for its number. For NodePort, else its machine's address.
  host: ""
  # Of each load balancer.
  port: 9094
  # Of node 0; the others count up.
  firstNodePort: 31090
  # Of each Service; {id} works here too.
  annotations: {}
  loadBalancerSourceRanges: []
  # Such as service.k8s.aws/nlb. Kubernetes refuses to change it on an existing load balancer.
  loadBalancerClass: ""
  # Local keeps the clients' addresses; Kubernetes' default, Cluster, replaces them.
  externalTrafficPolicy: ""
  tls:
    # A Secret with `tls.crt` and `tls.key` for these clients only; else they get that of tls.secret.
    secret: ""
  # Without SASL or required certificates, access from outside needs this.
  allowAnonymous: false

bucket:
  # s3://BUCKET/PREFIX
  url: ""
  endpoint: ""
  region: ""
  # Upload every topic that does not opt out, so that recovery points have its records.
  allTopics: true
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; for a role see serviceAccount.
  secret: ""
  # A Secret with the `key` that encrypts the users in recovery points; without it they are left out.
  encryptionSecret: ""

monitoring:
  # A ServiceMonitor and a PrometheusRule, for the Prometheus Operator.
  serviceMonitor: false
  alerts: false
  # By which your Prometheus selects those two.
  labels: {}
  # A Secret with the `username` and `password` that Prometheus sends; else it gets the admin token.
  secret: ""
  # A ConfigMap for Grafana's sidecar.
  dashboard: false

storage:
  # To enlarge the volumes of a running cluster, follow the guide.
  size: 100Gi
  className: ""

# Without a CPU limit, the request sets event.loops: one fewer than the CPUs, and at least one.
resources:
  requests: {cpu: "2", memory: 4Gi}
  limits: {memory: 4Gi}

# "[::]" in an IPv6 cluster.
bindAddress: 0.0.0.0
clusterDomain: cluster.local
# Time for leaderships and clients to return to a node before the next one stops.
minReadySeconds: 30
# Turn it off only to try several nodes on one machine.
onePodPerMachine: true

serviceAccount:
  annotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 964
  runAsGroup: 964
  fsGroup: 964
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
# On every object and pod, but not on the volume claims.
commonLabels: {}
podLabels: {}
podAnnotations: {}
priorityClassName: ""
# Adds to onePodPerMachine.
affinity: {}
nodeSelector: {}
tolerations: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
