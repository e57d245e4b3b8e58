{{/* The container's memory limit in bytes. */}}
{{- define "sextant.memoryLimit" -}}
{{- $limit := dig "limits" "memory" "" .Values.resources | required "set resources.limits.memory or config.maxmemory" | toString -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- $number := regexFind `^[0-9]*\.?[0-9]+([eE]\+?[0-9]+)?` $limit -}}
{{- $unit := trimPrefix $number $limit -}}
{{- if not (and $number (hasKey $units $unit)) -}}
{{- fail (printf "resources.limits.memory is %q; use a size such as 512Mi or 4Gi" $limit) -}}
{{- end -}}
{{- mulf (float64 $number) (get $units $unit) | int64 -}}
{{- end }}

{{/* YAML reads yes and no as booleans, and Helm prints large numbers with an exponent. */}}
{{- define "sextant.directiveValue" -}}
{{- if kindIs "bool" . -}}
{{ ternary "yes" "no" . }}
{{- else if kindIs "string" . -}}
{{ default `""` . }}
{{- else -}}
{{ toJson . }}
{{- end -}}
{{- end }}

{{- define "sextant.config" -}}
{{- $port := ternary "tls-port" "port" (not (empty .Values.tls.existingSecret)) -}}
{{- /* The Services, probes and volumes depend on these, so config cannot override them. */ -}}
{{- $fixed := dict "cluster-enabled" true "dir" "/data" "http-port" 9121 "http-bind" "0.0.0.0" "port" 0 "cluster-seeds" (printf "%s:6379" (include "sextant.headlessHost" .)) -}}
{{- $_ := set $fixed $port 6379 -}}
{{- $defaults := dict "appendonly" .Values.persistence.enabled "save" "" "protected-mode" .Values.auth.enabled -}}
{{- if .Values.endpoint.enabled -}}
{{- $_ = set $fixed (printf "cluster-endpoint-%s" $port) 6380 -}}
{{- end -}}
{{- if (.Values.reader).enabled -}}
{{- if not .Values.endpoint.enabled -}}
{{- fail "reader.enabled needs endpoint.enabled" -}}
{{- end -}}
{{- $_ = set $fixed (printf "cluster-endpoint-reader-%s" $port) 6381 -}}
{{- end -}}
{{- if .Values.tls.existingSecret -}}
{{- $fixed = merge $fixed (dict "tls-cert-file" "/tls/tls.crt" "tls-key-file" "/tls/tls.key" "tls-ca-cert-file" "/tls/ca.crt" "tls-cluster" true "tls-replication" true) -}}
{{- $defaults = merge $defaults (dict "tls-auto-reload-interval" 60 "cluster-preferred-endpoint-type" "hostname") -}}
{{- end -}}
{{- if not (hasKey .Values.config "maxmemory") -}}
{{- $_ = set $defaults "maxmemory" (div (mul (include "sextant.memoryLimit" .) .Values.maxmemoryPercent) 100) -}}
{{- end -}}
{{- $elsewhere := list "cluster-name" "requirepass-file" "cluster-shards" "cluster-replicas" "cluster-announce-ip" "cluster-announce-hostname" "availability-zone" "requirepass" "masterauth" "primaryauth" "tls-port" "http-tls" "cluster-endpoint-port" "cluster-endpoint-tls-port" "cluster-endpoint-reader-port" "cluster-endpoint-reader-tls-port" -}}
{{- range $name, $value := .Values.config -}}
{{- if or (hasKey $fixed (lower $name)) (has (lower $name) $elsewhere) -}}
{{- fail (printf "config.%s: the chart sets this directive; see values.yaml for the matching value" $name) -}}
{{- end -}}
{{- end -}}
{{- /* A second line of these would replace the first. */ -}}
{{- $oneLine := list "audit-users" "cluster-endpoint-parallel-users" "cluster-endpoint-trusted-proxies" "maxmemory-cache-databases" -}}
include /etc/sextant/formation.conf
{{- range $directives := list $fixed $defaults .Values.config }}
{{- range $name, $value := $directives }}
{{- if and (kindIs "slice" $value) (has (lower $name) $oneLine) }}
{{- $value = join " " $value }}
{{- end }}
{{- range kindIs "slice" $value | ternary $value (list $value) }}
{{ $name }} {{ include "sextant.directiveValue" . }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
