{{- if .Values.cluster.nodes }}
{{- range list (print .Release.Name "-cluster") .Values.ballast.tokenSecret }}
---
# ballast-bootstrap adds the data, which must be kept for as long as the nodes' state.
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote . }}
  namespace: {{ $.Release.Namespace }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
{{- end }}
{{- end }}
