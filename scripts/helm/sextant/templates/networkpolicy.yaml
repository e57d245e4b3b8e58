{{- if (.Values.networkPolicy).enabled }}
{{- $namespace := list (dict "podSelector" dict) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "sextant.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "sextant.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "sextant.serverLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "sextant.releaseLabels" . | nindent 14 }}
    - from: {{ .Values.networkPolicy.clients | default $namespace | toJson }}
      ports: [{port: 6379}, {port: 6380}{{ if (.Values.reader).enabled }}, {port: 6381}{{ end }}]
    - from: {{ .Values.networkPolicy.monitoring | default $namespace | toJson }}
      ports: [{port: 9121}]
{{- end }}
