apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
spec:
  # Two controllers would overwrite each other's changes.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/name: ballast-controller
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: {{ .Release.Name }}
        app.kubernetes.io/name: ballast-controller
    spec:
      serviceAccountName: {{ .Release.Name }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      # Endpoints are not updated while the controller is down, so it must leave a failed node quickly.
      tolerations:
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
      containers:
        - name: controller
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          command: [ballast-controller]
          args:
            - {{ join "," .Values.ballast.urls | required "set ballast.urls" | print "--url=" | quote }}
            - {{ join "," .Values.addresses | required "set addresses" | print "--addresses=" | quote }}
            - {{ print "--name=" .Values.name | quote }}
            - {{ print "--controller-name=" .Values.controllerName | quote }}
            - --token-file=/run/ballast/token
            {{- with .Values.ballast.caFingerprint }}
            - {{ print "--ca-fingerprint=" . | quote }}
            {{- end }}
            {{- with .Values.sourceUrl }}
            - {{ print "--source-url=" . | quote }}
            {{- end }}
            {{- if .Values.reassignAddresses }}
            - --reassign-addresses
            {{- end }}
            {{- if .Values.nodePorts }}
            - --node-ports
            {{- end }}
            {{- if .Values.defaultLoadBalancer }}
            - --default-load-balancer
            {{- end }}
          resources: {{ toJson .Values.resources }}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: token, mountPath: /run/ballast, readOnly: true}
      volumes:
        - name: token
          secret:
            secretName: {{ .Values.ballast.tokenSecret | quote }}
