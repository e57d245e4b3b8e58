{{- $labels := merge (include "sextant.labels" . | fromYaml) (.Values.monitoring.labels | default dict) }}
{{- if .Values.monitoring.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "sextant.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- /* Argo CD 2 overwrites the Service's label app.kubernetes.io/instance with the name of the Application. */}}
      sextant/cluster: {{ include "sextant.name" . | quote }}
      app.kubernetes.io/component: discovery
  endpoints:
    - port: http
      interval: {{ .Values.monitoring.interval }}
      relabelings:
        {{- /* The alert rules and the dashboard need one job per cluster, with the prefix "sextant". */}}
        - {action: replace, targetLabel: job, replacement: sextant-{{ .Release.Namespace }}-{{ include "sextant.instance" . }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.monitoring.alertRules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "sextant.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  groups: {{- (.Files.Get "files/alerts.yml" | fromYaml).groups | required "files/alerts.yml must link to scripts/monitoring/alerts.yml" | toYaml | nindent 4 }}
    {{- if or (dig "bucket" "url" "" .Values.backup) .Values.backup.existingClaim }}
    - name: sextant-backup-schedule
      rules:
        - alert: SextantBackupMissing
          expr: max by (job) (sextant_last_backup_timestamp_seconds{job="sextant-{{ .Release.Namespace }}-{{ include "sextant.instance" . }}"}) == 0
          for: 26h
          labels: {severity: warning}
          annotations:
            summary: No node of {{ .Release.Namespace }}/{{ include "sextant.instance" . }} has recorded a complete backup.
            description: Check the logs of the CronJob {{ include "sextant.name" . }}-backup.
    {{- end }}
{{- end }}
