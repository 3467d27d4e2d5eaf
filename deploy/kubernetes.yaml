# A three-node cluster. Set the image and CAPSTAN_MODE, then run:
#   kubectl apply -f deploy/kubernetes.yaml
apiVersion: v1
kind: Service
metadata:
  name: capstan-peers
spec:
  clusterIP: None
  # CP members must resolve each other before any of them can become ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: capstan
  ports:
    - {name: client, port: 2379, targetPort: client}
    - {name: peer, port: 2380, targetPort: peer}
---
# Clients use this service, which routes only to ready pods.
apiVersion: v1
kind: Service
metadata:
  name: capstan
spec:
  selector:
    app.kubernetes.io/name: capstan
  ports:
    - {name: client, port: 2379, targetPort: client}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: capstan
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: capstan
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: capstan
spec:
  serviceName: capstan-peers
  # This must match CAPSTAN_JOIN. Scaling the StatefulSet does not change the membership.
  replicas: 3
  # OrderedReady would deadlock, because the first CP pod is not ready without its peers.
  podManagementPolicy: Parallel
  # The controller replaces one pod and waits until it is ready. A ready pod has caught up.
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels:
      app.kubernetes.io/name: capstan
  template:
    metadata:
      labels:
        app.kubernetes.io/name: capstan
    spec:
      # A stopping node first hands its unreplicated AP writes to a peer.
      terminationGracePeriodSeconds: 300
      automountServiceAccountToken: false
      # Service links would add CAPSTAN_* variables, the prefix that configures the node.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: capstan
      containers:
        - name: capstan
          image: capstan:local
          args: [serve, --name=$(POD_NAME), "--listen=0.0.0.0:2379"]
          env:
            # Choose cp or ap before the first start. The data directory records the mode.
            - name: CAPSTAN_MODE
              value: cp
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - name: CAPSTAN_JOIN
              value: "capstan-0=capstan-0.capstan-peers.$(POD_NAMESPACE).svc:2379,\
                capstan-1=capstan-1.capstan-peers.$(POD_NAMESPACE).svc:2379,\
                capstan-2=capstan-2.capstan-peers.$(POD_NAMESPACE).svc:2379"
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
          # The ports open after WAL recovery, which is given ten minutes.
          startupProbe:
            httpGet: {path: /livez, port: client}
            periodSeconds: 2
            failureThreshold: 300
          # /livez ignores the quorum, so a partition does not restart the minority side.
          livenessProbe:
            httpGet: {path: /livez, port: client}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: client}
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: {cpu: 250m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/capstan}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
