# A store of three replicas, each on its own volume. Pod store-0 has pid 1.
#
#   rx-cluster keygen --shared --out cluster.secret
#   kubectl create secret generic store-cluster --from-file=cluster.secret
#   kubectl apply -f kubernetes-store.yaml
#   kubectl exec store-0 -- node_modules/.bin/rx-cluster store status /etc/store/cluster.json --wait
#
# The image has store.js, package.json and node_modules in its working directory.
apiVersion: v1
kind: ConfigMap
metadata:
  name: store
data:
  # Each pod has an occasional client for the command line. Add the nodes that use connectStore.
  # In a new installation, add the namespace to the name of the cluster. A running one must keep it.
  cluster.json: |
    {
      "cluster": "store",
      "peers": [
        { "pid": 1, "endpoint": "tcp://store-0.store:7000", "bind": "tcp://*:7000" },
        { "pid": 2, "endpoint": "tcp://store-1.store:7000", "bind": "tcp://*:7000" },
        { "pid": 3, "endpoint": "tcp://store-2.store:7000", "bind": "tcp://*:7000" },
        { "pid": 1000, "endpoint": "tcp://store-0.store:7100", "bind": "tcp://*:7100", "occasional": true },
        { "pid": 1001, "endpoint": "tcp://store-1.store:7100", "bind": "tcp://*:7100", "occasional": true },
        { "pid": 1002, "endpoint": "tcp://store-2.store:7100", "bind": "tcp://*:7100", "occasional": true }
      ]
    }
---
apiVersion: v1
kind: Service
metadata:
  name: store
spec:
  clusterIP: None
  # A replica becomes ready only after the leader has reached it.
  publishNotReadyAddresses: true
  selector: { app: store }
  ports:
    - { name: cluster, port: 7000 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: store
spec:
  serviceName: store
  replicas: 3
  # Founding needs all pods at once, and a restart of all needs a majority. Updates still roll.
  podManagementPolicy: Parallel
  # Peers reach a new pod only when their DNS cache (30 s) expires. A rollout must wait for that.
  minReadySeconds: 60
  selector: { matchLabels: { app: store } }
  template:
    metadata:
      labels: { app: store }
    spec:
      # Covers closeTimeoutMs (5 s), then up to 5 s for the disk.
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        # Lets this user write to the volume and read the Secret, which belong to root.
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector: { matchLabels: { app: store } }
      containers:
        - name: store
          image: registry.example/store:1
          command: [node, store.js]
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: CLUSTER_CONFIG, value: /etc/store/cluster.json }
            # A subfolder, because the root of a volume may have lost+found.
            - { name: STORE_DIR, value: /var/lib/store/replica }
            - { name: STORE_MEMBERS, value: '1,2,3' }
            - { name: RX_CLUSTER_SECRET_FILE, value: /run/secrets/store/cluster.secret }
          ports:
            - { name: cluster, containerPort: 7000 }
            - { name: http, containerPort: 8080 }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          livenessProbe: { httpGet: { path: /livez, port: 8080 }, timeoutSeconds: 5 }
          # A pod with a new volume stays unready, which halts rollouts and evictions, until you run
          # `rx-cluster store member replace`.
          readinessProbe: { httpGet: { path: /readyz, port: 8080 }, periodSeconds: 2 }
          volumeMounts:
            - { name: data, mountPath: /var/lib/store }
            - { name: config, mountPath: /etc/store, readOnly: true }
            - { name: secret, mountPath: /run/secrets/store, readOnly: true }
      volumes:
        - name: config
          configMap: { name: store }
        - name: secret
          secret: { secretName: store-cluster, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 4Gi } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: store
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: store } }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: store
spec:
  podSelector: { matchLabels: { app: store } }
  # If the namespace denies egress by default, also let these pods reach each other, their clients,
  # and the name server on port 53, by UDP and TCP.
  policyTypes: [Ingress]
  ingress:
    # Label the pods that use connectStore before you apply this. The replicas connect to them too.
    - from:
        - podSelector: { matchLabels: { app: store } }
        - podSelector: { matchLabels: { store-client: 'true' } }
      ports: [{ protocol: TCP, port: 7000 }, { protocol: TCP, port: 7100 }]
    - ports: [{ protocol: TCP, port: 8080 }]
