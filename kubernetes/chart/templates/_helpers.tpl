{{- define "ballast.image" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
{{- end }}

{{/* Takes the root context and the program's name. */}}
{{- define "ballast.labels" -}}
{{ dict "app.kubernetes.io/instance" (first .).Release.Name "app.kubernetes.io/name" (last .) | toJson }}
{{- end }}

{{/* Takes the capabilities to keep. */}}
{{- define "ballast.securityContext" -}}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL], add: {{ toJson . }}}}
{{- end }}

{{/* Takes an IP address and a port. */}}
{{- define "ballast.socket" -}}
{{ printf (contains ":" (first .) | ternary "[%s]:%v" "%s:%v") (first .) (last .) }}
{{- end }}

{{/* The API addresses of cluster.nodes, separated by commas. */}}
{{- define "ballast.api" -}}
{{- range $index, $node := .Values.cluster.nodes }}
{{- if not (and (kindIs "map" $node) $node.name $node.address) }}
{{- fail "each of cluster.nodes needs a name and an address" }}
{{- end }}
{{- if $index }},{{ end }}{{ include "ballast.socket" (list $node.address $.Values.cluster.apiPort) }}
{{- end }}
{{- end }}

{{- define "ballast.urls" -}}
{{- if eq (empty .Values.cluster.nodes) (empty .Values.ballast.urls) }}
{{- fail "set either cluster.nodes, to run Ballast inside Kubernetes, or ballast.urls, to use an existing Ballast cluster" }}
{{- else if .Values.cluster.nodes -}}
https://{{ include "ballast.api" . | replace "," ",https://" }}
{{- else }}
{{- join "," .Values.ballast.urls }}
{{- end }}
{{- end }}

{{- define "ballast.bootstrap" -}}
command: [ballast-bootstrap, --secret={{ .Release.Name }}-cluster, "--api={{ include "ballast.api" . }}"]
{{- end }}

{{/* Takes a key prefix and a map. Helm's toToml would write integers as floats. */}}
{{- define "ballast.toml" -}}
{{- range $key, $value := last . }}
{{- if kindIs "map" $value }}
{{- include "ballast.toml" (list (print (first $) (quote $key) ".") $value) }}
{{- else }}
{{ first $ }}{{ quote $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}
