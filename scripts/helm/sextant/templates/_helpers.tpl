{{/* The name leaves room for suffixes: a StatefulSet or CronJob name has at most 52 characters. */}}
{{- define "sextant.name" -}}
{{- $name := ternary .Release.Name (printf "%s-sextant" .Release.Name) (contains "sextant" .Release.Name) -}}
{{- if gt (len $name) 43 -}}
{{- $name = printf "%s-%s" (trunc 34 $name) (sha256sum $name | trunc 8) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{- define "sextant.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "sextant.headlessHost" -}}
{{ include "sextant.name" . }}-headless.{{ include "sextant.domain" . }}
{{- end }}

{{- define "sextant.pods" -}}
{{ mul .Values.shards (add1 .Values.replicasPerShard) }}
{{- end }}

{{- define "sextant.shape" -}}
shards={{ int .Values.shards }},replicas={{ int .Values.replicasPerShard }}
{{- end }}

{{- define "sextant.secretName" -}}
{{ .Values.auth.existingSecret | default (include "sextant.name" .) }}
{{- end }}

{{- define "sextant.releaseLabels" -}}
app.kubernetes.io/name: sextant
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "sextant.serverLabels" -}}
{{ include "sextant.releaseLabels" . }}
app.kubernetes.io/component: server
{{- end }}

{{- define "sextant.labels" -}}
{{ include "sextant.releaseLabels" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The Pod settings that the servers and the tools share. */}}
{{- define "sextant.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- range $field, $value := dict "securityContext" .Values.podSecurityContext "imagePullSecrets" .Values.image.pullSecrets "nodeSelector" .Values.nodeSelector "tolerations" .Values.tolerations "priorityClassName" .Values.priorityClassName }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "sextant.containerSettings" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* sextant cli and the cluster tools read this variable, also under kubectl exec. */}}
{{- define "sextant.passwordEnv" -}}
{{- if .Values.auth.enabled -}}
- name: REDISCLI_AUTH
  valueFrom:
    secretKeyRef: {name: {{ include "sextant.secretName" . | quote }}, key: {{ .Values.auth.secretKey | quote }}}
{{- end }}
{{- end }}

{{- define "sextant.tlsMount" -}}
{{- if .Values.tls.existingSecret -}}
- {name: tls, mountPath: /tls, readOnly: true}
{{- end }}
{{- end }}

{{- define "sextant.tlsVolume" -}}
{{- with .Values.tls.existingSecret -}}
- name: tls
  secret: {secretName: {{ quote . }}}
{{- end }}
{{- end }}

{{- define "sextant.tlsFlags" -}}
{{- if .Values.tls.existingSecret }} --tls --cacert /tls/ca.crt --cert /tls/tls.crt --key /tls/tls.key{{ end }}
{{- end }}

{{/*
A Pod spec that runs "sextant cluster". It takes root and args, and optionally claim (mounted at /backups), bucket (the values of
backup.bucket), identity (a Secret, mounted at /identity) and scratch (for a writable /tmp).
*/}}
{{- define "sextant.toolPod" -}}
{{- $bucket := .bucket | default dict -}}
{{- if and $bucket (not $bucket.existingSecret) (not $bucket.instanceCredentials) -}}
{{- fail "a bucket needs backup.bucket.existingSecret or backup.bucket.instanceCredentials" -}}
{{- end -}}
{{- $args := ternary (append .args "--instance-credentials") .args ($bucket.instanceCredentials | default false) -}}
{{ include "sextant.podSettings" .root }}
{{- with $bucket.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
restartPolicy: Never
containers:
  - name: {{ first .args }}
    {{- include "sextant.containerSettings" .root | nindent 4 }}
    args: {{ concat (list "cluster") $args (include "sextant.tlsFlags" .root | splitList " " | compact) | toStrings | toJson }}
    resources: {{ toJson .root.Values.jobs.resources }}
    env:
      {{- include "sextant.passwordEnv" .root | nindent 6 }}
      {{- if .scratch }}
      - {name: TMPDIR, value: /tmp}
      {{- end }}
      {{- range $name, $value := dict "AWS_ENDPOINT_URL" $bucket.endpoint "AWS_REGION" $bucket.region }}
      {{- if $value }}
      - {name: {{ $name }}, value: {{ quote $value }}}
      {{- end }}
      {{- end }}
    {{- with $bucket.existingSecret }}
    envFrom:
      - secretRef: {name: {{ quote . }}}
    {{- end }}
    volumeMounts:
      {{- include "sextant.tlsMount" .root | nindent 6 }}
      {{- if .claim }}
      - {name: backups, mountPath: /backups}
      {{- end }}
      {{- if .identity }}
      - {name: identity, mountPath: /identity, readOnly: true}
      {{- end }}
      {{- if .scratch }}
      - {name: scratch, mountPath: /tmp}
      {{- end }}
volumes:
  {{- with .identity }}
  - name: identity
    secret: {secretName: {{ quote . }}}
  {{- end }}
  {{- if .scratch }}
  - {name: scratch, emptyDir: {}}
  {{- end }}
  {{- include "sextant.tlsVolume" .root | nindent 2 }}
  {{- with .claim }}
  - name: backups
    persistentVolumeClaim: {claimName: {{ quote . }}}
  {{- end }}
{{- end }}
