image:
  # Where you have pushed the image of the release.
  repository: localhost/tenon
  # The default is the chart's version.
  tag: ""
  pullPolicy: IfNotPresent
  # Such as [{name: regcred}]
  pullSecrets: []

cluster: DefaultCluster
clusterDomain: cluster.local

namesrv:
  replicas: 2
  # A name server that restarts is empty until the brokers register, which they do every 30 s.
  minReadySeconds: 35
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  # required: each pod on a node of its own. preferred: where possible.
  antiAffinity: preferred
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}
  # Any key of the configuration, such as TENON_LOG__FORMAT: json
  env: {}

# The Raft groups, by broker name. Each may override any key of `broker`.
groups:
  - name: broker-a

broker:
  # 1, 3 or 5
  replicas: 3
  minReadySeconds: 10
  terminationGracePeriodSeconds: 120
  storage:
    size: 20Gi
    # The default is the cluster's default class.
    className: ""
  resources:
    requests: {cpu: 500m, memory: 1Gi}
  antiAffinity: required
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}
  # Any key of the configuration, such as TENON_RETENTION__FILE_RESERVED_HOURS: 24
  env: {}
  # With `outside`, each group needs its own: the port at which outside clients reach it, and the host if that is not outside.host.
  outsidePort: 0
  outsideHost: ""

grpc:
  enabled: true

# The console shares port 5557 with metrics and probes. It is read-only.
console:
  enabled: true
  # Console and API take only HTTPS, also under the names of the pods. Needs tls.
  requireTls: false

tls:
  # A Secret with tls.crt, tls.key and ca.crt. With it, the ports of clients and of Raft take only TLS.
  secretName: ""

accounts:
  # A Secret with plain_acl.yml, and accessKey and secretKey of an administrator in it, as whom the brokers call. Needs tls.
  secretName: ""

outside:
  enabled: false
  # NodePort or LoadBalancer
  type: NodePort
  # What clients outside the cluster call: a host without a port, an IPv6 address in brackets.
  host: ""
  namesrvPort: 30876
  grpcPort: 30081
  annotations: {}

metrics:
  # PodMonitors for the Prometheus Operator, with the job names that the alert rules expect.
  podMonitor: false
  labels: {}
