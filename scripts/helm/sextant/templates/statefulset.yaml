{{- $byZone := eq .Values.failureDomain "zone" }}
{{- if eq .Values.failureDomain "auto" }}
{{- /* From 1.35, Kubernetes copies the Node's zone label to the Pod. */}}
{{- $byZone = semverCompare ">=1.35.0-0" .Capabilities.KubeVersion.Version }}
{{- end }}
{{- $aclKey := .Values.auth.aclKey | default "users.acl" }}
{{- if and .Values.auth.aclSecret (not .Values.auth.enabled) }}
{{- fail "auth.aclSecret needs auth.enabled" }}
{{- end }}
{{- $resources := deepCopy .Values.resources }}
{{- if eq (toJson $resources) `{"limits":{"memory":"2Gi"},"requests":{"cpu":"100m"}}` }}
{{- $_ := set $resources.requests "memory" "256Mi" }}
{{- end }}
{{- /* A quarter of the grace period, and at least 95 seconds, remain for the final save. */}}
{{- $grace := int .Values.terminationGracePeriodSeconds }}
{{- $stopTimeout := sub $grace (add .Values.lingerSeconds (max 95 (div $grace 4))) | max 20 }}
{{- with include "sextant.shapeWarning" . }}
# {{ . }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "sextant.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "sextant.labels" . | nindent 4 }}
  annotations:
    sextant/shape: {{ include "sextant.shape" . }}
spec:
  serviceName: {{ include "sextant.name" . }}-headless
  replicas: {{ include "sextant.pods" . }}
  {{- /* No Pod is ready before the cluster has formed, so all must start together. */}}
  podManagementPolicy: Parallel
  minReadySeconds: {{ int .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "sextant.serverLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "sextant.serverLabels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations: {{- merge (dict "checksum/config" (include "sextant.config" . | sha256sum)) (.Values.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      {{- include "sextant.podSettings" . | nindent 6 }}
      {{- with include "sextant.serviceAccountName" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ $grace }}
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        {{- range $key, $policy := dict "topology.kubernetes.io/zone" .Values.spread.zones "kubernetes.io/hostname" .Values.spread.nodes }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $policy }}
          labelSelector:
            matchLabels: {{- include "sextant.serverLabels" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: sextant
          {{- include "sextant.containerSettings" . | nindent 10 }}
          args:
            - server
            - /etc/sextant/sextant.conf
            - --cluster-announce-ip
            - $(POD_IP)
            - --cluster-announce-hostname
            - $(POD_NAME).{{ include "sextant.headlessHost" . }}
            - --availability-zone
            - $(FAILURE_DOMAIN)
            {{- if not (hasKey .Values.config "cluster-announce-human-nodename") }}
            - --cluster-announce-human-nodename
            - $(POD_NAME)
            {{- end }}
            {{- /* These are not in the ConfigMap, which a container of release 0.3.0 reads if it restarts during an upgrade. */}}
            - --cluster-name
            - {{ include "sextant.name" . }}.{{ .Release.Namespace }}
            {{- if .Values.auth.enabled }}
            - --requirepass-file
            - /auth/{{ .Values.auth.secretKey }}
            {{- end }}
            {{- if .Values.auth.aclSecret }}
            - --aclfile
            - /acl/{{ $aclKey }}
            - --aclfile-auto-reload
            - "yes"
            {{- end }}
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: FAILURE_DOMAIN
              valueFrom: {fieldRef: {fieldPath: "{{ ternary "metadata.labels['topology.kubernetes.io/zone']" "spec.nodeName" $byZone }}"}}
            {{- if .Values.auth.enabled }}
            - {name: SEXTANT_PASSWORD_FILE, value: /auth/{{ .Values.auth.secretKey }}}
            {{- end }}
          ports:
            - {name: client, containerPort: 6379}
            - {name: bus, containerPort: 16379}
            - {name: http, containerPort: 9121}
            {{- if .Values.endpoint.enabled }}
            - {name: endpoint, containerPort: 6380}
            {{- end }}
            {{- if (.Values.reader).enabled }}
            - {name: reader, containerPort: 6381}
            {{- end }}
          {{- /* The Pod's address disappears when it stops, so clients and Services must move away first. */}}
          lifecycle:
            preStop:
              exec:
                command: {{ printf "/usr/bin/sextant cluster prepare-stop 127.0.0.1:6379 --timeout %ds --linger %ds%s" $stopTimeout (int .Values.lingerSeconds) (include "sextant.tlsFlags" .) | splitList " " | toJson }}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          {{- /* One long command fails this probe, so a restart takes two minutes of failures. It passes while data loads. */}}
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 12
          resources: {{ toJson $resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/sextant, readOnly: true}
            {{- include "sextant.tlsMount" . | nindent 12 }}
            {{- if .Values.auth.enabled }}
            - {name: auth, mountPath: /auth, readOnly: true}
            {{- end }}
            {{- if .Values.auth.aclSecret }}
            - {name: acl, mountPath: /acl, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        {{- if .Values.auth.enabled }}
        - name: auth
          secret:
            secretName: {{ include "sextant.secretName" . | quote }}
            items: [{key: {{ quote .Values.auth.secretKey }}, path: {{ quote .Values.auth.secretKey }}}]
        {{- end }}
        {{- with .Values.auth.aclSecret }}
        - name: acl
          secret:
            secretName: {{ quote . }}
            items: [{key: {{ quote $aclKey }}, path: {{ quote $aclKey }}}]
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
        - name: config
          configMap: {name: {{ include "sextant.name" . }}}
        {{- include "sextant.tlsVolume" . | nindent 8 }}
  {{- if not .Values.persistence.enabled }}
        - name: data
          emptyDir: {}
  {{- else }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.persistence.size }}}
  {{- end }}
