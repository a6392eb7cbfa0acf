{{/* The template of the nodes' pods. */}}
{{- define "chronik.node" -}}
{{- $scheme := include "chronik.adminScheme" . | upper }}
{{- $selector := include "chronik.selector" . | fromYaml }}
{{- $secrets := dict "cluster" (include "chronik.secret" .) "tls" .Values.tls.secret
      "sasl" .Values.sasl.secret "encryption" .Values.bucket.encryptionSecret
      "external" (include "chronik.externalSecret" .) -}}
metadata:
  labels:
    {{- merge (dict) $selector (.Values.podLabels | default dict) (.Values.commonLabels | default dict) | toYaml | nindent 4 }}
  annotations:
    checksum/config: {{ include (print .Template.BasePath "/configmap.yaml") . | sha256sum | quote }}
    {{- with .Values.podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  serviceAccountName: {{ include "chronik.name" . }}
  terminationGracePeriodSeconds: 90
  {{- include "chronik.podDefaults" . | nindent 2 }}
  {{- $affinity := deepCopy (.Values.affinity | default dict) }}
  {{- if .Values.onePodPerMachine }}
  {{- $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
  {{- $apart := $affinity.podAntiAffinity | default dict }}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $selector) }}
  {{- $_ := set $affinity "podAntiAffinity" (set $apart $key (append (get $apart $key | default list) $term)) }}
  {{- end }}
  {{- with $affinity }}
  affinity: {{ toJson . }}
  {{- end }}
  {{- if .Values.racks.enabled }}
  topologySpreadConstraints:
    - topologyKey: {{ .Values.racks.label }}
      maxSkew: 1
      whenUnsatisfiable: DoNotSchedule
      labelSelector:
        matchLabels:
          {{- include "chronik.selector" . | nindent 10 }}
  {{- end }}
  containers:
    - name: chronik
      {{- include "chronik.containerDefaults" . | nindent 6 }}
      command: [sh, /run/config/chronik/start.sh]
      env:
        - name: POD
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: HOST_IP
          valueFrom: {fieldRef: {fieldPath: status.hostIP}}
        {{- if .Values.racks.enabled }}
        - name: RACK
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ .Values.racks.label }}']"}}
        {{- end }}
        - {name: XDG_CONFIG_HOME, value: /run/config}
        - {name: HOME, value: /var/lib/chronik}
        {{- with .Values.extraEnv }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with .Values.bucket.secret }}
      envFrom:
        - secretRef: {name: {{ quote . }}}
      {{- end }}
      ports:
        - {name: kafka, containerPort: 9092}
        - {name: raft, containerPort: 5001}
        - {name: admin, containerPort: 9644}
        {{- if .Values.schemaRegistry }}
        - {name: registry, containerPort: 8081}
        {{- end }}
        {{- if .Values.http }}
        - {name: records, containerPort: 8082}
        {{- end }}
        {{- if .Values.external.type }}
        - {name: external, containerPort: 9094}
        {{- end }}
      livenessProbe:
        httpGet: {path: /livez, port: admin, scheme: {{ $scheme }}}
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        # Rollouts and drains stop the next node only once this one has caught up.
        httpGet: {path: /readyz/replicas, port: admin, scheme: {{ $scheme }}}
        timeoutSeconds: 5
        periodSeconds: 5
      resources: {{ toJson .Values.resources }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/chronik}
        - {name: tmp, mountPath: /tmp}
        - {name: config, mountPath: /run/config/chronik, readOnly: true}
        {{- range $name, $secret := $secrets }}
        {{- if $secret }}
        - {name: {{ $name }}, mountPath: /run/secrets/{{ $name }}, readOnly: true}
        {{- end }}
        {{- end }}
        {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
  volumes:
    - name: tmp
      emptyDir: {medium: Memory, sizeLimit: 16Mi}
    - name: config
      configMap: {name: {{ include "chronik.name" . }}}
    {{- range $name, $secret := $secrets }}
    {{- if $secret }}
    - name: {{ $name }}
      secret: {secretName: {{ quote $secret }}, defaultMode: 0440}
    {{- end }}
    {{- end }}
    {{- with .Values.extraVolumes }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

{{- define "chronik.nodeChecksum" -}}
{{ include "chronik.node" . | sha256sum | trunc 32 }}
{{- end }}
