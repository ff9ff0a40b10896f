# Three stateless servers backed by an existing bucket and PostgreSQL: see bucket.md and postgres.md in docs/operating.
# Their disks hold only caches, and are deleted with the pods. Replace the <…> placeholders, then run `kubectl apply -f
# cairn.yaml`, also after each change. The servers start once cairn-first-account.yaml has created the first account. You
# can scale them, and delete any pod.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cairn
  annotations:
    # The pods reach the bucket with this role. Outside EKS, put AWS_ACCESS_KEY_ID and its secret key into the Secret.
    eks.amazonaws.com/role-arn: <ARN of the role>
---
apiVersion: v1
kind: Secret
metadata:
  name: cairn
stringData:
  AWS_REGION: <region of the bucket>
---
# Mounted as a file, so that a new password needs no restart.
apiVersion: v1
kind: Secret
metadata:
  name: cairn-postgres
stringData:
  password: <password of the database>
---
# The configuration of all servers. The keys are the flag names of `cairn serve`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cairn
data:
  postgres-ca.pem: |
    <CA certificate of the database>
  cairn.toml: |
    data = "/data"
    store = "s3://<bucket>/cairn"
    cache-size = "10GiB"
    # At least the age of the oldest backup of the database that you may restore.
    keep-deleted = "2d"
    meta = "postgres"
    postgres = "postgres://cairn@<host>/cairn?sslmode=verify-full&sslrootcert=/etc/cairn/postgres-ca.pem"
    postgres-password-file = "/etc/cairn-postgres/password"
    index-memory = "1GiB"
    drain-seconds = 30
---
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
kind: Deployment
metadata:
  name: cairn
spec:
  replicas: 3
  # A new pod serves while it loads its index. Cover that time, so that an update replaces one at a time: see sizing.md.
  minReadySeconds: 60
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app: cairn }
  template:
    metadata:
      labels: { app: cairn }
    spec:
      serviceAccountName: cairn
      # Covers the preStop delay, the drain time, and closing the store.
      terminationGracePeriodSeconds: 60
      securityContext: { runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000 }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: cairn }
      containers:
        - name: cairn
          image: <registry>/cairn
          args:
            - serve
            - --config=/etc/cairn/cairn.toml
            - --listen=0.0.0.0:9000
            # The brackets are required for IPv6, and allowed for IPv4.
            - --advertise=[$(ADDRESS)]:9000
          env:
            - name: ADDRESS
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
          envFrom:
            - secretRef: { name: cairn }
          ports:
            - { name: http, containerPort: 9000 }
          # If the bucket has no sorted runs yet, a start takes one to two minutes for ten million blobs.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 5
            failureThreshold: 120
          # Passes while the server can read. With /healthz, a failure of the bucket or the database would remove all pods.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            timeoutSeconds: 5
            periodSeconds: 5
            failureThreshold: 2
          # Detects a server that hangs. One that knows that it needs a restart exits.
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
            - { name: postgres, mountPath: /etc/cairn-postgres }
            - { name: data, mountPath: /data }
            - { name: temporary, mountPath: /tmp }
      volumes:
        - name: config
          configMap: { name: cairn }
        - name: postgres
          secret: { secretName: cairn-postgres }
        # The read cache, the index and every blob in flight: see sizing.md. The server can measure a claim, and refuses an upload
        # that does not fit. It cannot see the sizeLimit of an emptyDir, beyond which Kubernetes evicts the pod.
        - name: data
          ephemeral:
            volumeClaimTemplate:
              spec:
                accessModes: [ReadWriteOnce]
                resources:
                  requests: { storage: 40Gi }
        - name: temporary
          emptyDir: {}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cairn
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: cairn }
