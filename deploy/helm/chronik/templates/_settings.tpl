{{/* What all nodes share, as YAML. Nothing here depends on `replicas`, so growing restarts no node. */}}
{{- define "chronik.settings" -}}
{{- $bind := .Values.bindAddress }}
{{- $protocol := include "chronik.protocol" . }}
{{- $external := .Values.external.type }}
{{- $externalSecret := include "chronik.externalSecret" . }}
{{- $externalProtocol := $externalSecret | empty | ternary $protocol (replace "PLAINTEXT" "SSL" $protocol) }}
{{- $short := printf "%s.%s" (include "chronik.name" .) .Release.Namespace }}
cluster.name: {{ .Release.Name | quote }}
# Below the volume's root, which belongs to root and may hold lost+found.
data.dir: /var/lib/chronik/data
listeners: "INTERNAL://{{ $bind }}:9092{{ if $external }},EXTERNAL://{{ $bind }}:9094{{ end }}"
listener.security.protocol.map: "INTERNAL:{{ $protocol }}{{ if $external }},EXTERNAL:{{ $externalProtocol }}{{ end }}"
raft.addr: "{{ $bind }}:5001"
raft.secret.file: /run/secrets/cluster/raft-secret
admin.addr: "{{ $bind }}:9644"
admin.token.file: /run/secrets/cluster/admin-token
admin.allowed.hosts: {{ include "chronik.name" . }},{{ $short }},{{ $short }}.svc,{{ include "chronik.service" . }}

{{- with include "chronik.eventLoops" . }}
event.loops: {{ . }}
{{- end }}

{{- if .Values.schemaRegistry }}
schema.registry.addr: "{{ $bind }}:8081"
{{- end }}

{{- if .Values.http }}
http.addr: "{{ $bind }}:8082"
{{- end }}

{{- with .Values.tls }}
{{- if .secret }}
ssl.cert.file: /run/secrets/tls/tls.crt
ssl.key.file: /run/secrets/tls/tls.key
{{- if ne .clientAuth "none" }}
ssl.ca.file: /run/secrets/tls/ca.crt
listener.name.internal.ssl.client.auth: {{ .clientAuth }}
{{- if $external }}
listener.name.external.ssl.client.auth: {{ .clientAuth }}
{{- end }}
{{- end }}
{{- if .raft }}
raft.tls.cert.file: /run/secrets/tls/tls.crt
raft.tls.key.file: /run/secrets/tls/tls.key
raft.tls.ca.file: /run/secrets/tls/ca.crt
{{- end }}
{{- if .admin }}
admin.tls.cert.file: /run/secrets/tls/tls.crt
admin.tls.key.file: /run/secrets/tls/tls.key
{{- end }}
{{- end }}
{{- end }}

{{- if $externalSecret }}
listener.name.external.ssl.cert.file: /run/secrets/external/tls.crt
listener.name.external.ssl.key.file: /run/secrets/external/tls.key
{{- end }}

{{- if .Values.sasl.secret }}
bootstrap.user.file: /tmp/bootstrap-user
authorization.enable: true
{{- end }}

{{- with .Values.bucket }}
{{- if .url }}
object.store.url: {{ .url | quote }}
log.remote.storage.enable: {{ .allTopics }}
{{- with .endpoint }}
object.store.endpoint: {{ . | quote }}
{{- end }}
{{- with .region }}
object.store.region: {{ . | quote }}
{{- end }}
{{- if .encryptionSecret }}
object.store.encryption.key.file: /run/secrets/encryption/key
{{- end }}
{{- end }}
{{- end }}
{{- end }}
