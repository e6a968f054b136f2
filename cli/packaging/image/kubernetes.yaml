# One agent on each node, for all pods there. See CONTAINERS.md.
#
#     memberctl keys generate keys && kubectl create secret generic memberd-keys --from-file keys
#
# A container that follows the cluster mounts /run/memberd of its node. To offer services as well, it needs the group 7747.
apiVersion: v1
kind: Service
metadata:
  name: memberd
spec:
  clusterIP: None # Its DNS name has the addresses of all agents, so that a new one finds them.
  publishNotReadyAddresses: true
  selector: {app: memberd}
  ports: [{name: memberd, port: 7747}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: memberd
spec:
  selector:
    matchLabels: {app: memberd}
  template:
    metadata:
      labels: {app: memberd}
      # annotations: {prometheus.io/scrape: "true", prometheus.io/port: "7780"} # for metrics
    spec:
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      tolerations: [{operator: Exists}]
      containers:
        - name: memberd
          image: memberd
          imagePullPolicy: IfNotPresent
          args:
            - --cluster=default # Choose a name before the first start. Agents with another name can't join a running cluster.
            - --name=$(NODE)
            - --bind=[$(ADDRESS)]:7747
            - --join=memberd:7747
            - --keys=/keys
            # Any host that reaches the node could then list the members and services.
            # - --http=[$(ADDRESS)]:7780 # for metrics
            # - --http-public # for metrics
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: ADDRESS, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
          # The folders of the node belong to root.
          securityContext:
            runAsUser: 0
            runAsGroup: 7747
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          readinessProbe:
            exec: {command: [memberctl, info, --ready]}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 20m, memory: 36Mi}
          volumeMounts:
            - {name: sockets, mountPath: /run/memberd}
            - {name: data, mountPath: /var/lib/memberd}
            - {name: keys, mountPath: /keys, readOnly: true}
      volumes:
        - {name: sockets, hostPath: {path: /run/memberd, type: DirectoryOrCreate}}
        - {name: data, hostPath: {path: /var/lib/memberd, type: DirectoryOrCreate}}
        - {name: keys, secret: {secretName: memberd-keys, defaultMode: 0440}}
