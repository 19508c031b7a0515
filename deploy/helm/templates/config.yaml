apiVersion: v1
kind: ConfigMap
metadata: {{- include "flotilla.metadata" (list . "config" "") | nindent 2 }}
data:
  flotilla.yaml: | {{- include "flotilla.nodeConfig" . | nindent 4 }}
  gateway.yaml: | {{- include "flotilla.gatewayConfig" . | nindent 4 }}
  init.json: | {{- dict
      "source" .Values.tls.source
      "ca" (printf "%s-ca" (include "flotilla.name" .))
      "certificates" (include "flotilla.certificates" . | fromJson)
      "replicas" .Values.node.replicas
      "settings" .Values.clusterSettings | toPrettyJson | nindent 4 }}
  {{- (.Files.Glob "files/*.sh").AsConfig | nindent 2 }}
