{{- /*
This hook moves the data when an upgrade changes the cluster's shape: before the StatefulSet shrinks, or after it grows.
Helm deletes the Job when it succeeds, so an existing Job means that the last attempt must be resumed.
*/}}
{{- $name := include "sextant.name" . }}
{{- $current := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $unfinished := lookup "batch/v1" "Job" .Release.Namespace (printf "%s-scale" $name) }}
{{- $currentPods := dig "spec" "replicas" 0 $current | int }}
{{- $shrinks := lt (include "sextant.pods" . | int) $currentPods }}
{{- $reshapes := ne (dig "metadata" "annotations" "sextant/shape" "" $current) (include "sextant.shape" .) }}
{{- if and $current (or $shrinks $reshapes $unfinished) }}
{{- $entry := printf "%s-0.%s:6379" $name (include "sextant.headlessHost" .) }}
{{- $args := list "scale" $entry "--shards" (int .Values.shards) "--replicas" (int .Values.replicasPerShard) "--timeout" .Values.jobs.scaleTimeout "--yes" }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-scale
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "sextant.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ ternary "pre-upgrade" "post-upgrade" $shrinks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  template:
    metadata:
      labels:
        {{- include "sextant.releaseLabels" . | nindent 8 }}
        app.kubernetes.io/component: scale
    spec: {{- include "sextant.toolPod" (dict "root" . "args" $args) | nindent 6 }}
{{- end }}
