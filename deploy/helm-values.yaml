# Values for the official NATS Helm chart: three midge servers with JetStream. See docs/install.md.
config:
  cluster:
    enabled: true
    replicas: 3
  jetstream:
    enabled: true
    fileStore:
      pvc:
        size: 10Gi
  merge:
    # Turns on guards that are off by default: see docs/security.md. The Go server lacks this key.
    hardening:
      require_callout_permissions: true
      match_websocket_tls: true
      discard_unchecked_wills: true
      limit_consumers: true
    # `midge cluster` needs this user. Clients without credentials use the default account.
    accounts:
      $SYS:
        users:
          - {user: sys, password: << $SYS_PASSWORD >>}

container:
  env:
    SYS_PASSWORD:
      valueFrom:
        secretKeyRef: {name: midge-sys, key: password}
  image:
    # Name the registry that you pushed the image to.
    fullImageName: localhost/midge:latest
    pullPolicy: IfNotPresent
  merge:
    securityContext: &restricted
      readOnlyRootFilesystem: true
      allowPrivilegeEscalation: false
      capabilities:
        drop: [ALL]

reloader:
  merge:
    securityContext: *restricted

podTemplate:
  merge:
    metadata:
      # midge serves its metrics itself, so the chart's exporter stays off.
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8222"
        prometheus.io/path: /metrics
    spec:
      securityContext:
        # The reloader must run as the server's user to signal it, and fsGroup lets that user write to the volumes.
        runAsUser: 1000
        runAsGroup: 1000
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
