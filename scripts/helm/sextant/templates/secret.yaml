{{- if and .Values.auth.enabled (not .Values.auth.existingSecret) }}
{{- $current := lookup "v1" "Secret" .Release.Namespace (include "sextant.name" .) | dig "data" .Values.auth.secretKey "" | b64dec }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "sextant.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "sextant.labels" . | nindent 4 }}
{{- if and (not .Values.auth.password) (include "sextant.offline" .) }}
# Each rendering generates another password, which must not replace this one. Set auth.existingSecret or auth.password to avoid that.
# Argo CD fails every later sync unless the Application ignores this Secret's /data and has RespectIgnoreDifferences=true.
immutable: true
# Kubernetes refuses to change a Secret's type, which protects the password in a mutable Secret from an earlier install.
type: sextant/generated-password
{{- end }}
data:
  {{ .Values.auth.secretKey | quote }}: {{ coalesce .Values.auth.password $current (randAlphaNum 40) | b64enc | quote }}
{{- end }}
