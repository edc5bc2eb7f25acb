{{- if .Values.cluster.nodes }}
{{- $cluster := .Values.cluster }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-node
  namespace: {{ .Release.Namespace }}
data:
  {{- range $cluster.nodes }}
  {{- $api := list (include "ballast.socket" (list .address $cluster.apiPort)) (print "127.0.0.1:" $cluster.apiPort) }}
  {{- $peers := include "ballast.socket" (list .address $cluster.clusterPort) }}
  {{- $fixed := dict "name" .name "state_dir" "/var/lib/ballast" "api" (dict "listen" $api) "cluster" (dict "listen" $peers) }}
  {{ .name }}.toml: |
    {{- include "ballast.toml" (list "" (mergeOverwrite (deepCopy $cluster.config) (.config | default dict) $fixed)) | trim | nindent 4 }}
  {{- end }}
{{- end }}
