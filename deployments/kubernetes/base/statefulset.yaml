apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kalam
spec:
  serviceName: kalam-nodes
  replicas: 1
  ordinals:
    start: 1 # the number of a pod is that of its node
  podManagementPolicy: Parallel # a new cluster needs all of its nodes at once
  template:
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60 # server.shutdown_timeout is 30s
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kalam
      containers:
        - name: kalam
          image: kalam
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: KALAM_CLUSTER_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: KALAM_SERVER_ADVERTISE
              value: $(POD_NAME).kalam-nodes.$(POD_NAMESPACE).svc
            - name: KALAM_CLUSTER_RAFT
              value: ":2901"
            # Those that make a new cluster. Further ones add themselves.
            - name: KALAM_CLUSTER_PEERS
              value: 1=kalam-1.kalam-nodes.$(POD_NAMESPACE).svc:2901
            - name: KALAM_CLUSTER_JOIN
              value: "true"
            # A pod with an empty volume never founds a cluster: "kalam cluster init" does that, once.
            - name: KALAM_CLUSTER_AUTO_INIT
              value: "false"
            # Empty unless Kubernetes copies this label from the machine, as it does from 1.35.
            - name: KALAM_CLUSTER_RACK
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: KALAM_TLS_PEER_CA
              value: /etc/kalam/certs/ca.pem
            - name: KALAM_TLS_PEER_CERT
              value: /etc/kalam/certs/node.pem
            - name: KALAM_TLS_PEER_KEY
              value: /etc/kalam/certs/node.key
            - name: KALAM_AUTH_ROOT_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: kalam
                  key: password
            - name: KALAM_PASSWORD # for "kubectl exec kalam-1 -- kalam ..."
              valueFrom:
                secretKeyRef:
                  name: kalam
                  key: password
            - name: KALAM_LOG_FORMAT
              value: json
          ports:
            - name: http
              containerPort: 2900
            - name: peers
              containerPort: 2901
            - name: kafka
              containerPort: 9092
            - name: postgres
              containerPort: 5432
          # A node that waits for others or catches up is not ready yet, and needs no restart.
          startupProbe:
            httpGet:
              path: /health
              port: http
            periodSeconds: 2
            failureThreshold: 900
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet:
              path: /health
              port: http
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests:
              cpu: 250m
              memory: 512Mi
            limits:
              memory: 3Gi # limits.query_memory is 1GiB
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/kalam
            - name: certs
              mountPath: /etc/kalam/certs
              readOnly: true
      volumes:
        - name: certs
          secret:
            secretName: kalam
            defaultMode: 0440
            items:
              - {key: ca.pem, path: ca.pem}
              - {key: node.pem, path: node.pem}
              - {key: node.key, path: node.key}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
