{{- $labels := include "ballast.labels" (list . "ballast-controller") -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
spec:
  replicas: {{ .Values.replicas }}
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      priorityClassName: {{ quote .Values.priorityClassName }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector: {matchLabels: {{ $labels }}}
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: controller
          {{ include "ballast.image" . }}
          command: [ballast-controller]
          args:
            - {{ include "ballast.urls" . | print "--url=" | quote }}
            - {{ join "," .Values.addresses | required "set addresses" | print "--addresses=" | quote }}
            - {{ print "--name=" .Values.name | quote }}
            - {{ print "--controller-name=" .Values.controllerName | quote }}
            - --token-file=/run/ballast/token
            - --lease={{ .Release.Name }}
            - --listen=[::]:8080
            {{- if .Values.cluster.nodes }}
            - --ca-fingerprint=$(CA_FINGERPRINT)
            {{- else if .Values.ballast.caFingerprint }}
            - {{ print "--ca-fingerprint=" .Values.ballast.caFingerprint | quote }}
            {{- end }}
            {{- with .Values.sourceUrl }}
            - {{ print "--source-url=" . | quote }}
            {{- end }}
            {{- if and .Values.cluster.nodes .Values.cluster.reservedPorts }}
            - --reserved-ports={{ join "," .Values.cluster.reservedPorts }}
            {{- end }}
            {{- range $name, $addresses := .Values.addressPools }}
            - {{ join "," $addresses | printf "--address-pool=%s=%s" $name | quote }}
            {{- end }}
            {{- if eq (toString .Values.externalNames) "false" }}
            - --no-external-names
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
          {{- if .Values.cluster.nodes }}
          env:
            - {name: CA_FINGERPRINT, valueFrom: {secretKeyRef: {name: {{ .Release.Name }}-cluster, key: caFingerprint}}}
          {{- end }}
          ports:
            - {name: metrics, containerPort: 8080}
          livenessProbe: {httpGet: {port: metrics, path: /healthz}, timeoutSeconds: 5, failureThreshold: 6}
          readinessProbe: {httpGet: {port: metrics, path: /readyz}, timeoutSeconds: 5, periodSeconds: 5}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson .Values.resources }}
          {{ include "ballast.securityContext" list }}
          volumeMounts:
            - {name: token, mountPath: /run/ballast, readOnly: true}
      volumes:
        - name: token
          secret:
            secretName: {{ .Values.ballast.tokenSecret | quote }}
            # Naming the key makes the pod wait for it.
            items: [{key: token, path: token}]
