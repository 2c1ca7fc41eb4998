# Identical instances that find each other by a headless Service, and scale with their load.
#
#   rx-cluster keygen --shared --out cluster.secret
#   kubectl create secret generic orders-cluster --from-file=cluster.secret
#   kubectl apply -f kubernetes.yaml
#
# The Dockerfile builds the image. Clients use the Service orders-http.
# kubernetes-store.yaml adds a store, which the pods use from their next start.
apiVersion: v1
kind: Service
metadata:
  name: orders
spec:
  clusterIP: None
  # Pods that start together must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: orders }
  ports:
    - { name: cluster, port: 7200 }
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
kind: Deployment
metadata:
  name: orders
spec:
  # The autoscaler sets the number of pods.
  strategy: { rollingUpdate: { maxUnavailable: 0 } }
  selector: { matchLabels: { app: orders } }
  template:
    metadata:
      labels: { app: orders }
    spec:
      # Covers preStop, 3 s for HTTP requests, then closeTimeoutMs (5 s) for jobs and messages.
      terminationGracePeriodSeconds: 20
      # With the container's securityContext, this meets the Pod Security level "restricted".
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: orders
          image: registry.example/orders:1
          command: [node, fastify.js]
          # Names the members of the store, if kubernetes-store.yaml is applied.
          envFrom: [{ configMapRef: { name: orders-store, optional: true } }]
          env:
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            # Named after the Deployment and its namespace, so that no other cluster merges with it
            # through a reused address. A running cluster must keep its name: pods with different
            # names never meet.
            - { name: CLUSTER_NAME, value: 'orders.$(POD_NAMESPACE)' }
            - { name: CLUSTER_DNS, value: 'orders.$(POD_NAMESPACE).svc.cluster.local' }
            # A running cluster must keep its scheme: write tcp if it runs on ZeroMQ.
            - { name: CLUSTER_SCHEME, value: tls }
            - name: RX_CLUSTER_SECRET
              valueFrom: { secretKeyRef: { name: orders-cluster, key: cluster.secret } }
          ports:
            - { name: cluster, containerPort: 7200 }
            - { name: http, containerPort: 8080 }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          resources: { requests: { cpu: 250m, memory: 256Mi } }
          # Joining may wait up to a minute, for example for a name server.
          startupProbe:
            { httpGet: { path: /livez, port: 8080 }, periodSeconds: 1, failureThreshold: 75 }
          # Neither probe depends on peers, so scaling and partitions leave running pods alone.
          livenessProbe: { httpGet: { path: /livez, port: 8080 }, timeoutSeconds: 5 }
          readinessProbe: { httpGet: { path: /readyz, port: 8080 }, periodSeconds: 2 }
          # Lets the Service stop routing to the pod before it gets SIGTERM.
          lifecycle: { preStop: { exec: { command: [node, -e, 'setTimeout(() => {}, 3000)'] } } }
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: orders
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: orders }
  minReplicas: 2
  maxReplicas: 20
  metrics:
    - type: Resource
      resource: { name: cpu, target: { type: Utilization, averageUtilization: 70 } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orders
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: orders } }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: orders
spec:
  podSelector: { matchLabels: { app: orders } }
  # If the namespace denies egress by default, also let these pods reach each other on the same
  # ports, and the name server on port 53, by UDP and TCP.
  policyTypes: [Ingress]
  ingress:
    # A command such as the dashboard listens at the end of the range.
    - from:
        - podSelector: { matchLabels: { app: orders } }
        - podSelector: { matchLabels: { app: store } }
        - podSelector: { matchLabels: { store-client: 'true' } }
      ports: [{ protocol: TCP, port: 7200, endPort: 7263 }]
    - ports: [{ protocol: TCP, port: 8080 }]
