# Three nodes, for clients in the same Kubernetes cluster (chronik:9092).
# The Helm chart has more options. Neither has run on Kubernetes: docs/start/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: chronik
spec:
  clusterIP: None
  # Nodes must find each other in order to become ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: chronik
  ports:
    - {name: kafka, port: 9092}
    - {name: raft, port: 5001}
    - {name: admin, port: 9644}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: chronik
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: chronik
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: chronik
spec:
  serviceName: chronik
  replicas: 3
  # The first start needs all nodes.
  podManagementPolicy: Parallel
  # Time for leaderships and clients to return to a node before the next one stops.
  minReadySeconds: 30
  selector:
    matchLabels:
      app.kubernetes.io/name: chronik
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chronik
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 964
        runAsGroup: 964
        fsGroup: 964
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: chronik
      containers:
        - name: chronik
          image: chronik:0.4.0
          # The first three pods form the cluster, and further ones join it.
          command:
            - sh
            - -c
            - |
              if [ "$CHRONIK_NODE_ID" -lt 3 ]; then unset CHRONIK_JOIN; else unset CHRONIK_PEERS; fi
              exec chronik-server "$@"
            - sh
          args: [cluster]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: CHRONIK_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: CHRONIK_PEERS
              value: 0@chronik-0.chronik:5001,1@chronik-1.chronik:5001,2@chronik-2.chronik:5001
            - name: CHRONIK_JOIN
              value: chronik-0.chronik:5001,chronik-1.chronik:5001,chronik-2.chronik:5001
            - {name: CHRONIK_ADVERTISED_RAFT_ADDR, value: "$(POD).chronik:5001"}
            # In an IPv6 cluster, write [::] for each 0.0.0.0.
            - {name: CHRONIK_LISTEN_ADDR, value: "0.0.0.0:9092"}
            - {name: CHRONIK_RAFT_ADDR, value: "0.0.0.0:5001"}
            - {name: CHRONIK_RAFT_SECRET_FILE, value: /run/secrets/chronik/raft-secret}
            - {name: CHRONIK_ADVERTISED_ADDR, value: "$(POD).chronik.$(NAMESPACE).svc:9092"}
            - {name: CHRONIK_ADMIN_ADDR, value: "0.0.0.0:9644"}
            - {name: CHRONIK_ADMIN_ALLOWED_HOSTS, value: "chronik,chronik.$(NAMESPACE).svc"}
            - {name: CHRONIK_ADMIN_TOKEN_FILE, value: /run/secrets/chronik/admin-token}
            # Below the volume's root, which belongs to root and may hold lost+found.
            - {name: CHRONIK_DATA_DIR, value: /var/lib/chronik/data}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: raft, containerPort: 5001}
            - {name: admin, containerPort: 9644}
          # With TLS on the admin port, both probes need `scheme: HTTPS`.
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            failureThreshold: 6
          readinessProbe:
            # Rollouts and drains stop the next node only once this one has caught up.
            httpGet: {path: /readyz/replicas, port: admin}
            periodSeconds: 5
          resources:
            requests: {cpu: "2", memory: 4Gi}
            limits: {memory: 4Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/chronik}
            - {name: secrets, mountPath: /run/secrets/chronik, readOnly: true}
      volumes:
        - name: secrets
          secret: {secretName: chronik, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
