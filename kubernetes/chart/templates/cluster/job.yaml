{{- if .Values.cluster.nodes }}
# This is not a hook, because the other pods become ready only after it has run. A Job is immutable, so each revision
# needs a new name.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ trunc 44 .Release.Name }}-configure-{{ list .Values .Chart .Release.Revision | toJson | sha256sum | trunc 8 }}
  namespace: {{ .Release.Namespace }}
spec:
  template:
    metadata:
      labels: {{ include "ballast.labels" (list . "ballast-bootstrap") }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ .Release.Name }}-bootstrap
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      priorityClassName: {{ quote .Values.priorityClassName }}
      containers:
        - name: configure
          {{ include "ballast.image" . }}
          {{ include "ballast.bootstrap" . }}
          args:
            - configure
            - {{ print "--name=" .Values.name | quote }}
            - {{ print "--token-secret=" .Values.ballast.tokenSecret | quote }}
            - {{ join "," .Values.addresses | print "--addresses=" | quote }}
            {{- range .Values.addressPools }}
            - {{ join "," . | print "--addresses=" | quote }}
            {{- end }}
            - {{ toJson .Values.cluster.trafficGroup | print "--traffic-group=" | quote }}
          resources: {{ toJson .Values.resources }}
          {{ include "ballast.securityContext" list }}
          terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
