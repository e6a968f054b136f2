# The chat example as three pods. Each is a member of the cluster itself, by memberd.join(). See CONTAINERS.md.
# It needs the Secret chat-keys.
apiVersion: v1
kind: Service
metadata:
  name: chat-members
spec:
  clusterIP: None # The seed: its DNS name has the addresses of all pods.
  publishNotReadyAddresses: true # A pod is ready only after it has found the others.
  selector: {app: chat}
  ports: [{name: memberd, port: 7748}]
---
apiVersion: v1
kind: Service
metadata:
  name: chat # For clients. Any pod takes any request.
spec:
  selector: {app: chat}
  ports: [{name: http, port: 8000}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: chat
spec:
  replicas: 3
  strategy: # One new pod at a time. Two with the wrong encryption keys would find each other, and become ready.
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app: chat}
  template:
    metadata:
      labels: {app: chat}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "7780"}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: chat
          image: chat
          imagePullPolicy: IfNotPresent
          env:
            - {name: SEED, value: "chat-members:7748"}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: LISTEN, value: "[$(POD_IP)]:7748"}
            - {name: HTTP, value: "[$(POD_IP)]:7780"} # /readyz, the metrics and the web page
          ports:
            - {name: http, containerPort: 8000}
            - {name: metrics, containerPort: 7780}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          startupProbe:
            tcpSocket: {port: http}
            periodSeconds: 1
            failureThreshold: 120
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 96Mi}
          volumeMounts:
            - {name: keys, mountPath: /keys, readOnly: true}
            - {name: database, mountPath: /data}
      volumes:
        - {name: keys, secret: {secretName: chat-keys, defaultMode: 0440}}
        - {name: database, persistentVolumeClaim: {claimName: chat-database}}
      # The example's database is an SQLite file, so its pods must share a node. With PostgreSQL, set DATABASE, and remove this and the claim.
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: chat}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: chat-database
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 1Gi}
