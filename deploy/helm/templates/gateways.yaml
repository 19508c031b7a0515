{{- $name := include "flotilla.name" . }}
apiVersion: v1
kind: Service
metadata: {{- include "flotilla.metadata" (list . "gateway" "-gateway") | nindent 2 }}
spec:
  {{- if .Values.zones.localClients }}
  {{- if not .Values.zones.label }}{{ fail "zones.localClients needs zones.label" }}{{ end }}
  trafficDistribution: PreferClose
  {{- end }}
  selector: {{- include "flotilla.selector" (list . "gateway") | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    - {name: https, port: 9653}
{{- range $i, $address := .Values.external.addresses }}
{{- $port := last (splitList ":" $address) }}
---
apiVersion: v1
kind: Service
metadata: {{- include "flotilla.metadata" (list $ "external" (printf "-external-%d" $i)) | nindent 2 }}
  {{- if lt $i (len $.Values.external.serviceAnnotations) }}
  annotations: {{ index $.Values.external.serviceAnnotations $i | toJson }}
  {{- end }}
spec:
  type: {{ $.Values.external.serviceType }}
  {{- if and $.Values.ipv6 (hasPrefix "[" $address) }}
  ipFamilyPolicy: PreferDualStack
  {{- end }}
  selector: {statefulset.kubernetes.io/pod-name: {{ $name }}-external-{{ $i }}}
  ports:
    - name: kafka
      port: {{ $port }}
      targetPort: kafka
      {{- if eq $.Values.external.serviceType "NodePort" }}
      nodePort: {{ $port }}
      {{- end }}
{{- end }}
{{- range $component, $replicas := dict "gateway" .Values.gateway.replicas "external" (len .Values.external.addresses) }}
{{- if $replicas }}
---
apiVersion: v1
kind: Service
metadata: {{- include "flotilla.metadata" (list $ $component (printf "-%s-pods" $component)) | nindent 2 }}
    flotilla/job: flotilla-gateway
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a gateway advertises its name before the first probe
  selector: {{- include "flotilla.selector" (list $ $component) | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    - {name: metrics, port: 9654}
---
{{ include "flotilla.disruptionBudget" (list $ $component) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "flotilla.metadata" (list $ $component (printf "-%s" $component)) | nindent 2 }}
spec:
  serviceName: {{ $name }}-{{ $component }}-pods
  replicas: {{ ternary 0 $replicas (eq true (default false $.Values.node.maintenance)) }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "flotilla.selector" (list $ $component) | nindent 6 }}
  template:
    {{- include "flotilla.pod" (list $ $component "gateway" "gateway-user") | nindent 4 }}
        - {name: zone, emptyDir: {}}
      {{- include "flotilla.placement" (list $ $component) | nindent 6 }}
      containers:
        - name: gateway
          command:
            - sh
            - -c
            - |
              {{- if eq $component "external" }}
              shift "${POD##*-}"
              set -- --advertise "$1" --set kafka.listener_name=external
              {{- else }}
              set -- --advertise "$POD.{{ $name }}-gateway-pods.{{ include "flotilla.domain" $ }}:9092" \
                --http {{ include "flotilla.listen" (list $ 9653) | quote }}
              {{- end }}
              [ ! -e /zone/name ] || set -- "$@" --set "kafka.rack=$(cat /zone/name)"
              {{- if and $.Values.zones.localClients (eq $component "gateway") }} --set kafka.own_rack_only=true{{ end }}
              exec flotilla-gateway --config /etc/flotilla/gateway.yaml "$@"
            - sh
          {{- if eq $component "external" }}
          args: {{ toJson $.Values.external.addresses }}
          {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: https, containerPort: 9653}
            - {name: metrics, containerPort: 9654}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 10
            failureThreshold: 6
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          {{- include "flotilla.container" (list $ $component "gateway" "gateway-user") | nindent 10 }}
            - {name: zone, mountPath: /zone, readOnly: true}
{{- end }}
{{- end }}
