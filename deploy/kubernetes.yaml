# Three nodes, for clients in the same Kubernetes cluster (chronik:9092).
# The Helm chart has more options, and checks a change before it is made: docs/start/kubernetes.md.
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
apiVersion: v1
kind: ServiceAccount
metadata:
  name: chronik-rollout
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: chronik-rollout
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [chronik], verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [get]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
  # Add names for more than seven nodes.
  - apiGroups: [""]
    resources: [pods]
    resourceNames: [chronik-0, chronik-1, chronik-2, chronik-3, chronik-4, chronik-5, chronik-6]
    verbs: [delete]
  - apiGroups: [""]
    resources: [pods/eviction]
    resourceNames: [chronik-0, chronik-1, chronik-2, chronik-3, chronik-4, chronik-5, chronik-6]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: chronik-rollout
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: chronik-rollout}
subjects:
  - {kind: ServiceAccount, name: chronik-rollout}
---
# Restarts outdated nodes, each only while it can be spared.
# `kubectl events --for statefulset/chronik` shows its progress.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: chronik-rollout
spec:
  replicas: 1
  # Its pod is unready for as long as the nodes take to restart. This number means no deadline.
  progressDeadlineSeconds: 2147483647
  selector:
    matchLabels:
      app.kubernetes.io/name: chronik-rollout
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chronik-rollout
    spec:
      serviceAccountName: chronik-rollout
      securityContext:
        runAsNonRoot: true
        runAsUser: 964
        runAsGroup: 964
        fsGroup: 964
        seccompProfile: {type: RuntimeDefault}
      volumes:
        - name: tmp
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
        - name: cluster
          secret:
            secretName: chronik
            items: [{key: admin-token, path: admin-token}]
            defaultMode: 0440
      containers:
        - name: rollout
          image: chronik:0.6.0
          env:
            - {name: STATEFUL_SET, value: chronik}
            - {name: NODES_DOMAIN, value: chronik}
          readinessProbe:
            exec: {command: [test, -e, /tmp/complete]}
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 1
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: cluster, mountPath: /run/secrets/cluster, readOnly: true}
          # The chart's files/cluster.sh and files/rollout.sh; a test compares them.
          command:
            - bash
            - -c
            - |
              # shellcheck shell=bash disable=SC2034,SC2153
              # Reads the StatefulSet, its pods and the cluster's health; check.sh or rollout.sh follows it.
              # The image has no JSON parser, so this asks Kubernetes for YAML, which has one field per line.
              set -uo pipefail

              account=/var/run/secrets/kubernetes.io/serviceaccount
              namespace=$(<$account/namespace)
              api=$KUBERNETES_SERVICE_HOST
              if [[ $api == *:* ]]; then api="[$api]"; fi
              api=https://$api:$KUBERNETES_SERVICE_PORT
              core=/api/v1/namespaces/$namespace
              stateful_set=/apis/apps/v1/namespaces/$namespace/statefulsets/$STATEFUL_SET
              uid='' reported='' reported_at=0

              # request TOKEN_FILE URL [OPTION...] sets `body` and `code`, which is 000 without a response, and
              # "incomplete" for one that breaks off: what it lacks would read as no member, or as not ready.
              request() {
                  local token='' status
                  if [ -r "$1" ]; then read -r token <"$1"; fi
                  body=$(echo "Authorization: Bearer $token" | curl --silent --show-error --stderr - \
                      --noproxy '*' --connect-timeout 3 --max-time 10 -H @- -w '%{http_code}' "${@:2}")
                  status=$? code=${body: -3} body=${body%???}
                  if [[ $code == 2* && $status != 0 ]]; then code=incomplete; fi
                  [[ $code == 2* ]]
              }

              kubernetes() {
                  request $account/token "$api$1" --cacert $account/ca.crt -H 'Accept: application/yaml' "${@:2}"
              }

              send() {
                  kubernetes "$2" -X "$1" -H 'Content-Type: application/json' -d "$3"
              }

              # field SECTION KEY prints a value of the last response. KEY begins with two spaces per deeper level.
              field() {
                  sed -n "/^$1:/,/^[a-z]/ s|^  $2: ||p" <<<"$body" | tr -d '"'
              }

              failure() {
                  case $code in
                  000) echo "${body%%$'\n'*}" ;;
                  incomplete) echo "the response was incomplete" ;;
                  *) echo "HTTP status $code" ;;
                  esac
              }

              # report Normal|Warning REASON MESSAGE logs it and makes it an event, unless it is the last one.
              # Kubernetes deletes an event after an hour, so that is repeated after half an hour.
              report() {
                  local now code body
                  if [ "$3" = "$reported" ] && ((SECONDS - reported_at < 1800)); then return; fi
                  reported=$3 reported_at=$SECONDS now=$(date -u +%FT%TZ)
                  echo "$3"
                  send POST "$core/events" '{"metadata": {"generateName": "'"$STATEFUL_SET"'."},
                      "involvedObject": {"apiVersion": "apps/v1", "kind": "StatefulSet", "uid": "'"$uid"'",
                          "namespace": "'"$namespace"'", "name": "'"$STATEFUL_SET"'"},
                      "source": {"component": "chronik"}, "type": "'"$1"'", "reason": "'"$2"'",
                      "firstTimestamp": "'"$now"'", "lastTimestamp": "'"$now"'",
                      "message": "'"${3//[\"\\]/}"'"}' || true
              }

              read_stateful_set() {
                  kubernetes "$stateful_set" || return
                  uid=$(field metadata uid) generation=$(field metadata generation)
                  template=$(field metadata '  checksum/pod') replicas=$(field spec replicas)
                  revision=$(field status updateRevision)
              }

              # read_pods COUNT lists the first pods' numbers in `ready`, `unready` and `outdated`, highest first.
              # A pod that is missing or terminating is unready, and not outdated.
              read_pods() {
                  local id condition=$'\n    status: "True"\n    type: Ready\n'
                  ready=() unready=() outdated=() manifests=()
                  for ((id = $1 - 1; id >= 0; id--)); do
                      kubernetes "$core/pods/$STATEFUL_SET-$id" || [ "$code" = 404 ] || return
                      if [ "$code" = 404 ] || [ -n "$(field metadata deletionTimestamp)" ]; then
                          unready+=("$id")
                          continue
                      fi
                      manifests[id]=$body
                      if [[ $body == *"$condition"* ]]; then ready+=("$id"); else unready+=("$id"); fi
                      if [ "$(field metadata '  controller-revision-hash')" != "$revision" ]; then
                          outdated+=("$id")
                      fi
                  done
              }

              has() { [[ " ${*:2} " == *" $1 "* ]]; }

              names() {
                  local list="${*/#/$STATEFUL_SET-}"
                  echo "${list// /, }"
              }

              # Whether the last request reached a node that could not serve it just then.
              is_busy() { [[ $code == 503 || $code == incomplete ]]; }

              # ask ROUTE takes the first response of a ready node. It prefers a busy node's to other failures.
              ask() {
                  local id scheme busy=''
                  code=000 body='no pod is ready'
                  for id in "${ready[@]}"; do
                      # An upgrade may change the scheme, so each pod's probes decide it.
                      scheme=(--proto-default http)
                      if [[ ${manifests[id]} == *'scheme: HTTPS'* ]]; then
                          scheme=(--proto-default https --cacert /run/secrets/tls/ca.crt)
                      fi
                      request /run/secrets/cluster/admin-token \
                          "$STATEFUL_SET-$id.$NODES_DOMAIN:9644/admin/cluster/$1" "${scheme[@]}" && return
                      if is_busy; then busy=$code; fi
                  done
                  code=${busy:-$code}
                  return 1
              }

              # members_from ID sets `members` to the cluster's nodes from that id on.
              members_from() {
                  local id ids
                  ask members || return
                  # A node lists at least itself.
                  ids=$(grep -o '"id": *[0-9]*' <<<"$body" | tr -dc '0-9\n') || { code=incomplete && return 1; }
                  members=()
                  for id in $ids; do
                      if ((id >= $1)); then members+=("$id"); fi
                  done
              }

              # Prints the nodes that the health in `body` calls down or not in sync.
              lagging_nodes() {
                  grep -oE '"missing": *\[[0-9, ]*|"node_down", *"node": *[0-9]+' <<<"$body" |
                      grep -oE '[0-9]+' | sort -u
              }

              # A pod stays ready when its replicas fall behind, so the cluster is asked too. read_health ID sets
              # `problem` if a node besides that one (-1 for none) lags, and `caveat` if only readiness is known.
              read_health() {
                  problem='' caveat=''
                  if ask health; then
                      if ! [[ $body =~ \"node_down\":\ *0 && $body =~ \"under_replicated\":\ *0 ]] &&
                          [ "$(lagging_nodes)" != "$1" ]; then
                          problem="a node is down or replicas are not in sync; see 'chronik cluster health'"
                      fi
                  elif is_busy; then
                      problem="no node can report the cluster's health"
                  else
                      caveat=" Only the pods' readiness was checked, since the admin port failed: $(failure)."
                  fi
              }
              # shellcheck shell=bash disable=SC2153,SC2154
              # Replaces outdated pods one at a time, each only while it can be spared. It follows cluster.sh.
              # It keeps no state, and its pod is ready while no rollout is under way.

              complete=/tmp/complete checked_generation=''

              pause() {
                  local remedy="To restart a pod regardless, delete it."
                  report Warning RolloutWaits "The restart of $(names "${outdated[@]}") waits: $1. $remedy"
              }

              # Nothing can refuse `kubectl scale`, or the same change by `kubectl apply`.
              warn_of_stopped_members() {
                  local remedy="Raise replicas again, and decommission them first."
                  if members_from "$replicas" && ((${#members[@]})); then
                      report Warning MembersStopped \
                          "replicas=$replicas stops members of the cluster: $(names "${members[@]}"). $remedy"
                  fi
              }

              # Whether the pod in `body` runs no node. A sidecar that crashes leaves the node running.
              cannot_start() {
                  local state
                  state=$(sed -n '/^  containerStatuses:/,/^  [a-z]/ { /^    name: chronik$/,/^  [^ ]/ p }' <<<"$body")
                  [[ $(field status phase) == Pending || $state == *$'\n        reason: CrashLoopBackOff'* ]]
              }

              # An unready pod may still vote. So it is replaced only if it cannot start, or all others are ready
              # and in sync. This sets `problem` if one is left.
              replace_unready_pods() {
                  local id version
                  problem=''
                  for id in "${unready[@]}"; do
                      has "$id" "${outdated[@]}" || continue
                      body=${manifests[id]}
                      version=$(field metadata resourceVersion) caveat=''
                      if ! cannot_start; then
                          problem="these pods are not ready, but may still vote: $(names "${unready[@]}")"
                          if ((${#unready[@]} == 1)); then read_health "$id"; fi
                          if [ -n "$problem" ]; then continue; fi
                      fi
                      if send DELETE "$core/pods/$STATEFUL_SET-$id" \
                          '{"preconditions": {"resourceVersion": "'"$version"'"}}'; then
                          report Normal Restarting "Restarting $(names "$id"), which is not ready.$caveat"
                      elif [[ $code != 404 && $code != 409 ]]; then
                          problem="the deletion failed: $(failure)"
                      fi
                  done
              }

              # An eviction takes from the disruption budget, so it cannot coincide with a drain.
              evict_next_pod() {
                  local pod=$STATEFUL_SET-${outdated[0]}
                  read_health -1
                  if [[ -z $problem && $body =~ \"kind\":\ *\"certificate_(expired|refused)\" ]]; then
                      problem="a certificate has expired or was refused, so the pod might not come back"
                  fi
                  if [ -n "$problem" ]; then
                      pause "$problem"
                      return
                  fi
                  body=${manifests[outdated[0]]}
                  if send POST "$core/pods/$pod/eviction" '{"apiVersion": "policy/v1", "kind": "Eviction",
                      "metadata": {"name": "'"$pod"'"},
                      "deleteOptions": {"preconditions": {"uid": "'"$(field metadata uid)"'"}}}'; then
                      report Normal Restarting "Restarting $pod.$caveat"
                  elif [ "$code" = 429 ]; then
                      pause "the disruption budget allows no eviction"
                  else
                      pause "the eviction failed: $(failure)"
                  fi
              }

              step() {
                  local available updated
                  read_stateful_set || return
                  available=$(field status availableReplicas) updated=$(field status updatedReplicas)
                  if [ "$(field status observedGeneration)" != "$generation" ]; then return 0; fi
                  # Only the pod of the same release acts, which proves that the release's image can be run.
                  if [ "$template" != "${TEMPLATE:-}" ]; then
                      rm -f $complete
                      report Normal RolloutWaits \
                          "Waiting until the Deployment $STATEFUL_SET-rollout runs the pod of this change."
                      return 0
                  fi
                  if [ -e $complete ] && [ "$generation $updated" = "$checked_generation $replicas" ]; then
                      return 0
                  fi
                  read_pods "$replicas" || return
                  if [ "$generation" != "$checked_generation" ]; then warn_of_stopped_members; fi
                  checked_generation=$generation
                  if ((${#outdated[@]} == 0)); then
                      if ((${#unready[@]} == 0)) && [ ! -e $complete ]; then
                          report Normal RolloutComplete "All pods are up to date and ready."
                          touch $complete
                      fi
                      return 0
                  fi
                  rm -f $complete
                  if ((${#unready[@]})); then
                      replace_unready_pods
                      if [ -n "$problem" ]; then
                          pause "$problem"
                      else
                          report Normal RolloutWaits "Waiting until these pods are ready: $(names "${unready[@]}")."
                      fi
                  elif [ "$available" = "$replicas" ]; then
                      evict_next_pod
                  fi
                  return 0
              }

              # Bash 5.2 loses a trap that is due at a command substitution, so the shell with the trap only waits.
              while true; do
                  step || report Warning RolloutFailed "Cannot read the StatefulSet or its pods: $(failure)."
                  sleep 3
              done &
              trap 'kill $!; exit 0' TERM
              wait $!
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: chronik
spec:
  serviceName: chronik
  # Before you lower it, run `chronik cluster decommission` for the highest ids. Nothing checks that.
  replicas: 3
  # The first start needs all nodes.
  podManagementPolicy: Parallel
  # A RollingUpdate would stop a pod while one with a lower number is down.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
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
          image: chronik:0.6.0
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
            # One fewer than the CPUs of the request. The server would count the machine's.
            - {name: CHRONIK_EVENT_LOOPS, value: "1"}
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
