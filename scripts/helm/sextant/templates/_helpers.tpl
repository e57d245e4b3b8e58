{{/* The name leaves room for suffixes: a StatefulSet or CronJob name has at most 52 characters. */}}
{{- define "sextant.name" -}}
{{- $name := ternary .Release.Name (printf "%s-sextant" .Release.Name) (contains "sextant" .Release.Name) -}}
{{- $name = .Values.fullnameOverride | default $name -}}
{{- if gt (len $name) 43 -}}
{{- $name = printf "%s-%s" (trunc 34 $name) (sha256sum $name | trunc 8) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* Two aliases of the chart share a release name, so fullnameOverride also separates their selectors and metrics. */}}
{{- define "sextant.instance" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "sextant.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "sextant.headlessHost" -}}
{{ include "sextant.name" . }}-headless.{{ include "sextant.domain" . }}
{{- end }}

{{- define "sextant.pods" -}}
{{ mul .Values.shards (add1 .Values.replicasPerShard) | add (int .Values.spares) }}
{{- end }}

{{- define "sextant.shape" -}}
shards={{ int .Values.shards }},replicas={{ int .Values.replicasPerShard }}{{ with .Values.spares }},spares={{ int . }}{{ end }}
{{- end }}

{{- define "sextant.shapeWarning" -}}
{{- if eq (include "sextant.shape" .) "shards=1,replicas=1" -}}
WARNING: One shard with one replica cannot fail over, because one Pod of two is no quorum. Set replicasPerShard=2.
{{- else if not (or (int .Values.replicasPerShard) (.Values.scaleGuard).enabled) -}}
WARNING: kubectl scale does not drain a shard without replicas. Set scaleGuard.enabled=true to refuse it.
{{- end -}}
{{- end }}

{{/* Not empty if the chart is rendered without a cluster, as by helm template. A cluster returns a list even if it has no items. */}}
{{- define "sextant.offline" -}}
{{ if not (lookup "v1" "Service" .Release.Namespace "") }}true{{ end }}
{{- end }}

{{/*
Not empty if a container of the StatefulSet is not running, and none of the others has ever been ready. A Pod that became unready after
its container had started may hold data that is only in memory. If all are running, they may be loading after an outage.
*/}}
{{- define "sextant.neverReady" -}}
{{- $name := include "sextant.name" . -}}
{{- $current := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if and $current (not (dig "status" "readyReplicas" 0 $current)) -}}
{{- $never := true -}}
{{- $running := 0 -}}
{{- range until (int $current.spec.replicas) -}}
{{- $status := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) | dig "status" dict -}}
{{- range $container := $status.containerStatuses -}}
{{- $started := dig "state" "running" "startedAt" "" $container -}}
{{- if and $started (eq $container.name "sextant") -}}
{{- $running = add1 $running -}}
{{- end -}}
{{- range $status.conditions -}}
{{- if and $started (eq .type "Ready") (or (eq .status "True") (gt .lastTransitionTime $started)) -}}
{{- $never = false -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{ if and $never (lt $running (int $current.spec.replicas)) }}true{{ end }}
{{- end -}}
{{- end }}

{{/* helm upgrade --reuse-values omits the values that the installed chart lacks, so newer ones are read as (.Values.a).b. */}}
{{- define "sextant.serviceAccountName" -}}
{{ (.Values.serviceAccount).name | default (ternary "" (include "sextant.name" .) (not (.Values.serviceAccount).create)) }}
{{- end }}

{{- define "sextant.secretName" -}}
{{ .Values.auth.existingSecret | default (include "sextant.name" .) }}
{{- end }}

{{- define "sextant.releaseLabels" -}}
app.kubernetes.io/name: sextant
app.kubernetes.io/instance: {{ include "sextant.instance" . | quote }}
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
{{- $security := .Values.podSecurityContext | default dict }}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}
{{- if and ($.Capabilities.APIVersions.Has "security.openshift.io/v1") (eq (get $security . | int) 65532) }}
{{- $security = omit $security . }}
{{- end }}
{{- end }}
{{- range $field, $value := dict "securityContext" $security "imagePullSecrets" .Values.image.pullSecrets "nodeSelector" .Values.nodeSelector "tolerations" .Values.tolerations "priorityClassName" .Values.priorityClassName }}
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

{{/* The cluster tools read this variable. A hook may run before the Secret exists. */}}
{{- define "sextant.passwordEnv" -}}
{{- if .Values.auth.enabled -}}
- name: REDISCLI_AUTH
  valueFrom:
    secretKeyRef: {name: {{ include "sextant.secretName" . | quote }}, key: {{ .Values.auth.secretKey | quote }}, optional: true}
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
backup.bucket), identity (a Secret, mounted at /identity), scratch (for a writable /tmp), early (for a hook before an upgrade),
resources and restart (the restartPolicy).
*/}}
{{- define "sextant.toolPod" -}}
{{- $bucket := .bucket | default dict -}}
{{- if and $bucket (not $bucket.existingSecret) (not $bucket.instanceCredentials) -}}
{{- fail "a bucket needs backup.bucket.existingSecret or backup.bucket.instanceCredentials" -}}
{{- end -}}
{{- $args := ternary (append .args "--instance-credentials") .args ($bucket.instanceCredentials | default false) -}}
{{ include "sextant.podSettings" .root }}
{{- /* An early hook may run before the chart has created its account. */}}
{{- $account := ternary (include "sextant.serviceAccountName" .root) "" (not (and .early (.root.Values.serviceAccount).create)) }}
{{- with $bucket.serviceAccountName | default $account }}
serviceAccountName: {{ quote . }}
{{- end }}
restartPolicy: {{ .restart | default "Never" }}
containers:
  - name: {{ first .args }}
    {{- include "sextant.containerSettings" .root | nindent 4 }}
    args: {{ concat (list "cluster") $args (include "sextant.tlsFlags" .root | splitList " " | compact) | toStrings | toJson }}
    resources: {{ .resources | default .root.Values.jobs.resources | toJson }}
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
