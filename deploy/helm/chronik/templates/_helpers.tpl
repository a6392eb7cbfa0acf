{{- define "chronik.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "chronik.selector" -}}
app.kubernetes.io/name: chronik
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* What follows an object's name in its metadata. Takes a list: the context, then further labels. */}}
{{- define "chronik.metadata" -}}
{{- $ := first . }}
{{- $labels := include "chronik.selector" $ | fromYaml }}
{{- $_ := set $labels "app.kubernetes.io/managed-by" $.Release.Service }}
{{- range append (rest .) $.Values.commonLabels }}{{ $labels = merge $labels (default dict .) }}{{ end -}}
namespace: {{ $.Release.Namespace | quote }}
labels:
  {{- toYaml $labels | nindent 2 }}
{{- end }}

{{- define "chronik.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- with .Values.image.digest }}@{{ . }}{{ end }}
{{- end }}

{{/* What all pods of the chart have in their spec. */}}
{{- define "chronik.podDefaults" -}}
# A Service named kafka or chronik would become variables that look like settings.
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "chronik.containerDefaults" -}}
image: {{ include "chronik.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The server's own rule, applied to the request: it sees only a limit. Empty if it needs no help. */}}
{{- define "chronik.eventLoops" -}}
{{- $resources := .Values.resources | default dict }}
{{- $request := ($resources.requests | default dict).cpu }}
{{- if and $request (not ($resources.limits | default dict).cpu) }}
{{- $cpus := toString $request | trimSuffix "m" | float64 }}
{{- if hasSuffix "m" (toString $request) }}{{ $cpus = divf $cpus 1000 }}{{ end }}
{{- max 1 (sub (ceil $cpus | int) 1) }}
{{- end }}
{{- end }}

{{- define "chronik.service" -}}
{{ include "chronik.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The domain below which each pod has its name. */}}
{{- define "chronik.nodes" -}}
{{ include "chronik.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "chronik.protocol" -}}
{{ if .Values.sasl.secret }}SASL_{{ end }}{{ if .Values.tls.secret }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{/* The Secret with the outside listener's own certificate. After --reuse-values, its table may be missing. */}}
{{- define "chronik.externalSecret" -}}
{{ if .Values.external.type }}{{ (.Values.external.tls | default dict).secret }}{{ end }}
{{- end }}

{{- define "chronik.adminScheme" -}}
http{{ if and .Values.tls.secret .Values.tls.admin }}s{{ end }}
{{- end }}

{{- define "chronik.secret" -}}
{{ .Values.secret | default .Release.Name }}
{{- end }}
