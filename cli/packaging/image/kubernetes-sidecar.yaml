# The agent as a sidecar, for an application in any language. The chat example stands for yours. See CONTAINERS.md.
# It needs Kubernetes 1.29 and the Secret sidecar-keys.
apiVersion: v1
kind: Service
metadata:
  name: sidecar-members
spec:
  clusterIP: None # The seed: its DNS name has the addresses of all pods.
  publishNotReadyAddresses: true # A pod is ready only after it has found the others.
  selector: {app: sidecar}
  ports: [{name: memberd, port: 7747}]
---
apiVersion: v1
kind: Service
metadata:
  name: sidecar # For clients. Any pod takes any request.
spec:
  selector: {app: sidecar}
  ports: [{name: http, port: 8000}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sidecar
spec:
  replicas: 3
  strategy: # One new pod at a time. Two with the wrong encryption keys would find each other, and become ready.
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app: sidecar}
  template:
    metadata:
      labels: {app: sidecar}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "7780"}
    spec:
      automountServiceAccountToken: false
      shareProcessNamespace: true # So the agent sees when and where the application listens, and when it ends.
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: memberd
          image: memberd
          imagePullPolicy: IfNotPresent
          restartPolicy: Always # A sidecar: it starts before the application, and stops after the application's handoff.
          args:
            - --cluster=sidecar
            - --bind=[$(POD_IP)]:7747
            - --join=sidecar-members:7747
            - --keys=/keys
            - --http=[$(POD_IP)]:7780
            - --http-public
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          ports: [{name: metrics, containerPort: 7780}]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          # The application starts only after the agent has found its cluster. So it never owns all keys by mistake.
          startupProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 300
          resources:
            requests: {cpu: 20m, memory: 36Mi}
          volumeMounts:
            - {name: keys, mountPath: /keys, readOnly: true}
            - {name: sockets, mountPath: /run/memberd}
            - {name: state, mountPath: /var/lib/memberd}
      containers:
        - name: application
          image: chat
          imagePullPolicy: IfNotPresent
          ports: [{name: http, containerPort: 8000}]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          readinessProbe:
            tcpSocket: {port: http}
            periodSeconds: 2
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          volumeMounts:
            - {name: sockets, mountPath: /run/memberd}
            - {name: database, mountPath: /data}
      volumes:
        - {name: keys, secret: {secretName: sidecar-keys, defaultMode: 0440}}
        - {name: sockets, emptyDir: {}}
        - {name: state, emptyDir: {}}
        - {name: database, persistentVolumeClaim: {claimName: sidecar-database}}
      # The example's database is an SQLite file, so its pods must share a node. With PostgreSQL, set DATABASE, and remove this and the claim.
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: sidecar}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: sidecar-database
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 1Gi}
