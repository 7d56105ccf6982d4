# Makes the surviving node SURVIVOR the only member of a new cluster, while no node runs.
# docs/operate/deploy.md describes the procedure.
apiVersion: batch/v1
kind: Job
metadata:
  name: kalam-recover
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
          args: [cluster, recover, --accept-data-loss]
          env: # add the StatefulSet's cluster.groups and storage settings, if it has any
            - name: KALAM_CLUSTER_NODE_ID
              value: "SURVIVOR"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/kalam
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: data-kalam-SURVIVOR
