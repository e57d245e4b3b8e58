apiVersion: v1
kind: Service
metadata:
  name: {{ include "sextant.name" . }}-headless
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "sextant.labels" . | nindent 4 }}
    app.kubernetes.io/component: discovery
    sextant/cluster: {{ include "sextant.name" . | quote }}
spec:
  clusterIP: None
  {{- /* The nodes find each other through this name before they are ready. */}}
  publishNotReadyAddresses: true
  selector: {{- include "sextant.serverLabels" . | nindent 4 }}
  ports:
    - {name: client, port: 6379, targetPort: client}
    - {name: bus, port: 16379, targetPort: bus}
    - {name: http, port: 9121, targetPort: http}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sextant.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "sextant.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  selector: {{- include "sextant.serverLabels" . | nindent 4 }}
  ports:
    - {name: client, port: 6379, targetPort: client}
{{- if .Values.endpoint.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sextant.name" . }}-endpoint
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "sextant.labels" . | nindent 4 }}
  {{- with .Values.endpoint.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.endpoint.type }}
  selector: {{- include "sextant.serverLabels" . | nindent 4 }}
  ports:
    - {name: endpoint, port: 6379, targetPort: endpoint}
{{- end }}
{{- if (.Values.reader).enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sextant.name" . }}-reader
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "sextant.labels" . | nindent 4 }}
  {{- with .Values.reader.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.reader.type | default "ClusterIP" }}
  selector: {{- include "sextant.serverLabels" . | nindent 4 }}
  ports:
    - {name: reader, port: 6379, targetPort: reader}
{{- end }}
