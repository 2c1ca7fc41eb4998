# Three instances that find each other by the names of a headless Service.
#
#   rx-cluster keygen --shared --out cluster.secret
#   kubectl create secret generic orders-cluster --from-file=cluster.secret
#   kubectl apply -f kubernetes.yaml
#
# The image has fastify.js, open-node.js, package.json and node_modules in its working directory.
# Clients use the Service orders-http.
apiVersion: v1
kind: Service
metadata:
  name: orders
spec:
  clusterIP: None
  # Members must find each other before they are ready: none is ready alone.
  publishNotReadyAddresses: true
  selector: { app: orders }
  ports:
    - { name: cluster, port: 7000 }
---
# An ordinary Service, which routes only to ready pods.
apiVersion: v1
kind: Service
metadata:
  name: orders-http
spec:
  selector: { app: orders }
  ports:
    - { name: http, port: 8080 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: orders
spec:
  serviceName: orders
  replicas: 3
  podManagementPolicy: Parallel
  # Peers reach a new pod only when their DNS cache (30 s) expires. A rollout must wait for that.
  minReadySeconds: 60
  selector: { matchLabels: { app: orders } }
  template:
    metadata:
      labels: { app: orders }
    spec:
      # Covers 3 s for HTTP requests, then closeTimeoutMs (5 s) for queued messages.
      terminationGracePeriodSeconds: 15
      # The Secret's files belong to root. fsGroup lets this user's group read them.
      securityContext: { runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000 }
      containers:
        - name: orders
          image: registry.example/orders:1
          command: [node, fastify.js]
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: CLUSTER_DNS, value: '_cluster._tcp.orders.$(POD_NAMESPACE).svc.cluster.local' }
            # An early DNS answer may list this pod alone. Remove this line for a single replica.
            - { name: CLUSTER_MIN_PEERS, value: '1' }
            - { name: RX_CLUSTER_SECRET_FILE, value: /run/secrets/orders/cluster.secret }
          ports:
            - { name: cluster, containerPort: 7000 }
            - { name: http, containerPort: 8080 }
          # Liveness never depends on peers: a partition must not restart every pod.
          livenessProbe: { httpGet: { path: /livez, port: 8080 }, periodSeconds: 5 }
          readinessProbe: { httpGet: { path: /readyz, port: 8080 }, periodSeconds: 2 }
          volumeMounts:
            - { name: secret, mountPath: /run/secrets/orders, readOnly: true }
      volumes:
        - name: secret
          secret: { secretName: orders-cluster, defaultMode: 0440 }
---
# One pod at a time, so that a majority stays while machines are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orders
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: orders } }
