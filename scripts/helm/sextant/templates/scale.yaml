{{- /*
These hooks declare the cluster's shape, and the nodes move the data. "scale" runs before Pods can be removed, and waits until they
are drained; a rollback runs that of its target revision. "shape" runs once the Pods exist.

An upgrade skips them if it can see that the shape stays, so that it works on a cluster that the Jobs cannot reach. Helm deletes a
Job when it succeeds, so an existing Job is a request that this upgrade must supersede.
*/}}
{{- $name := include "sextant.name" . }}
{{- $current := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $reshapes := or (ne (dig "metadata" "annotations" "sextant/shape" "" $current) (include "sextant.shape" .)) (gt (dig "spec" "replicas" 0 $current | int) (include "sextant.pods" . | int)) }}
{{- $unfinished := or (lookup "batch/v1" "Job" .Release.Namespace (print $name "-scale")) (lookup "batch/v1" "Job" .Release.Namespace (print $name "-shape")) }}
{{- $recreates := include "sextant.neverReady" . }}
{{- $before := dict "name" "scale" "early" true "hook" "pre-rollback" "flags" (list "--wait" "drained" "--if-formed" "--seeds" (print (include "sextant.headlessHost" .) ":6379")) }}
{{- $after := dict "name" "shape" "hook" "post-install,post-rollback" "flags" (list "--wait" (ternary "none" "settled" (not (and $current $reshapes)))) }}
{{- if or $reshapes $unfinished $recreates }}
{{- $_ := set $after "hook" (print $after.hook ",post-upgrade") }}
{{- if or $reshapes (not $recreates) }}
{{- $_ = set $before "hook" "pre-rollback,pre-upgrade" }}
{{- end }}
{{- end }}
{{- $entry := printf "%s.%s:6379" $name (include "sextant.domain" .) }}
{{- $args := list "shape" $entry "--shards" (int .Values.shards) "--replicas" (int .Values.replicasPerShard) "--spares" (int .Values.spares) "--timeout" .Values.jobs.scaleTimeout "--login-wait" "3m" "--yes" }}
{{- /* These may be part of an upgrade from a release without a declared shape, which must move no slots. */}}
{{- if or (include "sextant.offline" .) (not $reshapes) }}
{{- $args = append $args "--adopt" }}
{{- end }}
{{- range list $before $after }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ .name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "sextant.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ .hook }}
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- /* A retry would declare again, perhaps over a later request. */}}
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- include "sextant.releaseLabels" $ | nindent 8 }}
        app.kubernetes.io/component: scale
    spec: {{- include "sextant.toolPod" (dict "root" $ "args" (concat $args .flags) "early" .early) | nindent 6 }}
{{- end }}
