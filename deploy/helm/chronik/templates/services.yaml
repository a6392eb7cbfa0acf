apiVersion: v1
kind: Service
metadata:
  name: {{ include "chronik.name" . }}
  {{- include "chronik.metadata" (list .) | nindent 2 }}
spec:
  # A session of the console lives on one node.
  sessionAffinity: ClientIP
  selector:
    {{- include "chronik.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    - {name: admin, port: 9644}
    {{- if .Values.schemaRegistry }}
    - {name: registry, port: 8081}
    {{- end }}
    {{- if .Values.http }}
    {{- /* A service mesh would take a port named http for plain HTTP, even under TLS. */}}
    - {name: records, port: 8082}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "chronik.name" . }}-nodes
  {{- include "chronik.metadata" (list . (dict "app.kubernetes.io/component" "nodes")) | nindent 2 }}
spec:
  clusterIP: None
  # Nodes must find each other in order to become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "chronik.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    - {name: raft, port: 5001}
    - {name: admin, port: 9644}
{{- $external := .Values.external }}
{{- if $external.type }}
{{- range $id := until (int .Values.replicas) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "chronik.name" $ }}-{{ $id }}-external
  {{- include "chronik.metadata" (list $) | nindent 2 }}
  annotations: {{ toJson $external.annotations | replace "{id}" (toString $id) }}
spec:
  type: {{ $external.type }}
  # A node leads some partitions while others still catch up.
  publishNotReadyAddresses: true
  {{- with $external.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- with $external.loadBalancerClass }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    statefulset.kubernetes.io/pod-name: {{ include "chronik.name" $ }}-{{ $id }}
  ports:
    - name: external
      port: {{ $external.port }}
      targetPort: external
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.firstNodePort $id }}
      {{- end }}
{{- end }}
{{- end }}
