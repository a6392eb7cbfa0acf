{{- with .Values }}
{{- if not .image.repository }}
  {{- fail "no image is published: push the one of `make image`, and set image.repository" }}
{{- end }}
{{- if lt (int .replicas) (int .founders) }}
  {{- fail (printf "replicas is below founders; for a new cluster set founders=%d" (int .replicas)) }}
{{- end }}
{{- if and (ne .tls.clientAuth "none") (not .tls.secret) }}
  {{- fail "tls.clientAuth needs tls.secret" }}
{{- end }}
{{- if and (eq .external.type "LoadBalancer") (not (contains "{id}" .external.host)) }}
  {{- fail "each load balancer needs its own name: set external.host, as in kafka-{id}.example.com" }}
{{- end }}
{{- if and .external.loadBalancerClass (eq .external.type "NodePort") }}
  {{- fail "external.loadBalancerClass needs external.type=LoadBalancer" }}
{{- end }}
{{- if and .external.type (not (or .sasl.secret (eq .tls.clientAuth "required") .external.allowAnonymous)) }}
  {{- fail "external.type would admit everyone: set sasl.secret, tls.clientAuth=required or external.allowAnonymous" }}
{{- end }}
{{- range $labels := list .commonLabels .podLabels (.rollout | default dict).podLabels }}
  {{- range $key := list "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component" }}
    {{- if and (hasKey (default dict $labels) $key) (or (ne $key "app.kubernetes.io/component") (eq (get $labels $key) "nodes")) }}
      {{- fail (printf "the chart's selectors use the label %s: choose another" $key) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range $key, $value := .settings }}
  {{- if kindIs "map" $value }}
    {{- fail (printf "settings.%s is a table: write each key whole, and with --set escape its dots" $key) }}
  {{- end }}
{{- end }}
{{- end }}
