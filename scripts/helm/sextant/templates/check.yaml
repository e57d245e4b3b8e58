{{- $entry := printf "%s.%s:6379" (include "sextant.name" .) (include "sextant.domain" .) }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "sextant.name" . }}-check
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "sextant.labels" . | nindent 4 }}
    app.kubernetes.io/component: check
  annotations:
    helm.sh/hook: test
spec: {{- include "sextant.toolPod" (dict "root" . "args" (list "check" $entry)) | nindent 2 }}
