{{- if (.Values.scaleGuard).enabled }}
{{- $name := printf "%s.%s" (include "sextant.name" .) .Release.Namespace }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "sextant.labels" . | nindent 4 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}
    resourceRules:
      - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets/scale], resourceNames: [{{ include "sextant.name" . }}]}
  validations:
    - expression: has(object.spec.replicas) && object.spec.replicas >= {{ include "sextant.pods" . }}
      message: these Pods hold data; change shards or replicasPerShard in the chart's values instead
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "sextant.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
