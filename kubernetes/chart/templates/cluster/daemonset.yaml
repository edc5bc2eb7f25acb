{{- if .Values.cluster.nodes }}
{{- $cluster := .Values.cluster }}
{{- $checksum := include (print .Template.BasePath "/cluster/config.yaml") . | sha256sum }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .Release.Name }}-node
  namespace: {{ .Release.Namespace }}
spec:
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}
  # A node is ready before it can take over the floating addresses from the next one.
  minReadySeconds: {{ $cluster.minReadySeconds }}
  selector:
    matchLabels: {{ include "ballast.labels" (list . "ballastd") }}
  template:
    metadata:
      labels: {{ include "ballast.labels" (list . "ballastd") }}
      annotations: {{ merge (dict "checksum/config" $checksum "kubectl.kubernetes.io/default-container" "ballastd") $cluster.podAnnotations | toJson }}
    spec:
      hostNetwork: true
      dnsPolicy: {{ $cluster.dnsPolicy }}
      serviceAccountName: {{ .Release.Name }}-bootstrap
      # Only the init container gets the token.
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      # Kubernetes grants capabilities only to root.
      securityContext: {runAsUser: 0, seccompProfile: {type: RuntimeDefault}}
      terminationGracePeriodSeconds: {{ dig "data_plane" "drain_timeout_s" 30 $cluster.config | add 30 }}
      tolerations: {{ toJson $cluster.tolerations }}
      priorityClassName: {{ quote $cluster.priorityClassName }}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              {{- range $cluster.nodes }}
              - matchFields: [{key: metadata.name, operator: In, values: [{{ quote .name }}]}]
              {{- end }}
      initContainers:
        - name: bootstrap
          {{ include "ballast.image" . }}
          {{ include "ballast.bootstrap" . }}
          args: [node, --name=$(NODE), --first={{ (first $cluster.nodes).name }}, --cluster-name={{ .Values.name }}]
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          resources: {{ toJson $cluster.resources }}
          {{ include "ballast.securityContext" list }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: config, mountPath: /etc/ballast/node.toml, subPathExpr: $(NODE).toml, readOnly: true}
            - {name: state, mountPath: /var/lib/ballast}
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      containers:
        - name: ballastd
          {{ include "ballast.image" . }}
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          ports:
            - {name: api, containerPort: {{ $cluster.apiPort }}}
            - {name: cluster, containerPort: {{ $cluster.clusterPort }}}
          # There is no liveness probe, because a hung control plane must not take down traffic.
          readinessProbe:
            httpGet: {scheme: HTTPS, host: 127.0.0.1, port: api, path: /readyz}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{ toJson $cluster.resources }}
          {{ include "ballast.securityContext" (splitList " " "NET_ADMIN NET_RAW BPF PERFMON NET_BIND_SERVICE SYS_NICE IPC_LOCK") }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: config, mountPath: /etc/ballast/node.toml, subPathExpr: $(NODE).toml, readOnly: true}
            - {name: state, mountPath: /var/lib/ballast}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: config, configMap: {name: {{ .Release.Name }}-node}}
        - {name: state, hostPath: {path: {{ quote $cluster.stateDirectory }}, type: DirectoryOrCreate}}
        - {name: tmp, emptyDir: {}}
        - name: account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
{{- end }}
