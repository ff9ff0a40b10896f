# Creates the first account for the servers of cairn.yaml. Apply that file first, and then run this once:
#
#   kubectl create -f cairn-first-account.yaml
#   kubectl wait --for=condition=complete --timeout=10m job/cairn-first-account
#   kubectl delete -f cairn-first-account.yaml
#
# It is a separate file because a Job cannot be changed, and this one fails once the deployment has an account.
apiVersion: v1
kind: Secret
metadata:
  name: cairn-first-account
stringData:
  ROOT_PASSWORD: <password of the first admin>
---
apiVersion: batch/v1
kind: Job
metadata:
  name: cairn-first-account
spec:
  backoffLimit: 10
  template:
    spec:
      serviceAccountName: cairn
      restartPolicy: OnFailure
      containers:
        - name: cairn
          image: <registry>/cairn
          # A server without accounts listens only on loopback, so the job runs a temporary one.
          command:
            - sh
            - -c
            - |
              cairn serve --config /etc/cairn/cairn.toml --data /tmp/data &
              server=$!
              # If the server cannot start, for example without its database, the command below fails and the job retries.
              ready='fetch("http://127.0.0.1:9000/healthz").then(({ ok }) => process.exit(ok ? 0 : 1))'
              until node -e "$ready" 2>/dev/null || ! kill -0 $server; do sleep 1; done
              printf '%s' "$ROOT_PASSWORD" | cairn user add root --role admin
              made=$?
              kill $server && wait
              exit $made
          envFrom:
            - secretRef: { name: cairn }
            - secretRef: { name: cairn-first-account }
          volumeMounts:
            - { name: config, mountPath: /etc/cairn }
            - { name: postgres, mountPath: /etc/cairn-postgres }
      volumes:
        - name: config
          configMap: { name: cairn }
        - name: postgres
          secret: { secretName: cairn-postgres }
