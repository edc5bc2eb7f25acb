apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: {{ .Values.className | quote }}
  annotations:
    ingressclass.kubernetes.io/is-default-class: {{ .Values.defaultIngressClass | quote }}
    {{- with .Values.ingressAddresses }}
    ballast.lb/addresses: {{ join "," . | quote }}
    {{- end }}
    {{- with .Values.defaultCertificate }}
    ballast.lb/default-certificate: {{ quote . }}
    {{- end }}
    # Without its class, the controller would remove all virtual servers while the chart is uninstalled.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  controller: {{ .Values.controllerName | quote }}
{{- if .Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1" }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: {{ .Values.className | quote }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  controllerName: {{ .Values.controllerName | quote }}
{{- end }}
