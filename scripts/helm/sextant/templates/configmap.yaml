apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "sextant.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "sextant.labels" . | nindent 4 }}
data:
  sextant.conf: |
    {{- include "sextant.config" . | nindent 4 }}
  {{- /* This file is outside the Pods' checksum: it applies only to a new cluster, so scaling restarts no Pod. */}}
  formation.conf: |
    cluster-shards {{ int .Values.shards }}
    cluster-replicas {{ int .Values.replicasPerShard }}
