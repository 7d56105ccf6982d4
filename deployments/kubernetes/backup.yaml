# Writes the backup NAME to a volume of its own. docs/operate/deploy.md says how to use this.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: kalam-backup
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 100Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: kalam-backup-NAME
spec:
  backoffLimit: 3 # an interrupted backup continues
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: kalam
          image: kalam:latest # name it as your registry does
          args: [backup, /backup/NAME]
          env:
            - name: KALAM_URL
              value: http://kalam:2900
            - name: KALAM_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: kalam
                  key: password
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: backup
              mountPath: /backup
      volumes:
        - name: backup
          persistentVolumeClaim:
            claimName: kalam-backup
