{{- /* An ordinary resource: a hook would wait for pods that wait for it. A Job cannot be changed, so each change has its own. */}}
apiVersion: batch/v1
kind: Job
metadata: {{- include "flotilla.metadata" (list . "init" (include "flotilla.initSuffix" .)) | nindent 2 }}
spec:
  podFailurePolicy:
    rules: [{action: FailJob, onExitCodes: {operator: In, values: [2]}}]
  template:
    metadata:
      labels: {{- include "flotilla.labels" (list . "init") | nindent 8 }}
    spec:
      serviceAccountName: {{ include "flotilla.name" . }}-init
      restartPolicy: Never
      nodeSelector: {{ toJson .Values.node.nodeSelector }}
      tolerations: {{ toJson .Values.node.tolerations }}
      {{- include "flotilla.pod" . | nindent 6 }}
      containers:
        - name: init
          command: [sh, /etc/flotilla/init.sh]
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: FLOTILLA_BROKERS, value: {{ include "flotilla.seeds" (list . 9650) | quote }}}
          resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 256Mi}}
          {{- include "flotilla.container" (list .) | nindent 10 }}
      {{- include "flotilla.volumes" (list .) | nindent 6 }}
