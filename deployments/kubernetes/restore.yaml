# Restores the backup NAME of backup.yaml into a new volume for node 1, while no node runs.
# docs/operate/deploy.md says how to use this.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-kalam-1 # as the StatefulSet names it
  labels:
    app.kubernetes.io/name: kalam
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 20Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: kalam-restore-NAME
spec:
  backoffLimit: 0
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
          args: [restore, /backup/NAME]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/kalam
            - name: backup
              mountPath: /backup
              readOnly: true
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: data-kalam-1
        - name: backup
          persistentVolumeClaim:
            claimName: kalam-backup
