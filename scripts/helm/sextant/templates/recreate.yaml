{{- /*
A rolling update waits for each Pod to become ready, and no Pod is ready before all have started, so it cannot repair a wrong first
install. This hook has the StatefulSet's name: Helm deletes both, and the upgrade creates all Pods again. The claims must remain.
*/}}
{{- $policy := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "sextant.name" .) | dig "spec" "persistentVolumeClaimRetentionPolicy" dict }}
{{- if and (include "sextant.neverReady" .) (ne (get $policy "whenDeleted") "Delete") }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "sextant.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "sextant.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
spec:
  replicas: 0
  serviceName: {{ include "sextant.name" . }}-headless
  selector:
    matchLabels: {{- include "sextant.serverLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "sextant.serverLabels" . | nindent 8 }}
    spec:
      {{- include "sextant.podSettings" . | nindent 6 }}
      containers:
        - name: sextant
          {{- include "sextant.containerSettings" . | nindent 10 }}
{{- end }}
