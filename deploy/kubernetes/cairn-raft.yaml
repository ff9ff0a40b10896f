# A Raft cluster of three servers, each with a volume. It needs the secrets cairn-peer and, at the first start,
# cairn-first-account: see deploy/README.md. Replace the <…> placeholders, then run `kubectl apply -f cairn-raft.yaml`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cairn
data:
  cairn.toml: |
    meta = "raft"
    peers = "cairn-0=cairn-0.cairn-peers:9100,cairn-1=cairn-1.cairn-peers:9100,cairn-2=cairn-2.cairn-peers:9100"
    data = "/data/cairn"
    listen = ["0.0.0.0:9000"]
    peer-listen = "0.0.0.0:9100"
    peer-tls-ca = "/etc/cairn-peer/ca.crt"
    peer-tls-cert = "/etc/cairn-peer/tls.crt"
    peer-tls-key = "/etc/cairn-peer/tls.key"
    index-memory = "1GiB"
    drain-seconds = 30
---
# Gives each pod a DNS name. The members need these names to elect a leader, and are not ready until they have one.
apiVersion: v1
kind: Service
metadata:
  name: cairn-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: cairn }
  ports:
    - { name: http, port: 9000 }
    - { name: peer, port: 9100 }
---
# The service for clients, which routes to the ready pods.
apiVersion: v1
kind: Service
metadata:
  name: cairn
spec:
  selector: { app: cairn }
  ports:
    - { name: http, port: 9000 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cairn
spec:
  serviceName: cairn-peers
  replicas: 3
  # No member is ready without a quorum, so the pods must start in parallel.
  podManagementPolicy: Parallel
  # After an update, restart one pod at a time: cairn cluster ok-to-stop cairn-0 --wait 10m && kubectl delete pod cairn-0
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app: cairn }
  template:
    metadata:
      labels: { app: cairn }
    spec:
      # Covers the preStop delay, the drain time, and closing the store.
      terminationGracePeriodSeconds: 60
      # With Always, each mount would make the private metadata readable by the group again.
      securityContext: { runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000, fsGroupChangePolicy: OnRootMismatch }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: cairn }
      initContainers:
        # A server without accounts listens only on loopback. The cluster starts with the account that cairn-0 creates.
        - name: first-account
          image: <registry>/cairn
          command:
            - sh
            - -c
            - |
              [ "$NAME" = cairn-0 ] && [ -n "$ROOT_PASSWORD" ] && [ ! -e /data/cairn ] || exit 0
              rm -rf /data/new
              printf '%s' "$ROOT_PASSWORD" | cairn user add root --role admin --data /data/new && mv /data/new /data/cairn
          env:
            - name: NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
          envFrom:
            - secretRef: { name: cairn-first-account, optional: true }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
      containers:
        - name: cairn
          image: <registry>/cairn
          args:
            - serve
            - --config=/etc/cairn/cairn.toml
            - --node-id=$(NAME)
            - --peer-advertise=$(NAME).cairn-peers:9100
          env:
            - name: NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
          ports:
            - { name: http, containerPort: 9000 }
            - { name: peer, containerPort: 9100 }
          # After a crash the server first replays its log.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 5
            failureThreshold: 120
          readinessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 5
            failureThreshold: 2
          # Stays 200 without a quorum, since a restart would not restore one.
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 5
            periodSeconds: 10
            failureThreshold: 6
          lifecycle:
            # Gives clients time to stop sending new connections to this pod.
            preStop:
              exec: { command: [sleep, "5"] }
          resources:
            requests: { cpu: "1", memory: 1Gi }
            limits: { memory: 3Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /etc/cairn }
            - { name: peer, mountPath: /etc/cairn-peer }
            - { name: data, mountPath: /data }
            - { name: temporary, mountPath: /tmp }
      volumes:
        - name: config
          configMap: { name: cairn }
        - name: peer
          secret: { secretName: cairn-peer, defaultMode: 0440 }
        - name: temporary
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 100Gi }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cairn
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: cairn }
