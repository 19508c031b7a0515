{{- with .Values.backup }}
{{- if .place }}
{{- if and (hasPrefix "/" .place) (not .claim) }}{{ fail "backup.place is a directory, so backup.claim must name the volume for it" }}{{ end }}
{{- if contains "--s3-endpoint" (toJson .args) }}{{ fail "backup.args has --s3-endpoint, which pruning would miss; use backup.endpoint" }}{{ end }}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "flotilla.metadata" (list $ "backup" "-backup") | nindent 2 }}
spec:
  schedule: {{ quote .schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          labels: {{- include "flotilla.labels" (list $ "backup") | nindent 12 }}
        spec:
          automountServiceAccountToken: false
          restartPolicy: Never
          {{- include "flotilla.pod" $ | nindent 10 }}
          containers:
            - name: backup
              command: [sh, -ec, 'age=$1; shift; flotilla backup create --access "$@"; flotilla backup prune "$1" --yes --older-than "$age"', sh]
              args: {{ include "flotilla.literal" (concat (list .pruneOlderThan .place) .args) }}
              env: {{- include "flotilla.adminEnv" $ | nindent 16 }}
                {{- with .endpoint }}
                - {name: AWS_ENDPOINT_URL_S3, value: {{ quote . }}}
                {{- end }}
              {{- with .envSecret }}
              envFrom: [{secretRef: {name: {{ quote . }}}}]
              {{- end }}
              resources: {{ toJson .resources }}
              {{- include "flotilla.container" (list $ "admin") | nindent 14 }}
                {{- if .claim }}
                - {name: backups, mountPath: /backups}
                {{- end }}
          {{- include "flotilla.volumes" (list $ "admin") | nindent 10 }}
            {{- with .claim }}
            - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
            {{- end }}
{{- end }}
{{- end }}
